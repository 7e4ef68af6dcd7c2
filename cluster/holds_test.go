package cluster_test

import (
	"testing"
	"time"

	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
)

// heartbeat holds one viewer of the group "room" for 45 seconds.
func heartbeat(t *testing.T, n *clustertest.Node, browser string) {
	t.Helper()
	viewer := counter.Operation{Kind: counter.Increase, Group: "room", Counters: []counter.Counter{{Key: "viewers", Value: 1}},
		Hold: browser, Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 45_000}}
	if _, err := n.Process().Cluster().Propose(t.Context(), &counter.Mutation{Operations: []counter.Operation{viewer}}); err != nil {
		t.Fatal(err)
	}
}

func wantViewers(t *testing.T, c *clustertest.Cluster, want int64) {
	t.Helper()
	c.WaitAgree()
	for _, n := range c.Running() {
		if got := n.ReadStale("room").Counters["viewers"]; got != want {
			t.Errorf("%s sees %d viewers, want %d", n.ID, got, want)
		}
	}
}

// Two browsers send heartbeats, and one of them crashes. Meanwhile the leader changes, and nodes
// restart and take snapshots.
func TestViewersAreThoseWhoAreThere(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitLeader()
		for round := range need.ByTier(1, 6) {
			n := c.Nodes()[round%3]
			n.Crash()
			at := c.WaitLeader()
			heartbeat(t, at, "one")
			if round < 3 {
				heartbeat(t, at, "other")
			}
			for range 15 {
				mustIncrease(t, at, 1) // so that snapshots become due
			}
			n.Start()
			c.WaitLeader()
			want := int64(2)
			if round > 3 {
				want = 1
			}
			wantViewers(t, c, want)
			time.Sleep(30 * time.Second)
		}
		time.Sleep(20 * time.Second)
		wantViewers(t, c, 0)
	})
}
