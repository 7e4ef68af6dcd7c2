// Package arithmetic computes what an operation makes of one counter. The state machine uses it, and
// so do the drafts of transactions, whose replies must be what the state machine will do. All nodes
// must compute the same, so a change of a result needs a new cluster level.
package arithmetic

import (
	"fmt"
	"math"

	"tally/counter"
)

// Compute returns the new value of a counter. fits is false if it overflows an int64.
func Compute(kind counter.Kind, old, operand int64) (value int64, fits bool) {
	switch kind {
	case counter.Set:
		return operand, true
	case counter.Increase:
		value = old + operand
		return value, (value > old) == (operand > 0)
	case counter.Decrease:
		// Not old + (-operand): the smallest int64 has no negative.
		value = old - operand
		return value, (value < old) == (operand > 0)
	}
	// Unreachable: decoding refuses unknown kinds, and callers handle the other kinds
	// themselves. Guessing here could make this node differ from others.
	panic(fmt.Sprintf("arithmetic: Compute does not know the operation %d (%s)", kind, kind))
}

// SetsExpiry reports whether e changes something that now expires at expiresMs, 0 for never.
func SetsExpiry(e *counter.Expiry, expiresMs int64) bool {
	return e.Rule != counter.KeepExpiry && (!e.IfNone || expiresMs == 0)
}

// ExpiryTime returns the expiry time that e sets for a change made at timeMs, or 0 for never. Times
// are in Unix milliseconds.
func ExpiryTime(e *counter.Expiry, timeMs int64) int64 {
	switch e.Rule {
	case counter.ExpireAfter:
		return max(1, timeMs+min(e.Ms, math.MaxInt64-timeMs))
	case counter.ExpireAt:
		return max(1, e.Ms)
	}
	return 0
}

// lateMaxMs is how long after its deadline a limit still accepts a call. It is the longest default
// timeout of the clients. A minute would be too long to notice the start of the current minute.
const lateMaxMs = 15 * 1000

// HasStaleDeadline reports whether o counts towards a period that ended long before timeMs. Its counter
// would expire at once, so a limit would admit every call. A past time without IfNone or a bound is
// the way to end a counter, and is never stale.
func HasStaleDeadline(o *counter.Operation, timeMs int64) bool {
	if o.Expiry.Rule != counter.ExpireAt || o.Expiry.Ms >= timeMs-lateMaxMs {
		return false
	}
	b := &o.Bounds // INCREX fills in the limits of an int64 for the bounds that it lacks
	return o.Expiry.IfNone || b.HasMin && b.Min() != math.MinInt64 || b.HasMax && b.Max() != math.MaxInt64
}

// StaleDeadline returns the error for an operation for which HasStaleDeadline was true at timeMs.
func StaleDeadline(o *counter.Operation, timeMs int64) *counter.Error {
	param := "ttl"
	if o.Expiry.IfNone {
		param = "ttlIfNone"
	}
	return counter.Errorf(counter.InvalidRequest,
		"the deadline %s is more than %d seconds before the cluster's time, %s, so the count would be lost at once; nothing was changed; send the end of the current period, or a duration",
		counter.TimeText(o.Expiry.Ms), lateMaxMs/1000, counter.TimeText(timeMs)).WithParam(param)
}

// SharedExpiry returns the time at which all counters of a group expire, or 0 if they have no such
// time. A new counter inherits it.
func SharedExpiry[C any](counters []C, expiryOf func(C) int64) (expiresMs int64) {
	for i, c := range counters {
		if i > 0 && expiryOf(c) != expiresMs {
			return 0
		}
		expiresMs = expiryOf(c)
	}
	return expiresMs
}
