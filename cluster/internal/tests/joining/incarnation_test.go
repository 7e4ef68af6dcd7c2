package joining_test

import (
	"strings"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

// An acknowledged change is on n1 and n3 only. n3 loses its disk and n1 its power. Now n2
// lacks the change and the new n3 lacks everything. They must not form a majority.
func TestWipedVoterDoesNotHelpToForget(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
		c.WaitAgree()
		c.Isolate(n2)
		c.WaitLeader(n1, n3)
		mustIncrease(t, n1, 1)
		c.WaitAgree(n1, n3)

		n1.Crash()
		n3.Wipe()
		c.Heal()
		n3.Start()
		wantRefusal(t, n3, "remove n3 from the cluster, then join the node under a new ID")
		wantRefusal(t, n3, "if you are restoring the cluster, stop all old nodes")
		n3.Start() // again, as a process manager would
		wantRefusal(t, n3, "remove n3 from the cluster")
		time.Sleep(30 * time.Second)
		if leader := n2.LeaderID(); leader != "" {
			t.Fatalf("%s was elected without the change", leader)
		}

		n1.Start()
		c.WaitLeader(n1, n2)
		if reply := n2.Read(group); reply.Counters[key] != 1 {
			t.Fatalf("n2 reads %v, want 1", reply)
		}

		// The advice in the error works.
		if reply := n2.RemoveMember("n3"); !reply.OK() {
			t.Fatalf("removing n3: %v", reply)
		}
		n4 := joining(c, "n4", "n2:9101")
		waitVoter(t, c, "n4")
		mustIncrease(t, n4, 1)
		c.WaitAgree(n1, n2, n4)
		n3.Start()
		wantRefusal(t, n3, "n3 was removed from the cluster")
	})
}

// The same, but n3 keeps its disk: it passes the change on. This shows that the test
// above has no leader because of the wiped disk.
func TestVoterWithItsDiskRemembers(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
		c.WaitAgree()
		c.Isolate(n2)
		c.WaitLeader(n1, n3)
		mustIncrease(t, n1, 1)
		n1.Crash()
		n3.Crash()
		c.Heal()
		n3.Start()
		c.WaitLeader(n2, n3)
		if reply := n2.Read(group); reply.Counters[key] != 1 {
			t.Errorf("n2 reads %v, want 1", reply)
		}
	})
}

// All nodes refuse a node that has lost its disk, even before they have applied the log:
// the incarnations that they know are on their disks, too.
func TestWipedVoterIsRefusedRightAfterAPowerLoss(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		mustIncrease(t, c.Node("n1"), 1)
		c.WaitAgree()
		for _, n := range c.Nodes() {
			n.Crash()
		}
		c.Node("n3").Wipe()
		c.Node("n2").Start()
		c.Node("n3").Start()
		wantRefusal(t, c.Node("n3"), "remove n3 from the cluster")
		if leader := c.Node("n2").LeaderID(); leader != "" {
			t.Errorf("%s leads", leader)
		}
	})
}

// n3 lost its disk, formed a cluster of its own and refused the others. After its
// removal, n1 must not name this refusal as the reason for other problems.
func TestRefusalOfRemovedNodeIsForgotten(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
		c.WaitAgree()
		n3.Crash()
		n3.Wipe()
		n3.Configure(func(config *server.Config) { config.InitialCluster = nil })
		c.Isolate(n3)
		n3.Start()
		c.WaitLeader(n3)
		c.Heal()
		c.WaitLeader(n1, n2)
		time.Sleep(10 * time.Second)
		n3.Crash()
		if reply := n1.RemoveMember("n3"); !reply.OK() {
			t.Fatalf("removing n3: %v", reply)
		}
		c.WaitAgree(n1, n2)
		n2.Crash()
		time.Sleep(10 * time.Second)
		if reply := n1.Read(group); !strings.Contains(reply.Detail, "n1 sees 1 of 2 voters; start n2") {
			t.Errorf("without n2, n1 answers %v", reply)
		}
	})
}

// A voter crashes right after another one has joined, so only its log has the new incarnation.
// Later, the new voter loses its disk. The two must not elect a leader, which would lack changes.
func TestWipedVoterIsRefusedBeforeItsJoinIsApplied(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 2}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away := c.Others(leader)[0]
		// Nodes save the incarnations once a second.
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(3*time.Second + time.Millisecond)))
		wiped := joining(c, "n3", leader.ID+":9101")
		waitVoter(t, c, wiped.ID)
		away.Crash()
		mustIncrease(t, leader, 1)

		leader.Crash()
		wiped.Wipe()
		wiped.Start()
		away.Start()
		time.Sleep(5 * time.Second)
		if reply := away.Read(group); reply.OK() || away.LeaderID() != "" {
			t.Errorf("the leader is %q, and %s reads %v", away.LeaderID(), away.ID, reply)
		}
		leader.Start()
		c.WaitAgree(leader, away)
		if reply := away.Read(group); reply.Counters[key] != 1 {
			t.Errorf("%s reads %v, want 1", away.ID, reply)
		}
	})
}

// A voter that was away receives the entries that add another one. The leader has restarted, so it
// sends no commit index, and it dies before the voter has caught up. The new voter has lost its
// disk. The two must not elect a leader.
func TestWipedVoterIsRefusedByAVoterThatCatchesUp(t *testing.T) {
	options := clustertest.Options{Configure: func(config *server.Config) { config.AppendEntriesMax = 4 }}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		away, replaced := c.Others(leader)[0], c.Others(leader)[1]
		away.Crash()
		wiped := joining(c, "n4", leader.ID+":9101")
		waitVoter(t, c, wiped.ID)
		if reply := leader.RemoveMember(replaced.ID); !reply.OK() {
			t.Fatal(reply)
		}
		replaced.Crash()
		for range 100 {
			mustIncrease(t, leader, 1)
		}

		wiped.Wipe()
		leader.Restart()
		away.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: 100 * time.Millisecond})
		away.Start()
		c.WaitFor("the removal to arrive", func() bool {
			_, listed := away.Member(replaced.ID)
			return !listed
		})
		leader.Crash()
		wiped.Start()
		time.Sleep(5 * time.Second)
		if reply := away.Read(group); reply.OK() || away.LeaderID() != "" {
			t.Errorf("the leader is %q, and %s reads %v", away.LeaderID(), away.ID, reply)
		}
		leader.Start()
		c.WaitAgree(leader, away)
		if reply := away.Read(group); reply.Counters[key] != 100 {
			t.Errorf("%s reads %v, want 100", away.ID, reply)
		}
	})
}
