package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
)

func lastEntry(n *clustertest.Node) uint64 {
	_, last, _ := n.Disk().Extent()
	return last
}

// holdWrite makes the leader's log hang, and sends a change. It returns the index of the change.
func holdWrite(c *clustertest.Cluster, leader *clustertest.Node) (index uint64, reply chan clustertest.Reply) {
	index, writes := lastEntry(leader)+1, leader.Disk().Calls(storage.OpStoreLogs)
	leader.Disk().Inject(storage.OpStoreLogs, hangs)
	reply = make(chan clustertest.Reply, 1)
	go func() { reply <- leader.Increase(group, key, 1) }()
	c.WaitFor("the write", func() bool { return leader.Disk().Calls(storage.OpStoreLogs) > writes })
	return index, reply
}

func TestChangeWaitsForOneSync(t *testing.T) {
	const sync = 50 * time.Millisecond
	for _, nodes := range []int{1, 2, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Nodes: nodes}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				c.WaitAgree()
				for _, n := range c.Nodes() {
					slowLog(n, sync)
				}
				start := time.Now()
				mustIncrease(t, leader, 1)
				if took := time.Since(start); took < sync || took > sync+sync/5 {
					t.Errorf("took %v, and a sync takes %v", took, sync)
				}
			})
		})
	}
}

// A leader that loses power between sending and syncing has shown the change to nobody. It is
// admitted again, although it lacks an entry that it has sent.
func TestLeaderLosesAnEntryThatItSent(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, *clustertest.Cluster, *clustertest.Node){
		"three voters": func(*testing.T, *clustertest.Cluster, *clustertest.Node) {},
		"two voters":   func(t *testing.T, c *clustertest.Cluster, leader *clustertest.Node) { shrink(t, c, leader, 2) },
		"one voter":    func(t *testing.T, c *clustertest.Cluster, leader *clustertest.Node) { shrink(t, c, leader, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				prepare(t, c, leader)
				mustIncrease(t, leader, 1)
				c.WaitAgree()
				index, reply := holdWrite(c, leader)
				time.Sleep(10 * time.Second) // the members exchange and save their progress
				for _, n := range c.Running() {
					if stored := lastEntry(n) >= index; stored != (n != leader) {
						t.Errorf("%s leads, and %s has stored the entry: %t", leader.ID, n.ID, stored)
					}
					// Two followers are a majority, so they have elected a leader and committed the entry.
					if applied := n.Machine().AppliedIndex() >= index; applied != (n != leader && len(c.Running()) == 3) {
						t.Errorf("%s has applied the entry: %t", n.ID, applied)
					}
				}
				if r := <-reply; r.OK() {
					t.Errorf("the change was acknowledged: %v", r)
				}
				want := int64(min(len(c.Running()), 2)) // a follower with the entry wins the election
				leader.Crash()
				leader.Disk().Heal()
				leader.Start()
				c.WaitAgree()
				if got := leader.Read(group).Counters[key]; got != want {
					t.Errorf("the counter is %d, want %d", got, want)
				}
			})
		})
	}
}

// shrink removes followers until the cluster has the given size.
func shrink(t *testing.T, c *clustertest.Cluster, leader *clustertest.Node, size int) {
	for _, n := range c.Others(leader)[size-1:] {
		if reply := leader.RemoveMember(n.ID); !reply.OK() {
			t.Fatal(reply)
		}
		n.Crash()
	}
}

// The next leader has the entry that the deposed one is still writing. It must not count that copy.
func TestDeposedLeaderSyncsBeforeItFollows(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		old := c.WaitLeader()
		c.WaitAgree()
		index, reply := holdWrite(c, old)
		c.WaitFor("the followers' copies", func() bool { return lastEntry(c.Others(old)[0]) == index && lastEntry(c.Others(old)[1]) == index })
		c.Isolate(old)
		c.WaitLeader(c.Others(old)...)
		terms := old.Disk().Calls(storage.OpSetUint64)
		c.Heal()
		time.Sleep(5 * time.Second)
		if old.Disk().Calls(storage.OpSetUint64) > terms || old.Machine().AppliedIndex() >= index {
			t.Error("it has entered the next term with an entry that is not synced")
		}
		<-reply
		old.Disk().Heal()
		c.WaitAgree()
	})
}
