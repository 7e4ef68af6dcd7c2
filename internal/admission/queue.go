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
	share        float64
	needsPlaces  bool
	alwaysNewest bool
	metrics      queueMetrics

	due     float64   // the queue with the lowest is next; see advance
	held    int       // places
	waiters list.List // of *waiter, oldest first
	newest  int       // how many more waiters are taken from the end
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

func (w *waiter) isQueued() bool { return w.element != nil }

// advance charges the queue for work, as in start-time fair queueing. It takes and returns the progress
// of all queues. A queue that was idle has saved up nothing, but its first waiter is next.
func (q *queue) advance(progress float64, cost int) float64 {
	progress = max(progress, q.due)
	q.due = progress + float64(cost)/q.share
	return progress
}

func (q *queue) isEmpty() bool { return q.waiters.Len() == 0 }

func (q *queue) longestWait(now time.Time) time.Duration {
	if q.isEmpty() {
		return 0
	}
	return now.Sub(q.waiters.Front().Value.(*waiter).arrived)
}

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

// withdraw removes a waiter that has given up.
func (q *queue) withdraw(w *waiter, disconnected bool) {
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
