// Package limits decides which calls count against the call limits of users.
package limits

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/overload/ratelimit"
)

// Limit counts the calls of each user.
type Limit struct {
	*ratelimit.Limiter
	// Full is the quota of a user who has made no recent calls.
	Full counter.Quota
}

// Verdict is the rate limiter's decision on one call.
type Verdict struct {
	// OK means that the call is admitted and counted.
	OK bool
	// AtMs is the timestamp of an admitted mutation, in Unix milliseconds.
	AtMs int64
	// Quota is what the user has left.
	Quota counter.Quota
}

// Calls checks calls against the limits.
type Calls struct {
	Mutations, Reads, StaleReads *Limit // nil is off; see cluster.Limits

	Elapsed     func() time.Duration   // monotonic time
	AppliedTerm func() uint64          // term of the last term command that was applied
	Limited     *prometheus.CounterVec // refused calls, by the name of the limit
	// term is the last term for which Mutations.BeginTerm was called. Only the proposer uses it.
	term uint64
}

func (l *Calls) admit(limit *Limit, user string, nowMs int64) Verdict {
	decided := limit.Admit(user, nowMs)
	verdict := Verdict{OK: decided.OK, AtMs: decided.AtMs, Quota: limit.Full}
	verdict.Quota.Remaining, verdict.Quota.RetryAfter = decided.Remaining, decided.RetryAfter
	if !verdict.OK {
		l.Limited.WithLabelValues(verdict.Quota.Name).Inc()
	}
	return verdict
}

// countRead counts a read if the limit allows it. It uses monotonic time, because the agreed time
// can jump back. No call would then leave the window until that time has caught up.
func (l *Calls) countRead(limit *Limit, user string) Verdict {
	return l.admit(limit, user, l.Elapsed().Milliseconds())
}

// AdmitMutation decides on a mutation at nowMs. It returns nil if m is nil or not subject to a
// limit. Only writes.Proposer.Run calls it, and only while this node leads and is ready.
func (l *Calls) AdmitMutation(m *counter.Mutation, nowMs int64) *Verdict {
	if m == nil || l.Mutations == nil || !m.UnderLimit() {
		return nil
	}
	if term := l.AppliedTerm(); term != l.term {
		l.Mutations.BeginTerm()
		l.term = term
	}
	verdict := l.admit(l.Mutations, m.User, nowMs)
	return &verdict
}

// ReturnMutation refunds the quota that m used. The caller must be certain that m is not in the log
// and never will be.
func (l *Calls) ReturnMutation(m *counter.Mutation, verdict *Verdict) {
	if verdict != nil && verdict.OK {
		l.Mutations.Return(m.User, verdict.AtMs)
	}
}

// AdmitReads checks one linearizable read per element of users against the rate limit. It returns
// the verdicts, or nil if there is no limit. Only the leader calls it.
func (l *Calls) AdmitReads(users []string) []Verdict {
	if l.Reads == nil || len(users) == 0 {
		return nil
	}
	verdicts := make([]Verdict, len(users))
	for i, user := range users {
		verdicts[i] = l.countRead(l.Reads, user)
	}
	return verdicts
}

// AdmitRead checks a read against limit, and returns the remaining quota or a refusal. It returns
// nil, nil if the call is not subject to a limit.
func (l *Calls) AdmitRead(limit *Limit, caller counter.Caller) (*counter.Quota, *counter.Error) {
	if limit == nil || !caller.UnderLimit() {
		return nil, nil
	}
	verdict := l.countRead(limit, caller.User)
	if !verdict.OK {
		return nil, verdict.Quota.Refusal()
	}
	return &verdict.Quota, nil
}
