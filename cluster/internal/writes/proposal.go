package writes

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/limits"
	"tally/counter"
	"tally/fsm"
)

// proposal is an encoded command for the leader to put into the log.
type proposal struct {
	command  []byte
	mutation *counter.Mutation // decoded form of command; nil for internal commands
	deadline time.Time         // zero: none
	// opensTerm marks commands that are proposed before the leader is ready.
	opensTerm bool
	// verdict is the rate limiter's decision, or nil if the mutation is not subject to a limit.
	verdict *limits.Verdict
	// complete is called once with the result or the error, unless the proposal was abandoned.
	complete func(*fsm.Applied, *counter.Error)

	// state settles the race between the proposer, which takes the proposal, and the
	// caller, which may abandon it. An abandoned proposal is certain never to be applied.
	state      atomic.Int32
	future     raft.ApplyFuture
	proposedAt time.Time
}

const (
	proposalQueued int32 = iota
	proposalTaken
	proposalAbandoned
)

// take claims p for the proposer. It reports false if p was abandoned. It is idempotent.
func (p *proposal) take() bool {
	return p.state.CompareAndSwap(proposalQueued, proposalTaken) || p.state.Load() == proposalTaken
}

// abandon withdraws p if it is still queued, and reports whether it did. An abandoned proposal is
// neither proposed nor completed.
func (p *proposal) abandon() bool {
	return p.state.CompareAndSwap(proposalQueued, proposalAbandoned)
}

func (p *proposal) hasKey() bool { return p.mutation != nil && p.mutation.IdempotencyKey != "" }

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
