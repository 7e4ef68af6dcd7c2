package admission

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"
)

const (
	// roundTime is how long work begins before the controller looks after Raft. It is a time and not an
	// amount, because a garbage collection makes all work many times slower at once.
	roundTime = 10 * time.Millisecond
	// roundCostMin saves a node with few clients most of its polls.
	roundCostMin = 8
	// lateAfter is the delay that shows a crowd: of a poll, or of work in a queue. A heartbeat has
	// several such delays on its way.
	lateAfter = 40 * time.Millisecond
	// crowdConnections is the smallest crowd. With fewer connections, a late poll has another cause, such
	// as a backup or the program that embeds the node. Holding back clients would not end that.
	crowdConnections = 1024
	// crowdedAfterLatePoll covers the time in which a crowd waits in the kernel, and not yet in queues.
	crowdedAfterLatePoll = 500 * time.Millisecond

	// In a crowd, a round has at most roundCostPerProc for each of GOMAXPROCS, because work can block at
	// once, and use the CPU later.
	roundCostPerProc = 128
	// In a crowd, wakingPerProc waiters are woken for each of GOMAXPROCS. The next ones are woken when
	// half of these have got a CPU.
	wakingPerProc = 4
)

// A round is a period in which work begins. It closes with a poll. Controller.mu guards it.
type round struct {
	began   time.Time
	crowded bool      // see isCrowdedLocked
	cost    int       // of the work that has begun
	polled  time.Time // zero until the goroutine of Controller.closeRound exists
	stopped bool      // no more work may begin
}

func (r *round) isClosing() bool { return !r.polled.IsZero() }

// enter waits in a queue until the work may begin, is too late, or ctx ends.
func (c *Controller) enter(ctx context.Context, q *queue, cost int) (waited time.Duration, admitted bool) {
	return c.enterAt(ctx, time.Now(), q, demand{cost: cost})
}

// enterAt is like enter for a caller that has just read the clock.
func (c *Controller) enterAt(ctx context.Context, now time.Time, q *queue, d demand) (waited time.Duration, admitted bool) {
	if c.tryEnter(now, q, d) {
		return 0, true
	}
	w := c.spareWaiters.Get().(*waiter)
	defer c.spareWaiters.Put(w)
	return c.enterAs(ctx, now, w, q, d)
}

// tryEnter begins the work if it need not wait.
func (c *Controller) tryEnter(now time.Time, q *queue, d demand) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tryEnterLocked(now, q, d)
}

func (c *Controller) tryEnterLocked(now time.Time, q *queue, d demand) bool {
	othersFirst := !q.isEmpty() || c.round.crowded && c.waking > 0
	if othersFirst || c.round.stopped || !c.hasRoomLocked(q) {
		return false
	}
	if q.needsPlaces && !c.round.crowded {
		c.places.beganAtOnce(now)
	}
	c.chargeLocked(q, d, now)
	return true
}

// enterAs is like enterAt for a caller that has its own waiter.
func (c *Controller) enterAs(ctx context.Context, now time.Time, w *waiter, q *queue, d demand) (waited time.Duration, admitted bool) {
	c.mu.Lock()
	if c.tryEnterLocked(now, q, d) {
		c.mu.Unlock()
		return 0, true
	}
	w.demand, w.arrived = d, now
	w.deadline, _ = ctx.Deadline()
	q.push(w)
	c.mu.Unlock()

	w.wait(ctx)
	now = time.Now()
	c.mu.Lock()
	if w.queued {
		q.withdraw(w, errors.Is(ctx.Err(), context.Canceled))
	} else {
		c.waking--
		c.serveLocked(now)
	}
	c.mu.Unlock()
	waited, admitted = now.Sub(w.arrived), w.admitted
	w.reset()
	q.metrics.waited.Observe(waited.Seconds())
	return waited, admitted
}

func (c *Controller) hasRoomLocked(q *queue) bool { return !q.needsPlaces || c.places.hasRoom(q) }

// chargeLocked records that work begins, and closes the round if it is full.
//
// Stopping all work costs about a tenth of the rate. So without a crowd, work continues during the
// poll, unless that is late.
func (c *Controller) chargeLocked(q *queue, d demand, now time.Time) {
	if q.needsPlaces {
		c.places.take(q, d)
	}
	r := &c.round
	r.cost += d.cost
	if r.isClosing() {
		r.stopped = now.Sub(r.polled) >= lateAfter
		return
	}
	isOver := r.cost >= roundCostMin && now.Sub(r.began) >= roundTime
	if isOver || r.crowded && r.cost >= roundCostPerProc*c.procs {
		r.polled, r.stopped = now, r.crowded
		go c.closeRound()
	}
}

// closeRound starts the next round when Raft has had the CPU.
func (c *Controller) closeRound() {
	c.config.Scheduler.Poll()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.round.stopped && c.hasManyConnections() {
		c.mu.Unlock()
		c.config.Scheduler.Settle()
		c.mu.Lock()
	}
	now := time.Now()
	took := now.Sub(c.round.polled)
	c.loads.recordPoll(took, now)
	if took >= lateAfter {
		c.lastLatePoll = now
	}
	c.round = round{began: now, crowded: c.isCrowdedLocked(now)}
	c.serveLocked(now)
	c.roundBegan.Broadcast()
}

func (c *Controller) hasManyConnections() bool {
	return c.config.Connections == nil || c.config.Connections() >= crowdConnections
}

// isCrowdedLocked reports whether many connections bring more work than the node can begin.
func (c *Controller) isCrowdedLocked(now time.Time) bool {
	if !c.hasManyConnections() {
		return false
	}
	hasBacklog := func(q *queue) bool { return q.longestWait(now) >= lateAfter }
	return now.Sub(c.lastLatePoll) < crowdedAfterLatePoll || slices.ContainsFunc(c.all, hasBacklog)
}

// serveLocked admits or refuses waiters. In a crowd it takes only a few, and each of them calls it again
// when it has got a CPU. So waiters never fill Go's run queues.
func (c *Controller) serveLocked(now time.Time) {
	wakingMax := math.MaxInt
	if c.round.crowded {
		wakingMax = wakingPerProc * c.procs
	}
	if c.waking > wakingMax/2 {
		return
	}
	for c.waking < wakingMax && !c.round.stopped {
		q := c.nextLocked()
		if q == nil {
			return
		}
		w := q.pop()
		w.admitted = !q.needsPlaces || w.hasTimeFor(c.places.needed(), now)
		if w.admitted {
			c.progress = q.advance(c.progress, w.demand.cost)
			c.chargeLocked(q, w.demand, now)
		}
		c.waking++
		w.decided <- struct{}{}
	}
}
