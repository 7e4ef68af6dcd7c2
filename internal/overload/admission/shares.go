package admission

// A share is how much work a queue may begin in one cycle through all queues that have waiters.
const (
	requestsShare = 32
	acceptsShare  = 32
	// Reads are much faster than requests, so a crowd's backlog soon moves to where the caller is known.
	// Until then, a gift or probe from the crowd's address waits in it.
	readsShare = 96
	// Work that is nearly done comes first.
	repliesShare = 256

	// A handshake costs about as much as five requests, so handshakes get a third of a busy node. With
	// less, the viewers of a failed node time out and connect again and again.
	handshakesShare = 4

	// A refusal costs nearly as much as a success. With an equal share, a crowd that returns at once
	// would leave little time for successes. With much less, callers would give up before they are refused.
	refusalsShare = 8
)

// nextLocked returns the queue whose turn it is, or nil if none has work that could begin.
func (c *Controller) nextLocked() (next *queue) {
	for _, q := range c.all {
		isReady := !q.isEmpty() && c.hasRoomLocked(q)
		if isReady && (next == nil || q.due < next.due) {
			next = q
		}
	}
	return next
}
