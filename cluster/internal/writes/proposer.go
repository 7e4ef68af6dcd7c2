// Package writes puts commands into the log, or forwards them to the leader.
package writes

import (
	"cmp"
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"tally/cluster/internal/limits"
	"tally/cluster/internal/logtime"
	"tally/cluster/internal/raftnode"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/peer"
)

// proposalBytesMax limits the total size of all pending commands.
const proposalBytesMax = 32 << 20

// Hang says whether this node's disk hangs. See status.Hang.
type Hang interface {
	Working() context.Context
	Refusal() *counter.Error
}

// Config configures a proposer. cluster.Settings explains the limits.
type Config struct {
	ProposalsMax  int
	StateBytesMax uint64
	HasQuotas     bool // the machine was given the quotas of some prefixes

	Raft     *raftnode.Node
	Port     *peer.Port
	Clock    *logtime.Clock
	Limits   *limits.Calls
	Refuse   func() *counter.Error // returns why this node, as the leader, accepts no mutation, or nil
	Hang     Hang
	Transfer *raftnode.TransferGuard
	Metrics  Metrics
	Logger   hclog.Logger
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

	queue     chan []*proposal   // large enough that submit never blocks
	batches   chan proposedBatch // in flight, in the order of the log
	completed chan proposedBatch // sent by Answer, received by Run
	keys      inFlightKeys       // only Run uses it
	stampedMs int64              // the time of the last command; only Run uses it
	fence     fence
	pauses    atomic.Int32 // see Pause
	room      room
	// Unanswered is the number of proposals that were submitted and not answered yet.
	// unansweredBytes is the size of their commands.
	Unanswered      atomic.Int64
	unansweredBytes atomic.Int64
	Forwarded       atomic.Int64 // changes that were sent to the leader and not answered yet
	Closing         atomic.Bool  // no proposal is accepted any more
	// BacklogMs is the log time at which a mutation was last refused for a backlog of expired shares.
	BacklogMs atomic.Int64
	// Expiring counts the counters, shares and IDs to which proposed mutations may have given a deadline.
	Expiring atomic.Int64
}

// proposedBatch has the proposals that were given to Raft together.
type proposedBatch struct {
	proposals []*proposal
	at        time.Time
}

func New(config Config) *Proposer {
	return &Proposer{
		Config:    config,
		queue:     make(chan []*proposal, config.ProposalsMax),
		batches:   make(chan proposedBatch, batchesInFlightMax),
		completed: make(chan proposedBatch, batchesInFlightMax),
		keys:      inFlightKeys{},
	}
}

func errNotProposed() *counter.Error {
	return errBusy("the change waited for the log until its deadline; try again later")
}

// errBusy returns a refusal for load. Its RetryAfter tells clients that an immediate retry is useless.
func errBusy(format string, args ...any) *counter.Error {
	err := counter.Errorf(counter.Overloaded, format, args...)
	err.RetryAfter = time.Second
	return err
}

// submit queues the proposals together, so that they join one batch. It completes those that it
// refuses, and never blocks.
func (q *Proposer) submit(proposals []proposal) {
	accepted := make([]*proposal, 0, len(proposals))
	for i := range proposals {
		p := &proposals[i]
		if err := q.accept(p); err != nil {
			p.complete(nil, err)
		} else if !q.fence.holds(p) {
			accepted = append(accepted, p)
		}
	}
	if len(accepted) > 0 {
		q.queue <- accepted
	}
}

// accept counts p as unanswered, or returns the reason for refusing it, which is definite.
func (q *Proposer) accept(p *proposal) *counter.Error {
	// The leader validates mutations only here. The state machine does not validate them.
	if p.mutation != nil {
		if err := p.mutation.Check(); err != nil {
			return err
		}
	}
	if err := cmp.Or(q.Hang.Refusal(), q.checkPause(p)); err != nil {
		return err
	}
	if q.unansweredBytes.Add(int64(len(p.command))) > proposalBytesMax {
		q.unansweredBytes.Add(-int64(len(p.command)))
		return errBusy("more than %d MiB of changes wait for the log; try again later", proposalBytesMax>>20)
	}
	if q.Unanswered.Add(1) > int64(q.ProposalsMax) {
		q.forget(p)
		return errBusy("%d changes wait for the log; try again later, send fewer at once, or raise --proposals-max", q.ProposalsMax)
	}
	// Check Closing only after p is counted. Otherwise drain could miss an accepted proposal.
	if q.Closing.Load() && !p.opensTerm { // a leader must open its term before it can resign
		q.forget(p)
		return q.shuttingDown()
	}
	return nil
}

func (q *Proposer) forget(p *proposal) {
	q.room.guard.Release(p.claim)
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
	var pace batchPace
	var due <-chan time.Time // ends the wait for the pace; nil if there is none
	for {
		queue := q.queue
		if len(next) >= BatchSizeMax {
			queue = nil
		}
		select {
		case <-ctx.Done():
			q.refuseRest(next)
			return
		case submitted := <-queue:
			next = q.gather(append(next, submitted...), BatchSizeMax)
		case batch := <-q.completed:
			for _, p := range batch.proposals {
				next = append(next, q.keys.remove(p)...)
			}
			completed := completedBatch{size: len(batch.proposals), latency: time.Since(batch.at)}
			pace.completed(completed)
			due = nil // the pace has changed
			if pace.batches == 0 {
				delay.begin(len(next), completed)
			}
		case <-delay.expired:
			delay.end()
		case <-due:
			due = nil
		}
		// The pace allows at most batchesInFlightMax batches, so neither q.batches nor q.completed
		// blocks.
		remaining, ok := pace.wait(len(next))
		if remaining > 0 && due == nil {
			due = time.After(remaining)
		}
		if ok && remaining == 0 && delay.endsWith(len(next)) {
			delay.end()
			if proposed := q.proposeBatch(next); proposed > 0 {
				pace.proposed(proposed)
			}
			next = nil
		}
	}
}

// refuseRest refuses the next batch, and all other proposals that Raft has not received.
func (q *Proposer) refuseRest(next []*proposal) {
	q.Closing.Store(true)
	for _, p := range q.gather(next, math.MaxInt) {
		q.refuse(p, q.shuttingDown())
	}
	for _, retries := range q.keys {
		for _, p := range retries {
			q.refuse(p, counter.Errorf(counter.OutcomeUnknown, "another attempt with this idempotency key was in flight when %s stopped; repeat the request with the same key", q.Raft.ID))
		}
	}
}

// gather moves queued proposals into a batch until it has the given size or the queue is empty.
func (q *Proposer) gather(batch []*proposal, size int) []*proposal {
	for len(batch) < size {
		select {
		case submitted := <-q.queue:
			batch = append(batch, submitted...)
		default:
			return batch
		}
	}
	return batch
}

// moment is what the proposals of a batch share, so that the clocks and the state are read once.
type moment struct {
	readyTerm  uint64 // in which this node may propose if it leads; see raftnode.Node.Ready
	now        time.Time
	stampMs    int64
	stateBytes uint64
}

// proposeBatch gives a batch to Raft, except for proposals that were abandoned or that
// can be answered without the log. It returns how many it has proposed.
func (q *Proposer) proposeBatch(batch []*proposal) int {
	// The term is read first: a leader knows the log time and the clocks only once it is ready.
	machine := q.Raft.Machine
	at := &moment{readyTerm: machine.AppliedTermCommand(), now: time.Now(), stampMs: q.Clock.NowMs(machine.TimeMs()), stateBytes: machine.Bytes()}
	proposed := batch[:0]
	for _, p := range batch {
		switch {
		case !p.take():
			q.forget(p)
		case q.prepare(p, at):
			proposed = append(proposed, p)
		}
	}
	// This is the only call of raft.Apply. The library keeps p.command for its cache and for
	// replication, so it must not change from now on. The library starts a write as soon as it wakes,
	// so other work in this loop would split the batch into several writes.
	for _, p := range proposed {
		p.future = q.Raft.Apply(p.command, 0)
	}
	if len(proposed) > 0 {
		q.batches <- proposedBatch{proposed, at.now}
	}
	return len(proposed)
}

// prepare reports whether p is ready for Raft. If not, p has either been answered or been
// queued behind another attempt with the same idempotency key.
func (q *Proposer) prepare(p *proposal, at *moment) bool {
	if err := q.check(p, at); err != nil {
		q.refuse(p, err)
		return false
	}
	if p.mutation != nil && p.mutation.IdempotencyKey != "" {
		if applied, known := q.Raft.Machine.Lookup(p.mutation); known {
			q.replay(p, applied)
			return false
		}
		if !q.keys.add(p) {
			return false
		}
	}
	if err := q.admit(p, at); err != nil {
		q.keys.remove(p) // no retry waits for it yet
		q.refuse(p, err)
		return false
	}
	if p.mutation != nil {
		q.Expiring.Add(countExpiring(p.mutation))
	}
	return true
}

func countExpiring(m *counter.Mutation) (count int64) {
	for i := range m.Operations {
		o := &m.Operations[i]
		if o.Expiry.Ms != 0 || o.Inherit || o.Hold != "" || o.Kind == counter.Once {
			count += int64(max(1, len(o.Counters)))
		}
	}
	return count
}

// check returns why the leader does not propose p, or nil.
func (q *Proposer) check(p *proposal, at *moment) *counter.Error {
	switch {
	case !q.Raft.Leads():
		return counter.Errorf(counter.NotLeader, "%s is not the leader", q.Raft.ID)
	case p.opensTerm:
		return nil
	case at.readyTerm != q.Raft.CurrentTerm():
		return counter.Errorf(counter.NotLeader, "%s leads but has not applied a command of its term yet; try again", q.Raft.ID)
	case !p.deadline.IsZero() && at.now.After(p.deadline):
		return errNotProposed()
	}
	return q.checkPause(p)
}

// admit checks the disk, the memory and the call limit, and writes the time into the command. It is
// not called for retries of completed changes, which need neither space nor a timestamp.
func (q *Proposer) admit(p *proposal, at *moment) *counter.Error {
	if p.mutation != nil { // membership changes stay allowed, because they may fix a full disk
		if err := q.Refuse(); err != nil {
			return err
		}
	}
	stampMs := at.stampMs
	if p.stampMaxMs != 0 {
		stampMs = min(stampMs, max(p.stampMaxMs, q.stampedMs)) // a write may have overtaken the command
	}
	if err := q.checkRoom(p, at); err != nil {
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
	q.stampedMs = stampMs
	return nil
}

// refuse answers a proposal that was not given to Raft.
func (q *Proposer) refuse(p *proposal, err *counter.Error) {
	q.forget(p)
	if p.take() {
		p.complete(nil, err)
	}
}

// replay answers a retry with what the state machine knows about its key. No rate limit applies. A
// browser resends requests unnoticed, so its page would take the refusal for proof that the write failed.
func (q *Proposer) replay(p *proposal, applied *fsm.Applied) {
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
		for _, p := range batch.proposals {
			raftnode.FailAtShutdown(p.future, q.Raft.Stopped)
			err := p.future.Error()
			latency := time.Since(batch.at)
			q.forget(p)
			if q.Transfer.Stuck(err, batch.at.Add(latency)) {
				q.Fatal(raftnode.ErrStuckTransfer)
			}
			q.complete(p, err, latency)
		}
		q.completed <- batch
	}
}

// complete answers a proposal with the result of the state machine or the error of
// the library.
func (q *Proposer) complete(p *proposal, err error, latency time.Duration) {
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
	q.Metrics.CommitSeconds.Observe(latency.Seconds())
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
