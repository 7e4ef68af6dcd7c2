package disks_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// A leader whose disk is nearly full transfers leadership, and changes continue. When all
// disks are nearly full, changes are refused before anything fails.
func TestNearlyFullDisks(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		reserve := server.Default().DiskReserveBytes
		leader := c.WaitLeader()
		mustIncrease(t, leader, 1)

		leader.Disk().SetFreeBytes(reserve - 1)
		c.WaitFor("leadership to move", func() bool { l := c.Leader(); return l != nil && l != leader && leader.LeaderID() == l.ID })
		mustIncrease(t, leader, 1) // it forwards changes to the new leader
		time.Sleep(noticed)        // by then, no node reports the refusal of the earlier leader any more
		for _, n := range c.Nodes() {
			wantReady(t, n, true, true)
		}

		for _, n := range c.Nodes() {
			n.Disk().SetFreeBytes(reserve - 1)
		}
		c.WaitFor("changes to be refused", func() bool { return !c.Node("n1").Increase(group, key, 1).OK() })
		reply := c.Node("n2").Increase(group, key, 1)
		if reply.Status != http.StatusInsufficientStorage || reply.Code != counter.DiskFull || !reply.Definite || !strings.Contains(reply.Detail, "free space") {
			t.Errorf("n2 answers %v", reply)
		}
		time.Sleep(noticed)
		for _, n := range c.Nodes() {
			wantReady(t, n, true, false)
		}
		before := c.Node("n1").Read(group)
		if !before.OK() {
			t.Errorf("a read on full disks: %v", before)
		}

		for _, n := range c.Nodes() {
			n.Disk().SetFreeBytes(reserve)
		}
		c.WaitFor("changes to be taken again", func() bool { return c.Node("n3").Increase(group, key, 1).OK() })
		c.WaitAgree()
		wantCount(t, c, before.Counters[key]+1, before.Counters[key]+1)
	})
}

// A node that becomes leader while its disk is full, for example by an election, must not
// keep the cluster from accepting changes.
func TestLeaderElectedWithAFullDiskHandsOver(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		full := c.Others(leader)[0]
		full.Disk().SetFreeBytes(server.Default().DiskReserveBytes - 1)
		time.Sleep(noticed)
		if reply := leader.TransferLeadership(full.ID); !reply.OK() {
			t.Fatalf("handing leadership to %s: %v", full.ID, reply)
		}
		c.WaitFor("leadership to move on", func() bool { l := c.Leader(); return l != nil && l != full && full.LeaderID() == l.ID })
		mustIncrease(t, full, 1)
	})
}

// Only the disks of the followers are nearly full. If the leader accepted changes, the followers
// would end themselves, and the cluster would stop.
func TestNearlyFullDisksOfFollowers(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		reserve := server.Default().DiskReserveBytes
		leader := c.WaitLeader()
		followers := c.Others(leader)
		followers[0].Disk().SetFreeBytes(reserve - 1)
		time.Sleep(noticed)
		mustIncrease(t, leader, 1) // the other two nodes are a majority

		followers[1].Disk().SetFreeBytes(reserve - 1)
		c.WaitFor("changes to be refused", func() bool { return leader.Increase(group, key, 1).Code == counter.DiskFull })
		if c.Leader() != leader {
			t.Error("leadership has moved: the test shows nothing")
		}
		wantReady(t, leader, true, false)
		if reply := leader.Increase(group, key, 1); !reply.Definite || !strings.Contains(reply.Detail, followers[0].ID+" and "+followers[1].ID) {
			t.Errorf("the leader answers %v", reply)
		}
		followers[0].Disk().SetFreeBytes(reserve)
		c.WaitFor("changes to be taken again", func() bool { return leader.Increase(group, key, 1).OK() })

		followers[0].Crash() // now the cluster needs the other one, whose disk is nearly full
		c.WaitFor("changes to be refused again", func() bool { return leader.Increase(group, key, 1).Code == counter.DiskFull })
	})
}

// Two of five disks are nearly full, and these two nodes are closest to each other. They must not
// pass the leadership back and forth.
func TestLeadershipGoesToANodeWithDiskSpace(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 5}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		full := []*clustertest.Node{leader, c.Others(leader)[0]}
		for _, n := range full {
			for _, far := range c.Others(full...) {
				c.Delay(far, n, 5*time.Millisecond)
			}
			n.Disk().SetFreeBytes(server.Default().DiskReserveBytes - 1)
		}
		time.Sleep(noticed)
		c.WaitFor("changes to be accepted", func() bool { return leader.Increase(group, key, 1).OK() })
	})
}

// The leader reaches a bare majority, which includes a full disk. The other voters are connected,
// and a majority of all voters has space.
func TestHalfConnectedLeaderWithoutSpaceHandsOver(t *testing.T) {
	need.Slow(t)
	for name, nodes := range map[string]int{"its own disk": 3, "the disk of a follower": 5} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Nodes: nodes}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				full, others := leader, c.Others(leader)
				if nodes == 5 {
					full = others[1]
				}
				for _, n := range others[nodes/2:] {
					c.Cut(leader, n)
				}
				time.Sleep(noticed)
				full.Disk().SetFreeBytes(server.Default().DiskReserveBytes - 1)
				time.Sleep(2 * noticed)
				c.WaitFor("changes to be accepted", func() bool { return others[0].Increase(group, key, 1).OK() })
			})
		})
	}
}

// The voter that answers first reaches only the leader, so it cannot win an election.
func TestFullLeaderTriesOtherSuccessors(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 5}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		leader := c.WaitLeader()
		near := c.Others(leader)[0]
		healthy := c.Others(leader, near)
		for _, n := range healthy {
			c.Cut(near, n)
			c.Delay(n, leader, 5*time.Millisecond)
		}
		leader.Disk().SetFreeBytes(server.Default().DiskReserveBytes - 1)
		c.WaitLeader(healthy...)
		mustIncrease(t, healthy[0], 1)
	})
}

// Two nodes that are close to each other reach a bare majority, which includes a full disk. They
// must not pass the leadership back and forth.
func TestHalfConnectedLeadersTryOtherSuccessors(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 7}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		leader := c.WaitLeader()
		others := c.Others(leader)
		near, full, healthy := others[0], others[1], others[2:]
		for _, n := range []*clustertest.Node{leader, near} {
			c.Delay(healthy[0], n, 5*time.Millisecond)
			for _, far := range healthy[1:] {
				c.Cut(n, far)
			}
		}
		full.Disk().SetFreeBytes(server.Default().DiskReserveBytes - 1)
		mustIncrease(t, c.WaitLeader(healthy...), 1)
	})
}

// A node without a reserve accepts changes on a nearly full disk, and still reports its free space.
func TestDiskWithoutAReserve(t *testing.T) {
	noReserve := func(config *server.Config) { config.DiskReserveBytes = 0 }
	clustertest.Run(t, clustertest.Options{Nodes: 1, Configure: noReserve}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		leader.Disk().SetFreeBytes(5 << 20)
		time.Sleep(noticed)
		mustIncrease(t, leader, 1)
		if ok, detail := leader.Ready("disk"); !ok || !strings.HasPrefix(detail, "5 MiB free") {
			t.Errorf("the disk is ready: %v, %s", ok, detail)
		}
	})
}
