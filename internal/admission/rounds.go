package admission

import (
	"context"
	"errors"
	"time"
)

// Raft can wait for a whole round, so rounds get less work after one has taken longer than slowRound.
const (
	slowRound   = 40 * time.Millisecond
	slowdownMax = 16
)

// enter waits in a queue until the work may begin, is too late, or ctx ends.
func (c *Controller) enter(ctx context.Context, q *queue, cost int) (waited time.Duration, admitted bool) {
	c.mu.Lock()
	if q.isEmpty() && c.isOpenLocked(q) {
		c.chargeLocked(q, cost)
		c.mu.Unlock()
		return 0, true
	}
	w := &waiter{cost: cost, arrived: time.Now(), decided: make(chan struct{})}
	w.deadline, _ = ctx.Deadline()
	q.push(w)
	c.mu.Unlock()

	select {
	case <-w.decided:
	case <-ctx.Done():
		c.mu.Lock()
		q.withdraw(w, errors.Is(ctx.Err(), context.Canceled))
		c.mu.Unlock()
	}
	waited = time.Since(w.arrived)
	q.metrics.waited.Observe(waited.Seconds())
	return waited, w.admitted
}

// isOpenLocked reports whether a queue may begin more work now. Its next work may cost more than is
// left, or large requests would never begin.
func (c *Controller) isOpenLocked(q *queue) bool {
	return q.allowance > 0 && (!q.needsPlaces || c.places.hasRoom(q))
}

// chargeLocked records that work begins.
func (c *Controller) chargeLocked(q *queue, cost int) {
	if q.needsPlaces {
		c.places.take(q, cost)
	}
	q.allowance -= cost
	if q.allowance <= 0 && !c.yielding {
		c.yielding = true
		go c.runRounds()
	}
}

// runRounds starts new rounds as long as a queue uses up its allowance.
func (c *Controller) runRounds() {
	for again := true; again; {
		began := time.Now()
		c.config.Yield()
		again = c.startRound(time.Since(began))
	}
}

// startRound renews the allowances, and reports whether one is used up again. last is how long the
// last round took.
func (c *Controller) startRound(last time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last > slowRound {
		c.slowdown = min(2*c.slowdown, slowdownMax)
	} else if last < slowRound/2 {
		c.slowdown = max(c.slowdown-1, 1)
	}
	for _, q := range c.all {
		q.allowance = max(1, q.perRound/c.slowdown)
	}
	c.serveLocked(c.all, time.Now())
	for _, q := range c.all {
		if q.allowance <= 0 {
			return true
		}
	}
	c.yielding = false
	c.yielded.Broadcast()
	return false
}

// serveLocked admits or refuses the waiters of these queues, until none may begin more work.
func (c *Controller) serveLocked(queues []*queue, now time.Time) {
	for q := c.nextLocked(queues); q != nil; q = c.nextLocked(queues) {
		w := q.pop()
		w.admitted = !q.needsPlaces || w.hasTimeFor(c.places.needed(), now)
		if w.admitted {
			c.chargeLocked(q, w.cost)
		}
		close(w.decided)
	}
}

// nextLocked returns the open queue with waiters that holds the fewest places, or nil.
func (c *Controller) nextLocked(queues []*queue) (next *queue) {
	for _, q := range queues {
		if !q.isEmpty() && c.isOpenLocked(q) && (next == nil || q.held < next.held) {
			next = q
		}
	}
	return next
}
