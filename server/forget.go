package server

import (
	"cmp"
	"context"
	"time"
)

// forgetInterval is how often a node removes old events and callers from its memory.
const forgetInterval = time.Second

// expireEvents removes the events from memory that are too old at the time now. They are kept for as
// long as the history keeps them, or for its default period if it is off.
func (n *Node) expireEvents(now time.Time) {
	n.hub.Expire(now.Add(-cmp.Or(n.config.History, historyDefault)))
}

// forget removes old events and callers from memory until ctx ends. Newer ones would replace them only
// on a busy node, and they may contain names that have since been deleted.
func (n *Node) forget(ctx context.Context) {
	for checks := time.Tick(forgetInterval); ; {
		select {
		case <-checks:
			n.expireEvents(n.cluster.Now())
			n.traffic.Expire()
		case <-ctx.Done():
			return
		}
	}
}
