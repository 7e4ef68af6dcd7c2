// Package transactions runs programs on the leader, and proposes their effects. See
// docs/decisions/0014-transactions.md.
//
// Each run becomes one mutation, whose premises the state machine checks. Correctness rests on that
// alone. The rest of this package makes premises hold:
//
//   - A program sees the effects of the transactions before it that are not committed yet. So the
//     transactions of a hot group follow each other in one batch.
//   - If a premise fails all the same, the transaction waits for a round: see rounds.go.
//   - A long program runs again aside, so that it delays only its own groups: see aside.go.
package transactions

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"tally/cluster/internal/logtime"
	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/writes"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/peer"
	"tally/internal/state/draft"
)

// Config configures a runner.
type Config struct {
	Raft      *raftnode.Node
	Port      *peer.Port
	Proposer  *writes.Proposer
	Clock     *logtime.Clock
	Conflicts prometheus.Counter // decisions that the state machine has refused
}

// Runner runs the transactions of a cluster while its node leads.
type Runner struct {
	Config
	// Interpreter is nil until the node serves clients.
	Interpreter atomic.Pointer[draft.Interpreter]

	arrivals atomic.Uint64
	running  atomic.Int64 // calls of Run
	wake     chan struct{}

	// turn puts transactions in order: it is held from the last look at pending to the proposal.
	turn      sync.Mutex
	contested map[string]bool // groups whose transactions wait for a round
	reserved  map[string]bool // groups of the jobs that run aside
	waiting   []*job

	mu      sync.Mutex         // for changes of pending, and never held for long
	pending map[string]*effect // by group: the last effect that is proposed and not yet answered
}

// effect is a group as a transaction leaves it.
type effect struct {
	counter.Reading
	nowMs int64
}

func New(config Config) *Runner {
	return &Runner{Config: config, wake: make(chan struct{}, 1), contested: map[string]bool{}, reserved: map[string]bool{}, pending: map[string]*effect{}}
}

// job is a transaction in progress.
type job struct {
	*draft.Transaction
	ctx     context.Context
	program draft.Program
	arrival uint64
	groups  []string      // those that are watched, or that the last run has used
	next    chan *attempt // from a round; nil tells the job to run aside
	long    bool          // the program has proved too long for an urgent run
	lane    lane          // while the job runs aside
}

// run is one execution of a job's program.
type run struct {
	draft.Draft
	reply []byte
	err   *counter.Error
	saw   []*effect // for each of Groups: the pending effect that the program has read, or nil
	late  bool      // a group was changed at a later time than NowMs
}

// attempt is a run that has been proposed, or a result that needs no entry.
type attempt struct {
	reply    []byte
	err      *counter.Error
	proposed func() (*counter.Result, *counter.Error) // waits for the state machine; nil if there is no entry
	effects  []*effect
}

// Forward sends a transaction to the leader.
func (r *Runner) Forward(ctx context.Context, leader string, t *draft.Transaction) ([]byte, *counter.Error) {
	if err := r.Proposer.BeginForwarding(1); err != nil {
		return nil, err
	}
	defer r.Proposer.EndForwarding(1)
	request := message.AppendTransaction(make([]byte, 0, 128+len(t.Program)), t)
	if len(request) > peer.PayloadBytesMax {
		return nil, tooLarge()
	}
	return message.CallTransact(ctx, r.Port, leader, request)
}

func tooLarge() *counter.Error {
	return counter.Errorf(counter.BodyTooLarge, "a transaction may have at most %d MiB; send it in several parts", peer.PayloadBytesMax>>20)
}

// Handle runs a transaction that another node has forwarded.
func (r *Runner) Handle(call *peer.Call) {
	t, err := message.DecodeTransaction(call.Payload)
	if err != nil {
		message.ReplyTransaction(call, nil, counter.Errorf(counter.InvalidRequest, "the forwarded transaction cannot be decoded: %v", err))
		return
	}
	started := r.Raft.Tasks.Start(func() {
		ctx := r.Raft.Tasks.Ctx
		if !call.Deadline.IsZero() {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, call.Deadline)
			defer cancel()
		}
		reply, refusal := r.Run(ctx, t)
		message.ReplyTransaction(call, reply, refusal)
	})
	if !started {
		message.ReplyTransaction(call, nil, r.notLeader())
	}
}

func (r *Runner) notLeader() *counter.Error {
	return counter.Errorf(counter.NotLeader, "%s is not ready to lead; try again", r.Raft.ID)
}

func timedOut() *counter.Error {
	return counter.Errorf(counter.Overloaded, "the transaction waited for its turn until its deadline; try again later")
}

// Run runs a transaction, and returns its reply once everything that it has seen and done is
// committed. It fails on a follower.
func (r *Runner) Run(ctx context.Context, t *draft.Transaction) ([]byte, *counter.Error) {
	defer r.running.Add(-1)
	if r.running.Add(1) > int64(r.Proposer.ProposalsMax) {
		return nil, counter.Errorf(counter.Overloaded, "%d transactions are in progress; try again later", r.Proposer.ProposalsMax)
	}
	interpreter := r.Interpreter.Load()
	if interpreter == nil || !r.Raft.Ready() || r.Proposer.Closing.Load() {
		return nil, r.notLeader()
	}
	program, err := (*interpreter)(t)
	if err != nil {
		return nil, err
	}
	if r.Raft.Machine.WaitApplied(ctx, t.WatchedAt) != nil { // a follower can be ahead of its leader
		return nil, timedOut()
	}
	j := &job{Transaction: t, ctx: ctx, program: program, arrival: r.arrivals.Add(1)}
	a := r.settled(j)
	if a == nil {
		a = r.begin(j)
	}
	for {
		for a == nil {
			if a = r.awaitRound(j); a == nil {
				a = r.runAside(j)
			}
		}
		reply, err := r.finish(a)
		if err == nil || err.Code != counter.RevisionMismatch || a.proposed == nil {
			return reply, err
		}
		r.Conflicts.Inc()
		if a = r.settled(j); a == nil {
			r.turn.Lock()
			r.enqueue(j)
			r.turn.Unlock()
		}
	}
}

// settled returns the result of a job whose program need not run, or nil. That is a retry of a
// completed transaction, or one whose watched groups have changed.
func (r *Runner) settled(j *job) *attempt {
	// Compare before the lookup: an earlier attempt may be the change.
	changed := slices.ContainsFunc(j.Watched, func(w draft.Watch) bool {
		return r.Raft.Machine.Read(w.Group, nil).ModRevision != w.ModRevision
	})
	if j.IdempotencyKey != "" {
		retry := j.mutation()
		if _, known := r.Raft.Machine.Lookup(retry); known {
			return r.propose(j, retry) // the proposer answers it without an entry
		}
	}
	if changed {
		return &attempt{err: counter.Errorf(counter.RevisionMismatch, "a watched group has changed")}
	}
	return nil
}

func (j *job) mutation() *counter.Mutation {
	return &counter.Mutation{Caller: j.Caller, RequestID: j.RequestID, IdempotencyKey: j.IdempotencyKey, Decision: &counter.Decision{Request: j.Request}}
}

// begin makes the first attempt. It returns nil if the job waits for a round.
//
// The program runs before it takes its turn, so one that exceeds a limit delays nobody.
func (r *Runner) begin(j *job) *attempt {
	first := r.execute(j, false)
	if first.err != nil {
		return &attempt{err: first.err}
	}
	r.turn.Lock()
	defer r.turn.Unlock()
	blocked := j.uses(r.contested) || j.uses(r.reserved)
	if !blocked && r.isOutdated(first) {
		first = r.execute(j, true)
	}
	if blocked || j.long {
		r.enqueue(j)
		return nil
	}
	return r.takeTurn(j, first)
}

func (j *job) uses(groups map[string]bool) bool {
	return slices.ContainsFunc(j.groups, func(group string) bool { return groups[group] })
}

// takeTurn proposes a run of the job. It returns nil if the job waits for a round. The caller holds
// r.turn.
func (r *Runner) takeTurn(j *job, done *run) *attempt {
	if slices.ContainsFunc(j.Watched, func(w draft.Watch) bool { return r.pendingOf(w.Group) != nil }) {
		r.enqueue(j) // the job fails if that effect is committed
		return nil
	}
	if done.err != nil || len(j.groups) == 0 && j.IdempotencyKey == "" {
		return &attempt{reply: done.reply, err: done.err}
	}
	m := j.mutation()
	m.Operations = done.Operations
	if j.IdempotencyKey != "" {
		m.Decision.Reply = string(done.reply)
	}
	for _, w := range j.Watched {
		watched := counter.Reading{ModRevision: w.ModRevision}
		m.Decision.Premises = append(m.Decision.Premises, counter.Premise{Group: w.Group, Aspect: counter.AspectRevision, Digest: watched.Digest(counter.AspectRevision)})
	}
	for _, g := range done.Groups {
		m.Decision.Premises = append(m.Decision.Premises, counter.Premise{Group: g.Before.Group, Aspect: g.Aspect, Digest: g.Before.Digest(g.Aspect)})
	}
	// These come last, because they are final only if the program has read the right values.
	m.Decision.Premises = append(m.Decision.Premises, done.Carried...)
	a := r.propose(j, m)
	a.reply = done.reply
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range done.Groups {
		if g.Changes > 0 && a.err == nil {
			e := &effect{g.After, done.NowMs}
			r.pending[e.Group], a.effects = e, append(a.effects, e)
		}
	}
	return a
}

// execute runs the program on the committed state and the pending effects. If an urgent run gives
// up, it sets j.long, and the result is of no use.
func (r *Runner) execute(j *job, urgent bool) *run {
	machine := r.Raft.Machine
	began := machine.AppliedIndex()
	level, _ := machine.ActiveLevel()
	one := &run{NowMs: r.Clock.NowMs(machine.TimeMs()), Urgent: urgent, GuardsShares: level >= fsm.LawsLevel}
	one.Source = func(group string) counter.Reading {
		// In this order, because an effect stays pending until it is applied.
		e := r.pendingOf(group)
		if one.saw = append(one.saw, e); e != nil {
			one.late = one.late || e.nowMs > one.NowMs
			return e.Reading
		}
		found := machine.ReadAt(group, one.NowMs)
		one.late = one.late || found.ModRevision > began
		return found
	}
	one.reply, one.err = j.program(j.ctx, &one.Draft)
	if urgent && one.err != nil && one.err.Code == counter.Overloaded && j.ctx.Err() == nil {
		j.long = true
		return one
	}
	j.groups = j.groups[:0]
	for _, w := range j.Watched {
		j.groups = append(j.groups, w.Group)
	}
	for _, g := range one.Groups {
		j.groups = append(j.groups, g.Before.Group)
	}
	return one
}

func (r *Runner) pendingOf(group string) *effect {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pending[group]
}

// isOutdated reports whether a run has missed the effect of another, or has seen time go back.
func (r *Runner) isOutdated(one *run) bool {
	for i, g := range one.Groups {
		if e := r.pendingOf(g.Before.Group); e != nil && e != one.saw[i] {
			return true
		}
	}
	return one.late
}

func (r *Runner) propose(j *job, m *counter.Mutation) *attempt {
	command := (&fsm.Command{Type: fsm.TypeMutation, Mutation: *m}).Append(make([]byte, 0, 192))
	if len(command) > peer.PayloadBytesMax {
		return &attempt{err: tooLarge()}
	}
	proposed, err := r.Proposer.Begin(j.ctx, command, m)
	return &attempt{proposed: proposed, err: err}
}

// finish waits for the outcome of an attempt.
func (r *Runner) finish(a *attempt) ([]byte, *counter.Error) {
	if a.proposed == nil {
		return a.reply, a.err
	}
	result, err := a.proposed()
	r.mu.Lock()
	for _, e := range a.effects {
		if r.pending[e.Group] == e {
			delete(r.pending, e.Group)
		}
	}
	r.mu.Unlock()
	if result != nil && result.Replayed {
		return []byte(result.Reply), nil
	}
	return a.reply, err
}
