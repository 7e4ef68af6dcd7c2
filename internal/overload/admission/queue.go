package admission

import "time"

// newestAfterLoss is how many waiters are served newest first after a caller has disconnected, or a
// request has begun too late. The work of the other old waiters would probably be wasted, too.
const newestAfterLoss = 64

// A queue has the waiters for one sort of work. Controller.mu guards it.
type queue struct {
	share        float64
	needsPlaces  bool
	mayBurst     bool // see burstTime
	alwaysNewest bool
	metrics      queueMetrics

	due       float64 // in cycles; see advance
	held      int     // places
	proposals int     // of the requests that hold them
	waiters   waiterList
	newest    int // how many more waiters are taken from the end
}

// advance charges the queue for work, as in start-time fair queueing. It takes and returns the progress
// of all queues. A queue that was idle has saved up nothing, but its first waiter is next.
func (q *queue) advance(progress float64, cost int) float64 {
	progress = max(progress, q.due)
	q.due = progress + float64(cost)/q.share
	return progress
}

func (q *queue) isEmpty() bool { return q.waiters.oldest == nil }

func (q *queue) longestWait(now time.Time) time.Duration {
	if q.isEmpty() {
		return 0
	}
	return now.Sub(q.waiters.oldest.arrived)
}

func (q *queue) push(w *waiter) {
	q.waiters.push(w)
	q.metrics.waiting.Inc()
}

// pop removes and returns the next waiter.
func (q *queue) pop() *waiter {
	w := q.waiters.oldest
	if q.alwaysNewest || q.newest > 0 {
		w = q.waiters.newest
	}
	q.newest = max(0, q.newest-1)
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
	q.waiters.remove(w)
	q.metrics.waiting.Dec()
}
