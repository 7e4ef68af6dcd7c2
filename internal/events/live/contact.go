package live

import (
	"context"
	"time"

	"tally/counter"
)

const (
	// contactInterval is how often a node with viewers checks that its state is current.
	contactInterval = time.Second
	// contactTimeout is how long it may fail at that. With the default timeouts, an election takes less.
	contactTimeout = 5 * time.Second
)

// watchContact ends the viewers of a node that is cut off from its cluster, or far behind. Their
// values would stand still, although another node may have newer ones.
func (e *Engine) watchContact() {
	ticker := time.NewTicker(contactInterval)
	defer ticker.Stop()
	for current := time.Now(); ; {
		select {
		case <-ticker.C:
		case <-e.ctx.Done():
			return
		}
		if !e.hasViewers() || e.isCurrent(current.Add(contactTimeout)) {
			current = time.Now()
		} else if time.Since(current) >= contactTimeout {
			current = time.Now()
			e.LoseContact()
		}
	}
}

// LoseContact ends the viewers that do not accept stale values.
func (e *Engine) LoseContact() {
	e.losses.Add(1)
	e.WakeAll()
}

// isCurrent reports whether a linearizable read succeeds.
func (e *Engine) isCurrent(deadline time.Time) bool {
	e.mu.Lock()
	backend := e.backend
	e.mu.Unlock()
	// After a pause of this process, the deadline can have passed already.
	ctx, cancel := context.WithTimeout(e.ctx, max(time.Until(deadline), contactInterval))
	defer cancel()
	_, err := backend.Query(ctx, counter.Caller{}, nil, false)
	return err == nil
}
