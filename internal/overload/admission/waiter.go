package admission

import (
	"context"
	"time"
)

// A waiter is work that has not begun.
//
// Waiting must not allocate, so waiters are reused. During a garbage collection, a goroutine that
// allocates first has to help. Hundreds that wake together would then delay Raft for longer than a lease.
type waiter struct {
	demand            demand
	arrived, deadline time.Time // deadline is zero if there is none

	queued       bool
	older, newer *waiter

	admitted bool
	decided  chan struct{} // receives a value when admitted is set
}

func newWaiter() *waiter { return &waiter{decided: make(chan struct{}, 1)} }

// reset prepares a waiter that is in no queue for other work.
func (w *waiter) reset() {
	select {
	case <-w.decided: // its context had ended at the same time
	default:
	}
	*w = waiter{decided: w.decided}
}

// wait returns when the waiter is admitted or refused, or when ctx ends.
func (w *waiter) wait(ctx context.Context) {
	if ctx.Done() == nil { // most work cannot be cancelled, and a select costs more
		<-w.decided
		return
	}
	select {
	case <-w.decided:
	case <-ctx.Done():
	}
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

// waiterList is a linked list. Unlike container/list, it allocates nothing.
type waiterList struct{ oldest, newest *waiter }

func (l *waiterList) push(w *waiter) {
	w.queued, w.older = true, l.newest
	if l.newest == nil {
		l.oldest = w
	} else {
		l.newest.newer = w
	}
	l.newest = w
}

func (l *waiterList) remove(w *waiter) {
	if w.older == nil {
		l.oldest = w.newer
	} else {
		w.older.newer = w.newer
	}
	if w.newer == nil {
		l.newest = w.older
	} else {
		w.newer.older = w.older
	}
	w.queued = false
}
