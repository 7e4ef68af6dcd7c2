package disks_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/server"
)

// There are two kinds of log stores: those that may have gaps, and those that must be emptied
// before entries can follow a snapshot.
func TestFollowerThatWasAwayLongGetsASnapshot(t *testing.T) {
	for _, monotonic := range []bool{false, true} {
		t.Run(fmt.Sprintf("monotonic %v", monotonic), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Configure: withSmallLog, MonotonicLogs: monotonic}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				away := c.Others(leader)[0]
				mustIncrease(t, away, 1)
				c.WaitAgree()
				c.Isolate(away)
				c.Reset(leader, away) // or the pipeline would deliver the entries after the partition
				c.WaitLeader(c.Others(away)...)
				for range 100 {
					mustIncrease(t, leader, 1)
					time.Sleep(5 * time.Millisecond)
				}
				before := away.Disk().Calls(storage.OpCloseSnapshot)
				if reply := away.ReadStale(group); reply.Counters[key] != 1 {
					t.Errorf("the one that is away has %v, want 1", reply)
				}
				c.Heal()
				// Reads during the installation wait, or see the whole snapshot.
				c.WaitFor("a read on the one that was away", func() bool {
					reply := away.Read(group)
					if reply.OK() && reply.Counters[key] != 101 {
						t.Fatalf("it reads %v, want 101", reply)
					}
					return reply.OK()
				})
				if away.Disk().Calls(storage.OpCloseSnapshot) == before {
					t.Error("it caught up without a snapshot: the test shows nothing")
				}
				mustIncrease(t, away, 1)
				c.WaitAgree()
			})
		})
	}
}

// A node needs so long for a snapshot that the leader's log no longer has the entries after it.
func TestSlowSnapshotDuringChanges(t *testing.T) {
	need.Slow(t)
	configure := func(config *server.Config) {
		withSmallLog(config)
		config.TrailingLogs = 1
	}
	clustertest.Run(t, clustertest.Options{Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away := c.Others(leader)[0]
		away.Crash()
		_, last, _ := away.Disk().Extent()
		c.WaitFor("a log that begins later", func() bool {
			mustIncrease(t, leader, 1)
			first, _, _ := leader.Disk().Extent()
			return first > last+1
		})
		away.Disk().Inject(storage.OpCloseSnapshot, memdisk.Fault{Delay: 3 * time.Second})
		away.Start()
		c.WaitFor("the node that was away to catch up", func() bool {
			mustIncrease(t, leader, 1)
			return away.Machine().AppliedIndex()+10 > leader.Machine().AppliedIndex()
		})
		c.WaitFor("a short log", func() bool {
			mustIncrease(t, leader, 1)
			first, last, _ := leader.Disk().Extent()
			return last-first < 100
		})
		away.Disk().Heal()
		time.Sleep(3 * time.Second) // the last slow snapshot
		c.WaitAgree()
	})
}

// isolateLeader cuts off the leader with entries that are never committed. It returns the
// leader and the last index of its log.
func isolateLeader(t *testing.T, c *clustertest.Cluster) (deposed *clustertest.Node, last uint64) {
	deposed = c.WaitLeader()
	mustIncrease(t, deposed, 1)
	c.WaitAgree()
	c.Isolate(deposed)
	var calls sync.WaitGroup
	for range 10 {
		calls.Go(func() {
			if reply := deposed.Increase("never committed", key, 1); reply.OK() {
				t.Errorf("acknowledged without a majority: %v", reply)
			}
		})
	}
	calls.Wait()
	c.WaitLeader(c.Others(deposed)...)
	_, last, _ = deposed.Disk().Extent()
	return deposed, last
}

// A deposed leader receives a snapshot that covers its log or only a part of it. It must
// adopt the snapshot, and not receive it repeatedly.
func TestDeposedLeaderFollowsASnapshot(t *testing.T) {
	configure := func(config *server.Config) {
		config.SnapshotInterval = 50 * time.Millisecond
		config.SnapshotThreshold = 1
		config.TrailingLogs = 1
	}
	for _, monotonic := range []bool{false, true} {
		for _, behind := range []int{-2, 0, 2} {
			t.Run(fmt.Sprintf("monotonic %v, snapshot ends %+d", monotonic, behind), func(t *testing.T) {
				clustertest.Run(t, clustertest.Options{Configure: configure, MonotonicLogs: monotonic}, func(t *testing.T, c *clustertest.Cluster) {
					deposed, last := isolateLeader(t, c)
					end := uint64(int(last) + behind)
					for _, n := range c.Others(deposed) {
						c.WaitFor("a snapshot that ends there", func() bool {
							_, last, snapshot := n.Disk().Extent()
							if last < end {
								mustIncrease(t, n, 1)
							}
							return snapshot == end
						})
						n.Disk().Inject(storage.OpCreateSnapshot, memdisk.Fault{Err: errNoSpace}) // so that it stays the newest
					}
					// Changes advance time, so the test ends even if the snapshots do not.
					deposed.Disk().Inject(storage.OpCloseSnapshot, memdisk.Fault{Delay: 100 * time.Millisecond})
					c.Heal()
					c.WaitAgree()
					mustIncrease(t, deposed, 1)
					c.WaitAgree()
				})
			})
		}
	}
}

// A leader sends its log to others. So it must not keep entries from before a snapshot that
// were never committed.
func TestEntriesThatWereNeverCommittedAreNotKept(t *testing.T) {
	configure := func(config *server.Config) {
		withSmallLog(config)
		config.TrailingLogs = 20
	}
	clustertest.Run(t, clustertest.Options{Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		deposed, last := isolateLeader(t, c)
		for _, n := range c.Others(deposed) {
			c.WaitFor("a log that begins later", func() bool {
				mustIncrease(t, n, 1)
				first, _, _ := n.Disk().Extent()
				return first > last+1
			})
		}
		c.Heal()
		c.WaitAgree()
		mustIncrease(t, deposed, 1)
		c.WaitAgree()
		if first, _, _ := deposed.Disk().Extent(); first <= last {
			t.Errorf("the log begins at %d, and entries up to %d were never committed", first, last)
		}
	})
}

func TestNodesStartFromTheirSnapshots(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		for range 100 {
			mustIncrease(t, c.Node("n1"), 1)
		}
		waitSnapshot(c, c.Nodes()...)
		id := c.Node("n1").Status().ClusterID
		for round := range int64(3) {
			for _, n := range c.Nodes() {
				n.Crash()
			}
			for _, n := range c.Nodes() {
				n.Start()
			}
			c.WaitLeader()
			mustIncrease(t, c.Node("n2"), 1)
			for _, n := range c.Nodes() {
				if reply := n.Read(group); reply.Counters[key] != 101+round {
					t.Errorf("%s reads %v, want %d", n.ID, reply, 101+round)
				}
			}
			c.WaitAgree()
		}
		if got := c.Node("n3").Status().ClusterID; got != id {
			t.Errorf("the cluster is %q, before %q", got, id)
		}
	})
}

// A snapshot that does not fit on the disk does not end the node: it keeps the log.
func TestSnapshotThatDoesNotFit(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		for _, n := range c.Nodes() {
			n.Disk().Inject(storage.OpWriteSnapshot, memdisk.Fault{Err: errNoSpace})
		}
		for range 50 {
			mustIncrease(t, c.Node("n1"), 1)
			time.Sleep(10 * time.Millisecond)
		}
		for _, n := range c.Nodes() {
			if n.Disk().Calls(storage.OpWriteSnapshot) == 0 {
				t.Errorf("%s tried no snapshot: the test shows nothing", n.ID)
			}
			n.Disk().Heal()
		}
		waitSnapshot(c, c.Nodes()...)
		c.WaitAgree()
	})
}

// A follower stores a batch, but the leader does not get the reply. Then the leader repeats the batch,
// or sends an older snapshot if it has deleted entries. The follower may have deleted entries, too.
func TestLostReplyOfAFollowerWithAShortLog(t *testing.T) {
	configure := func(config *server.Config) {
		withSmallLog(config)
		config.TrailingLogs = 1
	}
	for _, test := range []struct{ snapshot, followers bool }{{false, true}, {true, true}, {true, false}} {
		snapshot := test.snapshot
		t.Run(fmt.Sprintf("snapshot of the leader %v, of the follower %v", snapshot, test.followers), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				follower := c.Others(leader)[0]
				noSnapshots := func() { leader.Disk().Inject(storage.OpCreateSnapshot, memdisk.Fault{Err: errNoSpace}) }
				if snapshot { // the snapshot ends in the middle of the batch, and is complete only after the batch was sent
					leader.Disk().Inject(storage.OpCloseSnapshot, memdisk.Fault{Delay: time.Second})
				} else {
					noSnapshots()
				}
				if !test.followers {
					follower.Disk().Inject(storage.OpCreateSnapshot, memdisk.Fault{Err: errNoSpace})
				}
				c.WaitAgree()
				follower.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: 300 * time.Millisecond})
				before := follower.Disk().Calls(storage.OpStoreLogs)
				for range 15 { // the follower receives the first one alone, and then the others together
					mustIncrease(t, leader, 1)
				}
				if snapshot {
					c.WaitFor("a snapshot", func() bool { return leader.Disk().Calls(storage.OpCloseSnapshot) > 0 })
					noSnapshots()
				}
				for range 15 {
					mustIncrease(t, leader, 1)
				}
				c.WaitFor("the second batch", func() bool { return follower.Disk().Calls(storage.OpStoreLogs) == before+2 })
				c.Cut(follower, leader)
				_, last, _ := leader.Disk().Extent()
				c.WaitFor("all entries, and a log that begins at its end", func() bool {
					first, stored, _ := follower.Disk().Extent()
					return stored == last && (first == last || !test.followers)
				})
				c.WaitFor("the leader's snapshot", func() bool {
					first, _, _ := leader.Disk().Extent()
					return !snapshot || first > 1
				})
				c.Reset(leader, follower)
				c.Heal()
				mustIncrease(t, leader, 1)
				c.WaitAgree()
			})
		})
	}
}

// A node completes a snapshot of its own after it has installed a newer one. As the leader, it
// must still be able to send the entries that follow the newer one.
func TestOwnSnapshotEndsAfterAnInstalledOne(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		slow := c.Others(leader)[0]
		slow.Disk().Inject(storage.OpCloseSnapshot, memdisk.Fault{Delay: 10 * time.Second, Times: 1})
		c.WaitFor("a slow snapshot", func() bool {
			mustIncrease(t, leader, 1)
			return slow.Disk().Calls(storage.OpCloseSnapshot) > 0
		})
		c.Isolate(slow)
		c.Reset(leader, slow) // or the pipeline would deliver the entries after the partition
		increaseUntil(c, leader, 100)
		c.Heal()
		c.WaitAgree()
		mustIncrease(t, slow, 1)
		slow.Disk().Inject(storage.OpCreateSnapshot, memdisk.Fault{Err: errNoSpace}) // no further snapshots
		time.Sleep(10 * time.Second)
		if reply := leader.TransferLeadership(slow.ID); !reply.OK() {
			t.Fatal(reply)
		}

		slow.Disk().Inject(storage.OpOpenSnapshot, memdisk.Fault{Delay: 100 * time.Millisecond}) // so that time passes
		joining(c, "n4", slow.ID+":9101")
		c.WaitAgree()
	})
}

// Raft lists the snapshots when it bootstraps a cluster. The empty list does not mean that a
// snapshot was lost.
func TestNewClusterMissesNoSnapshot(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		time.Sleep(5 * time.Second)
		if calls := leader.Disk().Calls(storage.OpCreateSnapshot); calls > 0 {
			t.Errorf("%s has taken %d snapshots", leader.ID, calls)
		}
	})
}

// A node has an empty log after it has installed a snapshot. That is no reason to take another.
func TestIdleNodeTakesNoSnapshots(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away := c.Others(leader)[0]
		isolateUntilSnapshot(t, c, leader, away)
		c.Heal()
		c.WaitAgree()
		before := away.Disk().Calls(storage.OpCloseSnapshot)
		time.Sleep(5 * time.Second)
		if taken := away.Disk().Calls(storage.OpCloseSnapshot) - before; taken > 1 {
			t.Errorf("%s has taken %d snapshots of the same state", away.ID, taken)
		}
	})
}

// The leader sends a snapshot again if the reply is late. The follower must not install it each
// time, because each reply would be late.
func TestSnapshotIsNotInstalledAgain(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		const slow = 35 * time.Second // longer than the leader waits
		leader := c.WaitLeader()
		away := c.Others(leader)[0]
		isolateUntilSnapshot(t, c, leader, away)
		leader.Disk().Inject(storage.OpCreateSnapshot, memdisk.Fault{Err: errNoSpace}) // so that it stays the newest
		mustIncrease(t, leader, 1)
		away.Disk().Inject(storage.OpOpenSnapshot, memdisk.Fault{Delay: slow})
		defer time.Sleep(slow) // the last slow call
		defer away.Disk().Heal()
		c.Heal()
		time.Sleep(2 * slow) // the second copy arrives before the first is installed
		c.WaitAgree()
	})
}
