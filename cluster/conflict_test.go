package cluster_test

import (
	"testing"
	"time"

	"tally/internal/clustertest"
)

// A deposed leader returns with many uncommitted entries, and is needed for a majority.
func TestManyEntriesOfADeposedLeaderAreReplacedQuickly(t *testing.T) {
	const entries, latency = 500, 10 * time.Millisecond
	fillLog := func(c *clustertest.Cluster, leader *clustertest.Node) {
		raft := leader.Process().Cluster().Raft()
		last := raft.LastIndex() + entries
		for range entries {
			raft.Barrier(0) // unlike a change, it does not wait for earlier batches
		}
		c.WaitFor("the entries", func() bool { return raft.LastIndex() >= last })
	}
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		deposed := c.WaitLeader()
		c.Isolate(deposed)
		fillLog(c, deposed)
		deposed.Crash()
		second := c.WaitLeader()
		fillLog(c, second)
		mustIncrease(t, second, 1)
		second.Crash()

		c.Heal()
		c.Delay(c.Running()[0], deposed, latency)
		c.Delay(deposed, c.Running()[0], latency)
		deposed.Start()
		began := time.Now()
		mustIncrease(t, c.WaitLeader(), 1)
		if took := time.Since(began); took > entries*2*latency { // a round trip for each entry
			t.Errorf("the first change succeeded after %v", took)
		}
		c.WaitAgree()
	})
}
