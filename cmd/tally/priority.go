package main

import (
	"fmt"

	"tally/counter"
)

// describeHandover returns a line that says why the leader will hand over, or "".
func describeHandover(cluster counter.Cluster) string {
	var leader, preferred counter.Member
	for _, m := range cluster.Members {
		if cluster.Leader != nil && m.ID == cluster.Leader.ID {
			leader = m
		}
		if m.Voter && m.LeaderPriority > preferred.LeaderPriority {
			preferred = m
		}
	}
	if !leader.Reachable || preferred.LeaderPriority <= leader.LeaderPriority {
		return ""
	}
	const format = "this will not last: %s has a higher --leader-priority than %s, and leadership moves to the healthy voter with the highest priority\n"
	return fmt.Sprintf(format, preferred.ID, leader.ID)
}
