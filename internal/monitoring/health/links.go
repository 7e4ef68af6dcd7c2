package health

import (
	"fmt"
	"slices"

	"tally/counter"
)

const linkBroken = "link_broken"

// links reports each broken link between two voters once. It returns the IDs at their ends.
func (j *judge) links() (ends []string) {
	reported := map[[2]string]bool{}
	for id, report := range j.reports {
		other := report.Symptoms.BrokenLink
		pair := [2]string{min(id, other), max(id, other)}
		if other == "" || reported[pair] {
			continue
		}
		reported[pair] = true
		ends = append(ends, id, other)
		members := slices.DeleteFunc(slices.Clone(j.Cluster.Members), func(m counter.Member) bool { return m.ID != id && m.ID != other })
		j.warning(linkBroken, fmt.Sprintf("the network link between %s and %s is broken, although both nodes are running", pair[0], pair[1]), checkNetwork(members))
	}
	return ends
}

// missesOnlyTheLeader reports whether a broken link or a hung disk hides the leader from the node
// that has answered.
func (j *judge) missesOnlyTheLeader() bool {
	another := func(role counter.Role) bool {
		return slices.ContainsFunc(j.Cluster.Members, func(m counter.Member) bool { return m.ID != j.Cluster.Node && m.Voter && m.Role == role })
	}
	symptoms := j.Reports[j.Cluster.Node].Symptoms
	if symptoms.DiskStallSeconds > 0 {
		return another(counter.RoleLeader)
	}
	return symptoms.BrokenLink != "" && another(counter.RoleFollower) // without a leader, it would be a candidate
}
