package cluster_test

import (
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/server"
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

// Only the first leader has the entry that promotes n4. The second leader dies before another voter
// has stored an entry of its term. If n4 had such an entry, it would refuse to vote for the first
// leader, which refuses the remaining voter.
func TestLeadersDieDuringAPromotion(t *testing.T) { leadersDieDuringAPromotion(t, 1) }

// The second leader is elected twice. In its second term, n4 must not get the entry of its first.
func TestLeaderIsElectedTwiceDuringAPromotion(t *testing.T) { leadersDieDuringAPromotion(t, 2) }

func leadersDieDuringAPromotion(t *testing.T, terms int) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		first := c.WaitLeader()
		second, voter := c.Others(first)[0], c.Others(first)[1]
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) { config.Join, config.NonVoter = []string{first.ID + ":9101"}, true })
		n4.Start()
		c.WaitFor("n4 to join", func() bool { return isMember(n4, "n4") })
		mustIncrease(t, first, 1)
		c.WaitAgree()

		voter.Crash()
		c.Isolate(first)
		if first.Process().Cluster().Raft().AddVoter("n4", "n4:9101", 0, 0).Error() == nil {
			t.Fatal("the promotion was committed")
		}
		first.Crash()
		voter.Configure(func(config *server.Config) { // lets second win
			config.HeartbeatTimeout, config.ElectionTimeout = 10*time.Second, 10*time.Second
		})
		// A new leader begins to replicate while it still writes the first entry of its term.
		second.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: 10 * time.Millisecond})
		for range terms {
			voter.Disk().Inject(storage.OpStoreLogs, hangs)
			voter.Start()
			_ = voter.WaitFailure()
		}
		second.Crash()

		c.Heal()
		voter.Disk().Heal()
		voter.Start()
		first.Start()
		mustIncrease(t, c.WaitLeader(), 1)
		c.WaitAgree()
	})
}
