package fair

import (
	"hash/maphash"
	"runtime"
	"sync"

	"tally/counter"
)

// A Queue makes many goroutines compete for the processors like a single one. Go divides the
// processors among goroutines, and each connection has one. If thousands of them are runnable, Raft
// waits for all of them at each of its steps.
//
// The zero value is ready to use. In a nil Queue, nobody waits.
type Queue struct{ mu sync.Mutex }

// Pass takes a turn and ends it at once. It is for work that may block, and is weaker than a Turn:
// goroutines that have passed can pile up while they wait for the garbage collector.
func (q *Queue) Pass() {
	var t Turn
	t.Take(q)
	t.End()
}

// A Turn is the right of one goroutine of a Queue to compute. The goroutine must end it before it
// waits for a client, the cluster or a timer.
type Turn struct{ held *Queue }

// Take waits for a turn in q, unless t is taken already.
func (t *Turn) Take(q *Queue) {
	if t.held == nil && q != nil {
		q.mu.Lock()
		t.held = q
		runtime.Gosched() // moves the others of q from the run queue to the lock
	}
}

// End ends the turn if it is taken.
func (t *Turn) End() {
	if t.held != nil {
		t.held.mu.Unlock()
		t.held = nil
	}
}

// Queues has a Queue for each rate-limited user. Users whose names have the same hash share one.
type Queues struct {
	seed  maphash.Seed
	users [4096]Queue
}

// NewQueues returns Queues with a random hash, so that users cannot choose with whom they share.
func NewQueues() *Queues { return &Queues{seed: maphash.MakeSeed()} }

// Of returns the Queue of a caller, or nil if the caller is not rate-limited.
func (q *Queues) Of(caller counter.Caller) *Queue {
	if !caller.UnderLimit() {
		return nil
	}
	return &q.users[maphash.String(q.seed, caller.User)%uint64(len(q.users))]
}
