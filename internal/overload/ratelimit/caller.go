package ratelimit

import "slices"

// call is the packed time of one call. There may be 20 million of them in memory.
//
//	31             1  0
//	+---------------+--+
//	| Unix ms % 2^31|o |   o: open
//	+---------------+--+
//
// A call is open if this node admitted it and it has not yet appeared in the log. The truncated
// time is unambiguous, because it is read only for calls less than two windows old; see
// caller.expire.
type call uint32

const (
	openBit = 1
	ageMask = 1<<31 - 1
)

func openCall(atMs int64) call      { return call(uint32(atMs)<<1 | openBit) }
func confirmedCall(atMs int64) call { return call(uint32(atMs) << 1) }

func (c call) open() bool { return c&openBit != 0 }

// age returns the age of the call in milliseconds.
func (c call) age(nowMs int64) int64 {
	return int64((uint32(nowMs) - uint32(c)>>1) & ageMask)
}

// userID represents a user name: two hashes with random seeds. It has a fixed size and is fast to
// compare. Users with the same userID would share their limit. Among a million users the
// probability of such a pair is 10^-26.
type userID [2]uint64

// caller holds one user's calls in the current window. The struct fits in one cache line.
type caller struct {
	id        userID
	calls     []call // sorted by time
	touchedMs int64  // time of the last addition; no call is later
	term      uint32 // Limiter.term in which the open calls were admitted

	queued uint32  // when it was last added to the queue, in Unix ms % 2^32
	next   *caller // next caller in the queue
}

// expire removes calls that are outside the window, and unconfirmed calls from earlier terms.
func (c *caller) expire(nowMs, windowMs int64, term uint32) {
	if nowMs-c.touchedMs >= windowMs {
		c.calls = c.calls[:0] // also keeps ages far below 2^31 ms, where they wrap around
	}
	if c.term != term {
		c.calls = slices.DeleteFunc(c.calls, call.open)
		c.term = term
	}
	left := 0
	for left < len(c.calls) && c.calls[left].age(nowMs) >= windowMs {
		left++
	}
	if left > 0 {
		c.calls = slices.Delete(c.calls, 0, left)
	}
}

// add inserts a call, sorted by time.
func (c *caller) add(added call, nowMs int64, callsMax int) {
	c.grow(callsMax)
	c.touchedMs = nowMs
	at := len(c.calls)
	for at > 0 && c.calls[at-1].age(nowMs) < added.age(nowMs) {
		at--
	}
	c.calls = slices.Insert(c.calls, at, added)
}

// grow makes room for one more call. It avoids the overallocation of append, which would reserve 32
// slots for a limit of 20 calls.
func (c *caller) grow(callsMax int) {
	if len(c.calls) < cap(c.calls) {
		return
	}
	room := max(4, 2*cap(c.calls))
	if len(c.calls) < callsMax {
		room = min(room, callsMax)
	}
	c.calls = append(make([]call, 0, room), c.calls...)
}

// remove removes one call that equals removed, if there is one.
func (c *caller) remove(removed call) {
	if i := slices.Index(c.calls, removed); i >= 0 {
		c.calls = slices.Delete(c.calls, i, i+1)
	}
}
