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
	// Mutations limits changes while this node leads. The state machine must call Mutations.Note
	// for every limited mutation that it applies, on the goroutine that applies it. A leader uses
	// the limit only after it has applied a command of its term, so by then all earlier mutations
	// are counted.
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
	// Full is the quota of a user who has made no recent calls.
	Full counter.Quota
}

// callVerdict is the rate limiter's decision on one call.
type callVerdict struct {
	// OK means that the call is admitted and counted.
	OK bool
	// AtMs is the timestamp of an admitted mutation, in Unix milliseconds.
	AtMs int64
	// Quota is what the user has left.
	Quota counter.Quota
}

// callLimits checks calls against the limits.
type callLimits struct {
	Limits
	clock   *clock
	machine *fsm.Machine
	metrics *metrics
	// term is the last term for which Mutations.BeginTerm was called. Only proposer.run uses it.
	term uint64

	mu sync.Mutex
	// aheadMs and since are the starting point of the half-speed clock in nowMs: a log time, and
	// clock.elapsed when that log time was seen. since uses monotonic time, because the agreed time
	// jumps when other nodes report their clocks.
	aheadMs int64
	since   time.Duration
}

// nowMs returns the time used for mutations and expiry: the agreed time (see clock) or log time,
// whichever is later.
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

func (l *callLimits) admit(limit *Limit, user string, nowMs int64) callVerdict {
	decided := limit.Admit(user, nowMs)
	verdict := callVerdict{OK: decided.OK, AtMs: decided.AtMs, Quota: limit.Full}
	verdict.Quota.Remaining, verdict.Quota.RetryAfter = decided.Remaining, decided.RetryAfter
	if !verdict.OK {
		l.metrics.limited.WithLabelValues(verdict.Quota.Name).Inc()
	}
	return verdict
}

// countRead counts a read if the limit allows it. It uses monotonic time, because the agreed time
// can jump back. No call would then leave the window until that time has caught up.
func (l *callLimits) countRead(limit *Limit, user string) callVerdict {
	return l.admit(limit, user, l.clock.elapsed().Milliseconds())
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
	verdict := l.admit(l.Mutations, p.mutation.User, l.nowMs())
	p.verdict = &verdict
	if !verdict.OK {
		return 0, verdict.Quota.Refusal()
	}
	return verdict.AtMs, nil
}

// returnMutation refunds the quota that p used. The caller must be certain that p is not in the log
// and never will be.
func (l *callLimits) returnMutation(p *proposal) {
	if p.verdict != nil && p.verdict.OK {
		l.Mutations.Return(p.mutation.User, p.verdict.AtMs)
	}
}

// admitReads checks one linearizable read per element of users against the rate limit. It returns
// the verdicts, or nil if there is no limit. Only the leader calls it.
func (l *callLimits) admitReads(users []string) []callVerdict {
	if l.Reads == nil || len(users) == 0 {
		return nil
	}
	verdicts := make([]callVerdict, len(users))
	for i, user := range users {
		verdicts[i] = l.countRead(l.Reads, user)
	}
	return verdicts
}

// admitRead checks a read against limit, and returns the remaining quota or a refusal. It returns
// nil, nil if the call is not subject to a limit.
func (l *callLimits) admitRead(limit *Limit, caller counter.Caller) (*counter.Quota, *counter.Error) {
	if limit == nil || !caller.UnderLimit() {
		return nil, nil
	}
	verdict := l.countRead(limit, caller.User)
	if !verdict.OK {
		return nil, verdict.Quota.Refusal()
	}
	return &verdict.Quota, nil
}
