package admission

import (
	"container/list"
	"time"
)

// newestAfterLoss is how many waiters are served newest first after a caller has disconnected, or a
// request has begun too late. The work of the other old waiters would probably be wasted, too.
const newestAfterLoss = 64

// A queue has the waiters for one sort of work. Controller.mu guards it.
type queue struct {
	perRound     int
	needsPlaces  bool
	alwaysNewest bool
	metrics      queueMetrics

	allowance int       // what is left of perRound in this round
	held      int       // places
	waiters   list.List // of *waiter, oldest first
	newest    int       // how many more waiters are taken from the end
}

// A waiter is work that has not begun.
type waiter struct {
	cost              int
	arrived, deadline time.Time     // deadline is zero if there is none
	element           *list.Element // nil once it has left the queue

	decided  chan struct{} // closed when admitted is set
	admitted bool
}

// hasTimeFor reports whether work that needs so long could still finish. That is only an estimate, so a
// waiter with half of its time left always gets its chance.
func (w *waiter) hasTimeFor(needed time.Duration, now time.Time) bool {
	if w.deadline.IsZero() {
		return true
	}
	timeout, left := w.deadline.Sub(w.arrived), w.deadline.Sub(now)
	return left > min(needed, timeout/2)
}

func (q *queue) isEmpty() bool { return q.waiters.Len() == 0 }

func (q *queue) push(w *waiter) {
	w.element = q.waiters.PushBack(w)
	q.metrics.waiting.Inc()
}

// pop removes and returns the next waiter.
func (q *queue) pop() *waiter {
	next := q.waiters.Front()
	if q.alwaysNewest || q.newest > 0 {
		next = q.waiters.Back()
	}
	q.newest = max(0, q.newest-1)
	w := next.Value.(*waiter)
	q.remove(w)
	return w
}

// withdraw removes a waiter that has given up, unless pop has returned it meanwhile.
func (q *queue) withdraw(w *waiter, disconnected bool) {
	if w.element == nil {
		return
	}
	q.remove(w)
	if disconnected {
		q.newest = newestAfterLoss
	}
}

func (q *queue) remove(w *waiter) {
	q.waiters.Remove(w.element)
	w.element = nil
	q.metrics.waiting.Dec()
}
