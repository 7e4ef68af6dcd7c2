package cluster

import "time"

// logTimeAhead returns how far log time is ahead of the voters' clocks, if this node leads and the
// difference is worth reporting. A follower may know only its own clock, which can be the wrong one.
func (n *Node) logTimeAhead() time.Duration {
	if !n.raft.Ready() {
		return 0
	}
	return n.clock.Ahead(n.machine.TimeMs())
}
