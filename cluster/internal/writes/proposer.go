// Package writes puts commands into the log, or forwards them to the leader.
package writes

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/cluster/internal/limits"
	"tally/cluster/internal/logtime"
	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/counter"
	"tally/fsm"
	"tally/peer"
)

// proposalBytesMax limits the total size of all pending commands.
const proposalBytesMax = 32 << 20

// Config configures a proposer. cluster.Settings explains the limits.
type Config struct {
	ProposalsMax  int
	StateBytesMax uint64

	Raft     *raftnode.Node
	Port     *peer.Port
	Clock    *logtime.Clock
	Limits   *limits.Calls
	Disk     interface{ Refuse() *counter.Error } // returns why no mutation fits the disks, or nil
	Transfer *raftnode.TransferGuard
	Metrics  Metrics
	Fatal    func(error)
}

// Metrics count what became of proposals.
type Metrics struct {
	Applied, Failed, Replayed, StateFull prometheus.Counter
	CommitSeconds                        prometheus.Observer
}

// Proposer puts commands into the log. It makes the only call of raft.Apply.
//
// One goroutine, Run, checks, stamps and proposes commands, so the stamps are in log
// order. Another one, Answer, waits for the results in the same order.
//
// Proposals that arrive while others are in flight are collected in a batch; see
// batching.go. The library takes all entries that are waiting, and writes and sends them
// together. This costs almost as much for one entry as for a hundred.
type Proposer struct {
	Config

	queue     chan *proposal      // large enough that submit never blocks
	batches   chan []*proposal    // in flight, in the order of the log
	completed chan completedBatch // sent by Answer, received by Run
	keys      *inFlightKeys       // idempotency keys of proposals in flight
	fence     fence
	// Unanswered is the number of proposals that were submitted and not answered yet.
	// unansweredBytes is the size of their commands.
	Unanswered      atomic.Int64
	unansweredBytes atomic.Int64
	Forwarded       atomic.Int64 // changes that were sent to the leader and not answered yet
	Closing         atomic.Bool  // no proposal is accepted any more
	// BacklogMs is the log time at which a mutation was last refused for a backlog of expired shares.
	BacklogMs atomic.Int64
	// stateBytes is how much memory the counters took when the last batch was proposed.
	// Only Run uses it.
	stateBytes uint64
}

func New(config Config) *Proposer {
	return &Proposer{
		Config:    config,
		queue:     make(chan *proposal, config.ProposalsMax),
		batches:   make(chan []*proposal, batchesInFlightMax),
		completed: make(chan completedBatch, batchesInFlightMax),
		keys:      newInFlightKeys(),
	}
}

// ProposeMutation proposes command, the encoded form of m. It fails on a follower.
func (q *Proposer) ProposeMutation(ctx context.Context, command []byte, m *counter.Mutation) (counter.Result, *counter.Error) {
	applied, err := q.propose(ctx, &proposal{command: command, mutation: m})
	if err != nil {
		return counter.Result{}, err
	}
	return applied.Result, applied.Err
}

// Begin is like ProposeMutation, but returns once the command has its place in the order of
// proposals. Unless it fails, the caller must call wait.
func (q *Proposer) Begin(ctx context.Context, command []byte, m *counter.Mutation) (wait func() (counter.Result, *counter.Error), _ *counter.Error) {
	p := &proposal{command: command, mutation: m}
	answered, err := q.start(ctx, p)
	if err != nil {
		return nil, err
	}
	return func() (counter.Result, *counter.Error) {
		applied, err := q.await(ctx, p, answered)
		if err != nil {
			return counter.Result{}, err
		}
		return applied.Result, applied.Err
	}, nil
}

// Forward sends the command to the leader. It increments Forwarded before it checks whether the
// node is closing, so that drain waits for every command that is sent.
func (q *Proposer) Forward(ctx context.Context, leader string, command []byte) (counter.Result, *counter.Error) {
	q.Forwarded.Add(1)
	defer q.Forwarded.Add(-1)
	if q.Closing.Load() {
		return counter.Result{}, q.shuttingDown()
	}
	return message.CallLeader(ctx, q.Port, leader, message.MethodPropose, command)
}

// HandlePropose proposes a command that another node has forwarded. It never forwards the command
// again.
func (q *Proposer) HandlePropose(call *peer.Call) {
	command, err := fsm.DecodeCommand(call.Payload)
	if err != nil {
		call.Reply(message.AppendRefusal(nil, counter.Errorf(counter.InvalidRequest, "the forwarded command cannot be decoded: %v", err)))
		return
	}
	if command.Type != fsm.TypeMutation && command.Type != fsm.TypeRanking {
		call.Reply(message.AppendRefusal(nil, counter.Errorf(counter.InvalidRequest, "commands of type %d are not forwarded", command.Type)))
		return
	}
	p := &proposal{command: call.Payload, deadline: call.Deadline}
	if command.Type == fsm.TypeMutation {
		p.mutation = &command.Mutation
	}
	p.complete = func(applied *fsm.Applied, err *counter.Error) { call.Reply(message.AppendApplied(nil, applied, err)) }
	if err := q.submit(p); err != nil {
		call.Reply(message.AppendRefusal(nil, err))
	}
}

// ProposeCommand proposes an internal command, as opposed to a client's mutation. It fails on a
// follower.
func (q *Proposer) ProposeCommand(ctx context.Context, command *fsm.Command, opensTerm bool) *counter.Error {
	applied, err := q.propose(ctx, &proposal{command: command.Append(nil), opensTerm: opensTerm})
	if err != nil {
		return err
	}
	return applied.Err
}

// propose submits p and waits for the result until ctx ends or Raft has stopped.
func (q *Proposer) propose(ctx context.Context, p *proposal) (*fsm.Applied, *counter.Error) {
	answered, err := q.start(ctx, p)
	if err != nil {
		return nil, err
	}
	return q.await(ctx, p, answered)
}

type answer struct {
	applied *fsm.Applied
	err     *counter.Error
}

func (q *Proposer) start(ctx context.Context, p *proposal) (<-chan answer, *counter.Error) {
	answered := make(chan answer, 1)
	p.complete = func(applied *fsm.Applied, err *counter.Error) { answered <- answer{applied, err} }
	p.deadline, _ = ctx.Deadline()
	return answered, q.submit(p)
}

func (q *Proposer) await(ctx context.Context, p *proposal, answered <-chan answer) (*fsm.Applied, *counter.Error) {
	select {
	case a := <-answered:
		return a.applied, a.err
	case <-ctx.Done():
	case <-q.Raft.Stopped:
	}
	if p.abandon() {
		return nil, errNotProposed()
	}
	select {
	case a := <-answered: // the result arrived just in time
		return a.applied, a.err
	default:
	}
	return nil, errNotCommitted()
}

func errNotProposed() *counter.Error {
	return counter.Errorf(counter.Overloaded, "the change waited for the log until its deadline; try again later")
}

func errNotCommitted() *counter.Error {
	return counter.Errorf(counter.OutcomeUnknown, "the change was not committed before its deadline and may be later; read before you repeat it")
}

// submit queues p or returns the reason for refusing it, which is definite. It never
// blocks.
func (q *Proposer) submit(p *proposal) *counter.Error {
	// The leader validates mutations only here. The state machine does not validate them.
	if p.mutation != nil {
		if err := p.mutation.Check(); err != nil {
			return err
		}
	}
	if q.unansweredBytes.Add(int64(len(p.command))) > proposalBytesMax {
		q.unansweredBytes.Add(-int64(len(p.command)))
		return counter.Errorf(counter.Overloaded, "more than %d MiB of changes wait for the log; try again later", proposalBytesMax>>20)
	}
	if q.Unanswered.Add(1) > int64(q.ProposalsMax) {
		q.forget(p)
		return counter.Errorf(counter.Overloaded, "%d changes wait for the log; try again later", q.ProposalsMax)
	}
	// Check Closing only after p is counted. Otherwise drain could miss an accepted proposal.
	if q.Closing.Load() && !p.opensTerm { // a leader must open its term before it can resign
		q.forget(p)
		return q.shuttingDown()
	}
	if !q.fence.holds(p) {
		q.queue <- p
	}
	return nil
}

func (q *Proposer) forget(p *proposal) {
	q.Unanswered.Add(-1)
	q.unansweredBytes.Add(-int64(len(p.command)))
}

func (q *Proposer) shuttingDown() *counter.Error {
	return counter.Errorf(counter.ShuttingDown, "%s is shutting down; ask another node", q.Raft.ID)
}

// Run proposes the queued proposals until ctx ends, and then refuses the rest.
func (q *Proposer) Run(ctx context.Context) {
	defer close(q.batches)
	var next []*proposal // the next batch
	var delay batchDelay
	proposals, batches := 0, 0 // in flight
	for {
		queue := q.queue
		if len(next) >= BatchSizeMax {
			queue = nil
		}
		select {
		case <-ctx.Done():
			q.Closing.Store(true)
			for _, p := range q.gather(next, math.MaxInt) {
				q.refuse(p, q.shuttingDown())
			}
			return
		case p := <-queue:
			next = q.gather(append(next, p), BatchSizeMax)
		case <-q.keys.wake:
			next = append(next, q.keys.takeReleased()...)
		case batch := <-q.completed:
			batches--
			if proposals -= batch.size; proposals == 0 {
				delay.begin(len(next), batch)
			}
		case <-delay.expired:
			delay.end()
		}
		// Both channels have room for batchesInFlightMax batches, so neither q.batches
		// nor q.completed blocks.
		if batches < batchesInFlightMax && largeEnough(len(next), proposals) && delay.endsWith(len(next)) {
			delay.end()
			if proposed := q.proposeBatch(next); proposed > 0 {
				proposals += proposed
				batches++
			}
			next = nil
		}
	}
}

// gather moves queued proposals into a batch until it has the given size or the queue is empty.
func (q *Proposer) gather(batch []*proposal, size int) []*proposal {
	for len(batch) < size {
		select {
		case p := <-q.queue:
			batch = append(batch, p)
		default:
			return batch
		}
	}
	return batch
}

// proposeBatch gives a batch to Raft, except for proposals that were abandoned or that
// can be answered without the log. It returns how many it has proposed.
func (q *Proposer) proposeBatch(batch []*proposal) int {
	q.stateBytes = q.Raft.Machine.Bytes()
	proposed := batch[:0]
	for _, p := range batch {
		switch {
		case !p.take():
			q.forget(p)
		case q.apply(p):
			proposed = append(proposed, p)
		}
	}
	if len(proposed) > 0 {
		q.batches <- proposed
	}
	return len(proposed)
}

// apply passes p to Raft and reports whether it did. If not, p has either been answered or been
// queued behind another attempt with the same idempotency key.
func (q *Proposer) apply(p *proposal) bool {
	if err := q.check(p); err != nil {
		q.refuse(p, err)
		return false
	}
	if p.hasKey() {
		if applied, known := q.Raft.Machine.Lookup(p.mutation); known {
			q.replay(p, applied)
			return false
		}
		if !q.keys.add(p) {
			return false
		}
	}
	if err := q.admit(p); err != nil {
		q.refuse(p, err)
		q.keys.remove(p)
		return false
	}
	p.proposedAt = time.Now()
	// This is the only call of raft.Apply. The library keeps p.command for its cache and
	// for replication, so p.command must not change from now on.
	p.future = q.Raft.Apply(p.command, 0)
	return true
}

// check returns why the leader does not propose p, or nil.
func (q *Proposer) check(p *proposal) *counter.Error {
	switch {
	case !q.Raft.Leads():
		return counter.Errorf(counter.NotLeader, "%s is not the leader", q.Raft.ID)
	case p.opensTerm:
		return nil
	case !q.Raft.Ready():
		return counter.Errorf(counter.NotLeader, "%s leads but has not applied a command of its term yet; try again", q.Raft.ID)
	case !p.deadline.IsZero() && time.Now().After(p.deadline):
		return errNotProposed()
	}
	return nil
}

// checkRoom refuses mutations that add counters, holds or IDs when the state is full. For users with a
// call limit, the state is full at 90%. The rest is reserved for services.
func (q *Proposer) checkRoom(p *proposal) *counter.Error {
	if q.StateBytesMax == 0 || p.mutation == nil {
		return nil
	}
	room := q.StateBytesMax
	if p.mutation.Limited { // also without a user: presence is that of many
		room -= room / 10
	}
	if q.stateBytes < room || q.Raft.Machine.HasAll(p.mutation) {
		return nil
	}
	q.Metrics.StateFull.Inc()
	return counter.Errorf(counter.StateFull, "the counters, holds and IDs of the cluster take more than %.1f MiB, and the change would add some; delete counters, or raise --state-bytes-max", float64(room)/(1<<20))
}

// admit checks the disk, the memory and the call limit, and writes the time into the command. It is
// not called for retries of completed changes, which need neither space nor a timestamp.
func (q *Proposer) admit(p *proposal) *counter.Error {
	if p.mutation != nil { // membership changes stay allowed, because they may fix a full disk
		if err := q.Disk.Refuse(); err != nil {
			return err
		}
	}
	stampMs := q.Clock.NowMs(q.Raft.Machine.TimeMs())
	if err := q.checkRoom(p); err != nil {
		// The refusal counts as a call, or a user could keep the leader busy with refusals. It is not
		// in the log, so the next leader does not know of it.
		if p.verdict = q.Limits.AdmitMutation(p.mutation, stampMs); p.verdict != nil && !p.verdict.OK {
			return p.verdict.Quota.Refusal()
		}
		return err
	}
	if p.mutation != nil { // the state machine checks this too, but an entry would count as a call
		if err := q.Raft.Machine.Backlog(p.mutation, stampMs); err != nil {
			q.BacklogMs.Store(stampMs)
			return err
		}
	}
	if p.verdict = q.Limits.AdmitMutation(p.mutation, stampMs); p.verdict != nil {
		if !p.verdict.OK {
			return p.verdict.Quota.Refusal()
		}
		stampMs = p.verdict.AtMs
	}
	if err := fsm.Stamp(p.command, stampMs); err != nil {
		q.Limits.ReturnMutation(p.mutation, p.verdict)
		return counter.Errorf(counter.InvalidRequest, "the command cannot be stamped: %v", err)
	}
	return nil
}

// refuse answers a proposal that was not given to Raft.
func (q *Proposer) refuse(p *proposal, err *counter.Error) {
	q.forget(p)
	if p.take() {
		p.complete(nil, err)
	}
}

// replay answers a retry with the result that the state machine remembers. The retry
// counts as a read, not as a mutation, because it adds no entry to the log.
func (q *Proposer) replay(p *proposal, applied *fsm.Applied) {
	quota, refusal := q.Limits.AdmitRead(q.Limits.Reads, p.mutation.Caller)
	if refusal != nil {
		q.refuse(p, refusal)
		return
	}
	setQuota(applied, quota)
	q.forget(p)
	q.Metrics.Replayed.Inc()
	if applied.Err != nil && applied.Err.ServerTimeMs != 0 {
		// ServerTimeMs is log time, which is stale in an idle cluster. Report the current time.
		applied.Err.ServerTimeMs = max(applied.Err.ServerTimeMs, q.Clock.AgreedMs())
	}
	p.complete(applied, nil)
}

// Answer completes the proposals in flight, in the order of the log, until Run has ended.
func (q *Proposer) Answer() {
	for batch := range q.batches {
		proposedAt := batch[0].proposedAt
		for _, p := range batch {
			raftnode.FailAtShutdown(p.future, q.Raft.Stopped)
			err := p.future.Error()
			q.forget(p)
			if q.Transfer.Stuck(err, time.Now()) {
				q.Fatal(raftnode.ErrStuckTransfer)
			}
			q.complete(p, err)
			q.keys.remove(p)
		}
		q.completed <- completedBatch{size: len(batch), latency: time.Since(proposedAt)}
	}
	for _, p := range q.keys.takeReleased() {
		q.refuse(p, counter.Errorf(counter.OutcomeUnknown, "another attempt with this idempotency key was in flight when %s stopped; repeat the request with the same key", q.Raft.ID))
	}
}

// complete answers a proposal with the result of the state machine or the error of
// the library.
func (q *Proposer) complete(p *proposal, err error) {
	if err != nil {
		q.Metrics.Failed.Inc()
		failure := raftnode.Outcome(err)
		if failure.Definite() {
			q.Limits.ReturnMutation(p.mutation, p.verdict)
		}
		p.complete(nil, failure)
		return
	}
	q.Metrics.Applied.Inc()
	q.Metrics.CommitSeconds.Observe(time.Since(p.proposedAt).Seconds())
	applied := p.future.Response().(*fsm.Applied)
	setQuota(applied, p.quota())
	p.complete(applied, nil)
}

// setQuota attaches the caller's remaining quota to the result. quota is nil if the call is not
// subject to a limit.
func setQuota(applied *fsm.Applied, quota *counter.Quota) {
	applied.Result.Quota = quota
	if applied.Err != nil {
		applied.Err.Quota = quota
	}
}
