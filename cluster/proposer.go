package cluster

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"tally/counter"
	"tally/fsm"
)

// proposalBytesMax limits the total size of all pending commands.
const proposalBytesMax = 32 << 20

// proposer puts commands into the log. It makes the only call of raft.Apply.
//
// One goroutine, run, checks, stamps and proposes commands, so the stamps are in log
// order. Another one, answer, waits for the results in the same order.
//
// Proposals that arrive while others are in flight are collected in a batch; see
// batching.go. The library takes all entries that are waiting, and writes and sends them
// together. This costs almost as much for one entry as for a hundred.
type proposer struct {
	config   *Config
	raft     *raftNode
	clock    *clock
	limits   *callLimits
	disk     *diskSpace
	transfer *transferGuard
	metrics  *metrics

	queue     chan *proposal      // large enough that submit never blocks
	batches   chan []*proposal    // in flight, in the order of the log
	completed chan completedBatch // sent by answer, received by run
	keys      *inFlightKeys       // idempotency keys of proposals in flight
	// unanswered is the number of proposals that were submitted and not answered yet.
	// unansweredBytes is the size of their commands.
	unanswered      atomic.Int64
	unansweredBytes atomic.Int64
	closing         atomic.Bool // no proposal is accepted any more
	// stateBytes is how much memory the counters took when the last batch was proposed.
	// Only run uses it.
	stateBytes uint64
}

func newProposer(config *Config, raft *raftNode, clock *clock, limits *callLimits, disk *diskSpace, transfer *transferGuard, metrics *metrics) *proposer {
	return &proposer{
		config:    config,
		raft:      raft,
		clock:     clock,
		limits:    limits,
		disk:      disk,
		transfer:  transfer,
		metrics:   metrics,
		queue:     make(chan *proposal, config.ProposalsMax),
		batches:   make(chan []*proposal, batchesInFlightMax),
		completed: make(chan completedBatch, batchesInFlightMax),
		keys:      newInFlightKeys(),
	}
}

// proposeCommand proposes an internal command, as opposed to a client's mutation. It fails on a
// follower.
func (q *proposer) proposeCommand(ctx context.Context, command *fsm.Command, opensTerm bool) *counter.Error {
	applied, err := q.propose(ctx, &proposal{command: command.Append(nil), opensTerm: opensTerm})
	if err != nil {
		return err
	}
	return applied.Err
}

// propose submits p and waits for the result until ctx ends or Raft has stopped.
func (q *proposer) propose(ctx context.Context, p *proposal) (*fsm.Applied, *counter.Error) {
	type answer struct {
		applied *fsm.Applied
		err     *counter.Error
	}
	answered := make(chan answer, 1)
	p.complete = func(applied *fsm.Applied, err *counter.Error) { answered <- answer{applied, err} }
	if deadline, ok := ctx.Deadline(); ok {
		p.deadline = deadline
	}
	if err := q.submit(p); err != nil {
		return nil, err
	}
	select {
	case a := <-answered:
		return a.applied, a.err
	case <-ctx.Done():
	case <-q.raft.stopped:
	}
	if p.abandon() {
		return nil, counter.Errorf(counter.Overloaded, "the change waited for the log until its deadline; try again later")
	}
	select {
	case a := <-answered: // the result arrived just in time
		return a.applied, a.err
	default:
	}
	return nil, counter.Errorf(counter.OutcomeUnknown, "the change was not committed before its deadline and may be later; read before you repeat it")
}

// submit queues p or returns the reason for refusing it, which is definite. It never
// blocks.
func (q *proposer) submit(p *proposal) *counter.Error {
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
	if q.unanswered.Add(1) > int64(q.config.ProposalsMax) {
		q.forget(p)
		return counter.Errorf(counter.Overloaded, "%d changes wait for the log; try again later", q.config.ProposalsMax)
	}
	// Check closing only after p is counted. Otherwise drain could miss an accepted proposal.
	if q.closing.Load() && !p.opensTerm { // a leader must open its term before it can resign
		q.forget(p)
		return q.shuttingDown()
	}
	q.queue <- p
	return nil
}

func (q *proposer) forget(p *proposal) {
	q.unanswered.Add(-1)
	q.unansweredBytes.Add(-int64(len(p.command)))
}

func (q *proposer) shuttingDown() *counter.Error {
	return counter.Errorf(counter.ShuttingDown, "%s is shutting down; ask another node", q.config.NodeID)
}

// run proposes the queued proposals until ctx ends, and then refuses the rest.
func (q *proposer) run(ctx context.Context) {
	defer close(q.batches)
	var next []*proposal // the next batch
	var delay batchDelay
	proposals, batches := 0, 0 // in flight
	for {
		queue := q.queue
		if len(next) >= batchSizeMax {
			queue = nil
		}
		select {
		case <-ctx.Done():
			q.closing.Store(true)
			for _, p := range q.gather(next, math.MaxInt) {
				q.refuse(p, q.shuttingDown())
			}
			return
		case p := <-queue:
			next = q.gather(append(next, p), batchSizeMax)
		case <-q.keys.wake:
			next = append(next, q.keys.takeReleased()...)
		case batch := <-q.completed:
			batches--
			if proposals -= batch.size; proposals == 0 {
				delay.begin(len(next), batch)
			}
		case <-delay.expired():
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
func (q *proposer) gather(batch []*proposal, size int) []*proposal {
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
func (q *proposer) proposeBatch(batch []*proposal) int {
	q.stateBytes = q.raft.machine.Bytes()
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
func (q *proposer) apply(p *proposal) bool {
	if err := q.check(p); err != nil {
		q.refuse(p, err)
		return false
	}
	if p.hasKey() {
		if applied, known := q.raft.machine.Lookup(p.mutation); known {
			q.replay(p, applied)
			return false
		}
		if !q.keys.add(p) {
			return false
		}
	}
	if err := q.admit(p); err != nil {
		q.refuse(p, err)
		q.removeKey(p)
		return false
	}
	p.proposedAt = time.Now()
	// This is the only call of raft.Apply. The library keeps p.command for its cache and
	// for replication, so p.command must not change from now on.
	p.future = q.raft.Apply(p.command, 0)
	return true
}

// check returns why the leader does not propose p, or nil.
func (q *proposer) check(p *proposal) *counter.Error {
	switch {
	case !q.raft.leads():
		return counter.Errorf(counter.NotLeader, "%s is not the leader", q.config.NodeID)
	case p.opensTerm:
		return nil
	case !q.raft.ready():
		return counter.Errorf(counter.NotLeader, "%s leads but has not applied a command of its term yet; try again", q.config.NodeID)
	case !p.deadline.IsZero() && time.Now().After(p.deadline):
		return counter.Errorf(counter.Overloaded, "the change waited for the log until its deadline; try again later")
	}
	return nil
}

// checkRoom refuses mutations that add counters or holds when the state is full. For users with a
// call limit, the state is full at 90%. The rest is reserved for services.
func (q *proposer) checkRoom(p *proposal) *counter.Error {
	if q.config.StateBytesMax == 0 || p.mutation == nil {
		return nil
	}
	room := q.config.StateBytesMax
	if p.mutation.UnderLimit() {
		room -= room / 10
	}
	if q.stateBytes < room || q.raft.machine.HasAll(p.mutation) {
		return nil
	}
	q.metrics.stateFull.Inc()
	return counter.Errorf(counter.StateFull, "the counters and holds of the cluster take more than %d MiB, and the change would add some; delete counters, or raise --state-bytes-max", room>>20)
}

// admit checks the disk, the memory and the call limit, and writes the time into the command. It is
// not called for retries of completed changes, which need neither space nor a timestamp.
func (q *proposer) admit(p *proposal) *counter.Error {
	if p.mutation != nil { // membership changes stay allowed, because they may fix a full disk
		if err := q.disk.refuse(); err != nil {
			return err
		}
	}
	if err := q.checkRoom(p); err != nil {
		return err
	}
	stampMs, refusal := q.limits.admitMutation(p)
	if refusal != nil {
		return refusal
	}
	if err := fsm.Stamp(p.command, stampMs); err != nil {
		q.limits.returnMutation(p)
		return counter.Errorf(counter.InvalidRequest, "the command cannot be stamped: %v", err)
	}
	return nil
}

// refuse answers a proposal that was not given to Raft.
func (q *proposer) refuse(p *proposal, err *counter.Error) {
	q.forget(p)
	if p.take() {
		p.complete(nil, err)
	}
}

// replay answers a retry with the result that the state machine remembers. The retry
// counts as a read, not as a mutation, because it adds no entry to the log.
func (q *proposer) replay(p *proposal, applied *fsm.Applied) {
	quota, refusal := q.limits.admitRead(q.limits.Reads, p.mutation.Caller)
	if refusal != nil {
		q.refuse(p, refusal)
		return
	}
	setQuota(applied, quota)
	q.forget(p)
	q.metrics.replayed.Inc()
	if applied.Err != nil && applied.Err.ServerTimeMs != 0 {
		// ServerTimeMs is log time, which is stale in an idle cluster. Report the current time.
		applied.Err.ServerTimeMs = max(applied.Err.ServerTimeMs, q.clock.nowMs())
	}
	p.complete(applied, nil)
}

// answer completes the proposals in flight, in the order of the log, until run has ended.
func (q *proposer) answer() {
	for batch := range q.batches {
		proposedAt := batch[0].proposedAt
		for _, p := range batch {
			failAtShutdown(p.future, q.raft.stopped)
			err := p.future.Error()
			q.forget(p)
			if q.transfer.stuck(err, time.Now()) {
				q.config.Fatal(errStuckTransfer)
			}
			q.complete(p, err)
			q.removeKey(p)
		}
		q.completed <- completedBatch{size: len(batch), latency: time.Since(proposedAt)}
	}
	for _, p := range q.keys.takeReleased() {
		q.refuse(p, counter.Errorf(counter.OutcomeUnknown, "another attempt with this idempotency key was in flight when %s stopped; repeat the request with the same key", q.config.NodeID))
	}
}

// complete answers a proposal with the result of the state machine or the error of
// the library.
func (q *proposer) complete(p *proposal, err error) {
	if err != nil {
		q.metrics.failed.Inc()
		failure := outcome(err)
		if failure.Definite() {
			q.limits.returnMutation(p)
		}
		p.complete(nil, failure)
		return
	}
	q.metrics.applied.Inc()
	q.metrics.commitSeconds.Observe(time.Since(p.proposedAt).Seconds())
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

// removeKey releases the retries that wait for p.
func (q *proposer) removeKey(p *proposal) {
	if p.hasKey() {
		q.keys.remove(p)
	}
}
