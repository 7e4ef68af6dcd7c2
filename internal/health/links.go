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
		j.warning(linkBroken, fmt.Sprintf("the link between %s and %s is broken, although both run", pair[0], pair[1]), checkNetwork(members))
	}
	return ends
}

// missesOnlyTheLeader reports whether a broken link hides the leader from the node that has answered.
func (j *judge) missesOnlyTheLeader() bool {
	if j.Reports[j.Cluster.Node].Symptoms.BrokenLink == "" {
		return false
	}
	return slices.ContainsFunc(j.Cluster.Members, func(m counter.Member) bool {
		return m.ID != j.Cluster.Node && m.Voter && m.Role == counter.RoleFollower // without a leader, it would be a candidate
	})
}
