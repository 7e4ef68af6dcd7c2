package admission

import (
	"slices"
	"time"
)

// A share is how much work a queue may begin in one cycle through all queues that have waiters.
const (
	requestsShare = 32
	watchesShare  = 32
	acceptsShare  = 32
	// Reads are much faster than requests, so a crowd's backlog soon moves to where the caller is known.
	// Until then, a gift or probe from the crowd's address waits in it.
	readsShare = 96
	// This is less than requestsShare, so a backlog stays unparsed until it is deferralTime old.
	deferredShare = 24
	// Work that is nearly done comes first.
	repliesShare = 256

	// A handshake costs about as much as five requests, so handshakes get a third of a busy node. With
	// less, the viewers of a failed node time out and connect again and again.
	handshakesShare = 4
	// If the connected viewers are close to their timeout, a stranger's connection only adds to the crowd.
	yieldingHandshakesShare = 0.5
	handshakesYieldAfter    = 4 * time.Second

	// A refusal costs nearly as much as a success. With an equal share, a crowd that returns at once
	// would leave no time for successes.
	refusalsShare = 2
	// A caller that gets no answer cannot know the outcome, and reconnects, which costs even more.
	overdueRefusalsShare = 16
	refusalOverdueAfter  = 2 * time.Second
)

// nextLocked returns the queue whose turn it is, or nil if none has work that could begin.
//
// A queue keeps the turn for its whole share of a cycle, because work of one sort runs faster while its
// code is in the CPU's caches.
func (c *Controller) nextLocked() (next *queue) {
	isReady := func(q *queue) bool { return q != nil && !q.isEmpty() && c.hasRoomLocked(q) }
	for _, q := range c.all {
		if (next == nil || q.due < next.due) && isReady(q) {
			next = q
		}
	}
	if next != nil && isReady(c.lastServed) && c.lastServed.cycle() == next.cycle() {
		return c.lastServed
	}
	return next
}

// shareLocked returns the current share of a queue.
func (c *Controller) shareLocked(q *queue, now time.Time) float64 {
	switch {
	case slices.Contains(c.refusals[:], q) && q.longestWait(now) >= refusalOverdueAfter:
		return overdueRefusalsShare
	case q == c.deferred && (q.longestWait(now) >= deferralTime || c.stopping.Load()):
		return readsShare
	case q == c.strangers.handshake && c.deferred.longestWait(now)+c.crowdBacklogLocked(now) >= handshakesYieldAfter:
		return yieldingHandshakesShare
	}
	return q.share
}

// crowdBacklogLocked returns how long the oldest parsed request of a user or visitor has waited.
func (c *Controller) crowdBacklogLocked(now time.Time) (backlog time.Duration) {
	for _, class := range []Class{Users, Visitors} {
		backlog = max(backlog, c.changes[class].longestWait(now), c.reads[class].longestWait(now))
	}
	return backlog
}
