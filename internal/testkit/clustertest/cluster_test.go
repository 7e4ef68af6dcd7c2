package clustertest_test

import (
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

func TestChangesThroughEveryNode(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		for i, n := range c.Nodes() {
			if reply := n.Increase("live:1", "likes", 1); !reply.OK() || reply.Counters["likes"] != int64(i+1) {
				t.Fatalf("increase on %s: %v", n.ID, reply)
			}
		}
		for _, n := range c.Nodes() {
			if reply := n.Read("live:1"); reply.Counters["likes"] != 3 {
				t.Errorf("%s reads %v, want 3", n.ID, reply)
			}
		}
		c.WaitAgree()
	})
}

func TestLeaderCrash(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		old := c.WaitLeader()
		mustIncrease(t, old, "likes", 1)
		old.Crash()
		crashed := time.Now()
		c.WaitLeader() // a change sent before the others notice would have an unknown outcome
		for _, n := range c.Running() {
			mustIncrease(t, n, "likes", 1)
		}
		if gap := time.Since(crashed); gap > 3*time.Second {
			t.Errorf("no writes for %v after the leader's crash", gap)
		}
		old.Start()
		c.WaitFor("the old leader to catch up", func() bool { ok, _ := old.Ready("caught_up"); return ok })
		if reply := old.Read("live:1"); reply.Counters["likes"] != 3 {
			t.Errorf("the old leader reads %v, want 3", reply)
		}
		c.WaitAgree()
	})
}

func TestPowerLossOfAllNodes(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		mustIncrease(t, c.Node("n2"), "likes", 7)
		powerLoss(c)
		c.WaitLeader()
		for _, n := range c.Nodes() {
			if reply := n.Read("live:1"); reply.Counters["likes"] != 7 {
				t.Errorf("%s reads %v, want 7", n.ID, reply)
			}
		}
		c.WaitAgree()
	})
}

// TestPowerLossWithoutSyncs repeats the test above with disks that report a sync without doing
// it. The change is lost, so the test above would notice a node that answers too early.
func TestPowerLossWithoutSyncs(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		for _, n := range c.Nodes() {
			n.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Unsynced: true})
			// Otherwise a node may save its progress, notice the loss, and refuse to start.
			n.Disk().Inject(storage.OpSet, memdisk.Fault{Unsynced: true})
		}
		mustIncrease(t, c.Node("n2"), "likes", 7)
		powerLoss(c)
		if reply := c.WaitLeader().Read("live:1"); !reply.OK() || reply.Counters["likes"] != 0 {
			t.Errorf("%v, want nothing: nothing was synced", reply)
		}
	})
}

// In a simulation, one fault may stop a node that another is starting.
func TestCloseDuringStart(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1, Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Node("n1")
		n.Configure(func(config *server.Config) {
			open := config.OpenStorage
			config.OpenStorage = func(settings storage.Config) (*storage.Store, error) {
				if err := n.Close(); err != nil {
					t.Error(err)
				}
				return open(settings)
			}
		})
		n.Start()
		c.WaitLeader()
	})
}

// powerLoss crashes all nodes at once and starts them again.
func powerLoss(c *clustertest.Cluster) {
	for _, n := range c.Nodes() {
		n.Crash()
	}
	for _, n := range c.Nodes() {
		n.Disk().Heal()
		n.Start()
	}
}

func mustIncrease(t *testing.T, n *clustertest.Node, key string, by int64) {
	t.Helper()
	if reply := n.Increase("live:1", key, by); !reply.OK() {
		t.Fatalf("increase on %s: %v", n.ID, reply)
	}
}
