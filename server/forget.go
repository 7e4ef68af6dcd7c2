package server

import (
	"cmp"
	"context"
	"time"
)

const (
	// forgetInterval is how often a node removes old events and callers from its memory.
	forgetInterval = time.Second
	// ageDelayMax is how long consumers have to catch up after a start or an outage. A shorter retention
	// replaces it.
	ageDelayMax = time.Hour
)

// eventRetention returns how long events stay in memory: as long as the history keeps them, or for its
// default period if it is off.
func (n *Node) eventRetention() time.Duration { return cmp.Or(n.config.History, historyDefault) }

func (n *Node) expireEvents() { n.hub.Expire(n.cluster.AgeTime().Add(-n.eventRetention())) }

// forget removes old events and callers from memory until ctx ends. Newer ones would replace them only
// on a busy node, and they may contain names that have since been deleted.
func (n *Node) forget(ctx context.Context) {
	for checks := time.Tick(forgetInterval); ; {
		select {
		case <-checks:
			n.expireEvents()
			n.traffic.Expire()
		case <-ctx.Done():
			return
		}
	}
}
