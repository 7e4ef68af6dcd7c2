package cluster_test

import (
	"math/rand/v2"

	"tally/internal/testkit/clustertest"
)

// randomFault makes a random fault, mostly on the leader.
func randomFault(c *clustertest.Cluster, random *rand.Rand) {
	node := c.Nodes()[random.IntN(len(c.Nodes()))]
	leader := c.Leader()
	if leader == nil {
		leader = node
	}
	faults := []func(){
		node.Crash,
		leader.Crash,
		node.Restart,
		leader.Restart,
		func() { powerOff(c) },
		func() { _ = leader.Close() },
		func() { c.Isolate(node) },
		func() { c.Isolate(leader) },
		func() { c.Cut(leader, c.Others(leader)[0]) },
		func() { c.Cut(c.Others(leader)[0], leader) },
		func() { c.Reset(leader, c.Others(leader)[0]) },
		func() { node.TransferLeadership("") },
	}
	faults[random.IntN(len(faults))]()
}

// repair ends the fault.
func repair(c *clustertest.Cluster) {
	c.Heal()
	for _, n := range c.Nodes() {
		if !n.Running() {
			n.Start()
		}
	}
}
