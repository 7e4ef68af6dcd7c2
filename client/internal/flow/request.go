package flow

import (
	"container/list"
	"context"
	"math/bits"
	"sync/atomic"
	"time"
)

// Call is one attempt of a call.
type Call[P comparable, V any] struct {
	// Party is equal for calls that can share a request.
	Party P
	// CallsMax is how many calls such a request can carry. With 0, the call is sent alone.
	CallsMax int
	Bytes    int
	Deadline time.Time
	// AttemptTime is how long it waits for a response.
	AttemptTime time.Duration
	Value       V
}

// Request carries calls of one party. Queue.mu guards it until it is sent.
type Request[P comparable, V any] struct {
	Calls       []*Call[P, V]
	Deadline    time.Time     // the first of its calls
	AttemptTime time.Duration // the shortest of its calls
	Queued      time.Time
	Sent        time.Time

	kind  kind[P]
	stage stage
	done  chan struct{} // closed when its calls can stop waiting
	bytes int

	place  *list.Element
	timers []*time.Timer
	linger time.Duration // how long it waits for more calls

	load      int // of the queue when it was sent
	abandoned int // calls that have left since
	cancel    context.CancelFunc

	resumed    atomic.Int32  // calls of a shared request that no longer wait for it
	allResumed chan struct{} // closed by the last of them
}

type stage int

const (
	waiting    stage = iota
	dropped          // it is never sent
	collecting       // it counts as in flight, but calls can still join and leave
	single           // its only call sends it
	shared           // the queue sends it
)

// kind is what the calls of a request have in common. A request ends with the first of their deadlines,
// so they need similar timeouts.
type kind[P comparable] struct {
	party   P
	timeout time.Duration // rounded down by less than a fifth
}

func (c *Call[P, V]) kind() kind[P] {
	left := max(time.Until(c.Deadline), 0)
	zeros := max(bits.Len64(uint64(left))-3, 0)
	return kind[P]{party: c.Party, timeout: left >> zeros << zeros}
}

func (r *Request[P, V]) add(c *Call[P, V]) {
	r.Calls = append(r.Calls, c)
	r.bytes += c.Bytes
	r.AttemptTime = min(r.AttemptTime, c.AttemptTime)
	if c.Deadline.Before(r.Deadline) {
		r.Deadline = c.Deadline
	}
}

func (r *Request[P, V]) resume() {
	if int(r.resumed.Add(1)) == len(r.Calls) {
		close(r.allResumed)
	}
}
