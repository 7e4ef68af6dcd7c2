package writes

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/limits"
	"tally/counter"
	"tally/fsm"
	"tally/internal/state/quota"
)

// proposal is an encoded command for the leader to put into the log.
type proposal struct {
	command  []byte
	mutation *counter.Mutation // decoded form of command; nil for internal commands
	deadline time.Time         // zero: none
	// opensTerm marks commands that are proposed before the leader is ready.
	opensTerm bool
	// stampMaxMs is how far the command may advance log time, or 0 for no limit.
	stampMaxMs int64
	// verdict is the rate limiter's decision, or nil if the mutation is not subject to a limit.
	verdict *limits.Verdict
	// claim has the entries that the mutation replaces in a full prefix or a full state.
	claim quota.Claim
	// key is a copy for inFlightKeys, because the caller may reuse a mutation that is completed.
	key scopedKey
	// done is called once applied or err is set, unless the proposal was abandoned.
	done    func(*proposal)
	applied *fsm.Applied
	err     *counter.Error

	// state settles the race between the proposer, which takes the proposal, and the
	// caller, which may abandon it. An abandoned proposal is certain never to be applied.
	state  atomic.Int32
	future raft.ApplyFuture
}

const (
	proposalQueued int32 = iota
	proposalTaken
	proposalAbandoned
	proposalCompleted
)

// take claims p for the proposer. It reports false if p was abandoned. It is idempotent.
func (p *proposal) take() bool {
	return p.state.CompareAndSwap(proposalQueued, proposalTaken) || p.state.Load() == proposalTaken
}

// complete answers p with the result of the state machine, or with an error.
func (p *proposal) complete(applied *fsm.Applied, err *counter.Error) {
	p.applied, p.err = applied, err
	p.state.Store(proposalCompleted)
	p.done(p)
}

// collect returns the outcome of p to a caller that stops waiting. If p is still queued, it is
// abandoned, and will neither be proposed nor completed.
func (p *proposal) collect() (*counter.Result, *counter.Error) {
	switch {
	case p.state.CompareAndSwap(proposalQueued, proposalAbandoned):
		return nil, errNotProposed()
	case p.state.Load() != proposalCompleted:
		return nil, counter.Errorf(counter.OutcomeUnknown, "the change was not committed before its deadline, but may still be; read before you repeat it")
	case p.err != nil:
		return nil, p.err
	}
	return &p.applied.Result, p.applied.Err
}

// quota returns the caller's remaining quota, or nil if the mutation is not subject to a limit.
func (p *proposal) quota() *counter.Quota {
	if p.verdict == nil {
		return nil
	}
	return &p.verdict.Quota
}

// IsFinal reports whether the error comes from the state machine and therefore holds for
// every attempt with the same idempotency key. An expired key is an exception: an
// earlier attempt may have been applied before its result was forgotten.
func IsFinal(err *counter.Error) bool {
	return err.Revision != 0 && err.Code != counter.IdempotencyKeyExpired
}
