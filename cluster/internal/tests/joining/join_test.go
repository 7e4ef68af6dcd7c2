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

// interruptJoin returns a stopped node that is a member of the cluster, but has no log yet. If
// canSave is false, the node could not save its identity while it joined.
func interruptJoin(c *clustertest.Cluster, canSave bool) *clustertest.Node {
	leader, n4 := c.WaitLeader(), c.Add("n4")
	n4.Configure(func(config *server.Config) { config.Join = []string{leader.ID + ":9101"} })
	n4.Disk().Inject(storage.OpStoreLogs, hangs)
	c.Delay(n4, leader, time.Millisecond) // the join begins after the next fault is injected
	n4.Start()
	if !canSave {
		n4.Disk().Inject(storage.OpSaveIdentity, memdisk.Fault{Err: errNoSpace})
	}
	c.WaitFor("n4 to be a member", func() bool { return isMember(leader, "n4") })
	time.Sleep(100 * time.Millisecond)
	n4.Crash()
	n4.Disk().Heal()
	time.Sleep(server.Default().RequestTimeout) // the leader stops waiting to give n4 a vote
	return n4
}

// An operator notices that --join names the wrong cluster, and restarts the node with the right
// one. Both leaders then try to send their logs to the node.
func TestNodeDoesNotJoinTwoClusters(t *testing.T) {
	for name, canSave := range map[string]bool{"one after the other": true, "at once": false} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
				wrong := c.WaitLeader()
				for range 10 {
					mustIncrease(t, wrong, 1000)
				}
				n4 := interruptJoin(c, canSave)
				right := c.Add("m1")
				right.Start()
				c.WaitLeader(right)
				for range 20 {
					mustIncrease(t, right, 1)
				}

				c.Delay(right, n4, 30*time.Millisecond)
				n4.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: 250 * time.Millisecond})
				n4.Configure(func(config *server.Config) { config.Join = []string{"m1:9101"} })
				n4.Start()
				time.Sleep(10 * time.Second)
				if reply := n4.ReadStale(group); reply.OK() && reply.Counters[key] != 10_000 && reply.Counters[key] != 20 {
					t.Errorf("n4 has mixed the logs of both clusters: %v", reply)
				}
				mustIncrease(t, wrong, 1)
				mustIncrease(t, right, 1)
			})
		})
	}
}

// A node that has begun to join must not create a second cluster with the same cluster ID.
func TestJoiningNodeDoesNotBootstrap(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n4 := interruptJoin(c, true)
		c.Isolate(n4)
		n4.Configure(func(config *server.Config) { config.Join = nil })
		n4.Start()
		time.Sleep(5 * time.Second)
		if ok, detail := n4.Ready("member"); ok || !strings.Contains(detail, "has begun to join") {
			t.Errorf("n4 is a member: %v (%s)", ok, detail)
		}
	})
}

// The only other member is a non-voter that loses its disk and forms a cluster of its own.
func TestOnlyVoterIgnoresAnotherCluster(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n1, n2 := c.WaitLeader(), c.Add("n2")
		n2.Configure(func(config *server.Config) { config.Join, config.NonVoter = []string{"n1:9101"}, true })
		n2.Start()
		waitReady(t, c, n2)
		n2.Crash()
		n2.Wipe()
		n2.Configure(func(config *server.Config) { config.Join, config.NonVoter = nil, false })
		n2.Start()
		c.WaitLeader(n2)
		time.Sleep(10 * time.Second) // virtual: n1 asks n2 once a second
		wantReady(t, n1, true, true)
	})
}

// A node of another cluster runs at a member's address for a while. Later, the majority is lost.
func TestRefusalsExpire(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		n1, n3 := c.Node("n1"), c.Node("n3")
		n3.Wipe()
		n3.Configure(func(config *server.Config) { config.InitialCluster = nil })
		c.Isolate(n3)
		n3.Start()
		c.WaitLeader(n3)
		c.Heal()
		time.Sleep(10 * time.Second) // virtual: n1 asks n3 once a second
		n3.Crash()
		c.Node("n2").Crash()
		c.WaitFor("n1 to name the missing voters", func() bool {
			_, detail := n1.Ready("leader")
			return strings.Contains(detail, "start n2 or n3")
		})
		if ok, detail := n1.Ready("member"); !ok {
			t.Errorf("n1 is not a member: %s", detail)
		}
	})
}

// Nodes that do not catch up repeat their requests to join forever.
func TestSlowJoinersDoNotDelayARemoval(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		ids := []string{"n4", "n5", "n6"}
		for _, id := range ids {
			n := c.Add(id)
			n.Configure(func(config *server.Config) {
				config.Join = []string{leader.ID + ":9101"}
			})
			n.Disk().Inject(storage.OpStoreLogs, hangs)
			n.Start()
			c.WaitFor(id+" to be a member", func() bool { return isMember(leader, id) })
		}
		for _, id := range ids {
			start := time.Now()
			if reply := leader.RemoveMember(id); !reply.OK() || time.Since(start) > time.Second {
				t.Errorf("removing %s took %v: %v", id, time.Since(start), reply)
			}
		}
	})
}

// A new node that cannot join yet keeps asking all nodes in --join. By mistake, two of them belong
// to another cluster with the same node IDs.
func TestNewNodeDoesNotSpreadAddressesOfAnotherCluster(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		term := leader.Status().Term
		join := []string{leader.ID + ":9101"}
		for _, follower := range c.Others(leader) {
			other := c.Add("other-" + follower.ID)
			other.Configure(func(config *server.Config) { config.NodeID = follower.ID })
			other.Start()
			join = append(join, other.ID+":9101")
		}
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) { config.Join, config.AdvertisePeerAddr = join, "n4:9999" })
		c.Delay(n4, leader, 5*time.Millisecond) // so the addresses from n4 arrive last
		n4.Start()
		time.Sleep(10 * time.Second)
		if now := leader.Status().Term; now != term {
			t.Errorf("the term rose from %d to %d", term, now)
		}
	})
}

// The node in --join is gone, so an operator adds the new node. Later, another cluster uses that
// address.
func TestNodeThatWasAddedStopsJoining(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n4 := joining(c, "n4", "m1:9101")
		if reply := c.WaitLeader().AddMember("n4", "n4:9101"); !reply.OK() {
			t.Fatal(reply)
		}
		time.Sleep(10 * time.Second)
		c.Add("m1").Start()
		time.Sleep(10 * time.Second)
		if err := n4.Failure(); err != nil {
			t.Errorf("n4 has ended: %v", err)
		}
	})
}
