package cluster_test

import (
	"testing"
	"time"

	"tally/counter"
	"tally/internal/testkit/clustertest"
)

func increaseOf(group string) *counter.Mutation {
	return &counter.Mutation{Operations: []counter.Operation{{Kind: counter.Increase, Group: group, Counters: []counter.Counter{{Key: key, Value: 1}}}}}
}

func TestBacklogDoesNotDelayOtherChanges(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		for _, n := range c.Others(leader) {
			c.Delay(leader, n, 20*time.Millisecond) // for each command that undoes some
		}
		contributeUntil(t, leader, time.Now().Add(10*time.Second))
		results, errs := leader.Process().Cluster().ProposeAll(t.Context(), []*counter.Mutation{increaseOf(group), increaseOf("other")})
		if errs[0] == nil || errs[0].Code != counter.Overloaded || errs[1] != nil || results[1].Revision == 0 {
			t.Errorf("got %+v, %v", results, errs)
		}
	})
}

func TestEachOfManyChangesNeedsItsLevel(t *testing.T) {
	clustertest.Run(t, stopped, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 2, 1, 2)
		bounded := increaseOf("g")
		bounded.Operations[0].Bounds = counter.Bounds{}.WithMax(9)
		for i, n := range c.Nodes() {
			results, errs := n.Process().Cluster().ProposeAll(t.Context(), []*counter.Mutation{bounded, increaseOf("g")})
			if errs[0] == nil || errs[0].Code != counter.UpgradeNeeded || errs[1] != nil || results[1].Outcomes[0].Counters[0].Value != int64(i+1) {
				t.Errorf("%s: got %+v, %v", n.ID, results, errs)
			}
		}
	})
}
