package cluster

import (
	"sync"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/ratelimit"
)

// Limits are the call limits of users. A nil limit is off. Callers without a name and exempt
// callers are not counted.
type Limits struct {
	// Mutations limits changes while this node leads. The state machine must call its Note for
	// every limited mutation that it applies, on the goroutine that applies it. A leader uses the
	// limit only after it has applied a command of its term, so by then all earlier mutations are
	// counted.
	Mutations *Limit
	// Reads limits the linearizable reads of the whole cluster while this node leads. It
	// also counts retries that are answered with an earlier result.
	Reads *Limit
	// StaleReads limits the stale reads that this node answers.
	StaleReads *Limit
}

// Limit counts the calls of each user.
type Limit struct {
	*ratelimit.Limiter
	// Full is the quota of a user without calls.
	Full counter.Quota
}

// callVerdict is the decision on one call.
type callVerdict struct {
	// OK means that the call is admitted and counted.
	OK bool
	// AtMs is the time at which the call counts, in Unix milliseconds. A mutation is
	// stamped with it.
	AtMs int64
	// Quota is what the user has left.
	Quota counter.Quota
}

// callLimits checks calls against the limits, at the time that nowMs returns.
type callLimits struct {
	Limits
	clock   *clock
	machine *fsm.Machine
	metrics *metrics
	// term is the last term for which Mutations.BeginTerm was called. Only proposer.run uses it.
	term uint64

	mu sync.Mutex
	// aheadMs is the log time when nowMs last found log time ahead, and since is clock.elapsed at
	// that moment. The agreed time cannot measure how long ago that was, because it jumps when this
	// node learns the clocks of the others.
	aheadMs int64
	since   time.Duration
}

// nowMs returns the time at which calls count and counters expire. It is the agreed time, or log
// time if that is later.
//
// If most clocks were ahead and have been corrected, log time is ahead of the agreed time. Until
// the clocks catch up, nowMs runs at half speed. If it stood still, no call would leave the window
// meanwhile, and no counter would expire.
func (l *callLimits) nowMs() int64 {
	logTime, elapsed := l.machine.TimeMs(), l.clock.elapsed()
	l.mu.Lock()
	defer l.mu.Unlock()
	slow := l.aheadMs + (elapsed-l.since).Milliseconds()/2
	if slow < logTime {
		l.aheadMs, l.since, slow = logTime, elapsed, logTime
	}
	return max(l.clock.nowMs(), slow)
}

func (l *callLimits) admit(limit *Limit, user string) callVerdict {
	decided := limit.Admit(user, l.nowMs())
	verdict := callVerdict{OK: decided.OK, AtMs: decided.AtMs, Quota: limit.Full}
	verdict.Quota.Remaining, verdict.Quota.RetryAfter = decided.Remaining, decided.RetryAfter
	if !verdict.OK {
		l.metrics.limited.WithLabelValues(verdict.Quota.Name).Inc()
	}
	return verdict
}

// admitMutation returns the time to stamp p with, or a refusal. Only proposer.run calls
// it, and only while this node leads and is ready.
func (l *callLimits) admitMutation(p *proposal) (stampMs int64, refusal *counter.Error) {
	if p.mutation == nil || l.Mutations == nil || !p.mutation.UnderLimit() {
		return l.nowMs(), nil
	}
	if term := l.machine.AppliedTermCommand(); term != l.term {
		l.Mutations.BeginTerm()
		l.term = term
	}
	verdict := l.admit(l.Mutations, p.mutation.User)
	p.verdict = &verdict
	if !verdict.OK {
		return 0, verdict.Quota.Refusal()
	}
	return verdict.AtMs, nil
}

// returnMutation uncounts p. p must definitely not be in the log, now or later.
func (l *callLimits) returnMutation(p *proposal) {
	if p.verdict != nil && p.verdict.OK {
		l.Mutations.Return(p.mutation.User, p.verdict.AtMs)
	}
}

// admitReads returns a verdict on one linearizable read of each user, or nil if there is
// no limit. Only the leader calls it.
func (l *callLimits) admitReads(users []string) []callVerdict {
	if l.Reads == nil || len(users) == 0 {
		return nil
	}
	verdicts := make([]callVerdict, len(users))
	for i, user := range users {
		verdicts[i] = l.admit(l.Reads, user)
	}
	return verdicts
}

// admitCall counts a call. It returns the caller's quota or a refusal, and nil for both
// if no limit counts the call.
func (l *callLimits) admitCall(limit *Limit, caller counter.Caller) (*counter.Quota, *counter.Error) {
	if limit == nil || !caller.UnderLimit() {
		return nil, nil
	}
	verdict := l.admit(limit, caller.User)
	if !verdict.OK {
		return nil, verdict.Quota.Refusal()
	}
	return &verdict.Quota, nil
}
