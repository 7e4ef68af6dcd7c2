package cluster_test

import (
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/testkit/clustertest"
	"tally/server"
)

// A follower votes for another node while its acknowledgement is still on its way to the
// leader. The new leader acknowledges a change, and then the old acknowledgement arrives.
// raft.VerifyLeader accepts it as a proof of leadership, so the deposed leader would
// return the old value. Read does not.
//
// The follower votes although it has just received a heartbeat because leadership is being
// transferred. A follower that restarts would do the same.
func TestDeposedLeaderServesNoOldValue(t *testing.T) {
	// An attempt fails if no acknowledgement is in flight at the right moment.
	const attemptsMax = 10
	for range attemptsMax {
		var fooled bool
		clustertest.Run(t, clustertest.Options{Configure: withLongLease}, func(t *testing.T, c *clustertest.Cluster) {
			fooled = deposeLeader(t, c)
		})
		if fooled || t.Failed() {
			return
		}
	}
	t.Errorf("the library noticed in %d attempts: the scenario does not show the danger", attemptsMax)
}

// withLongLease allows acknowledgements to take long.
func withLongLease(config *server.Config) {
	config.HeartbeatTimeout, config.ElectionTimeout = 2*time.Second, 2*time.Second
	config.LeaderLeaseTimeout = 1900 * time.Millisecond
}

// deposeLeader reports whether raft.VerifyLeader accepted the old acknowledgement.
func deposeLeader(t *testing.T, c *clustertest.Cluster) (fooled bool) {
	deposed := c.WaitLeader()
	voter, successor := c.Others(deposed)[0], c.Others(deposed)[1]
	mustIncrease(t, deposed, 1)
	c.WaitAgree()

	c.Delay(voter, deposed, 500*time.Millisecond)
	c.Delay(successor, deposed, 800*time.Millisecond) // until then the leader does not learn of its successor
	sent := c.Traffic(voter, deposed).Written
	c.WaitFor("an acknowledgement on its way", func() bool { return c.Traffic(voter, deposed).Written > sent })
	var background sync.WaitGroup
	library := deposed.Process().Cluster().Raft()
	library.LeadershipTransferToServer(raft.ServerID(successor.ID), raft.ServerAddress(successor.ID+":9101"))
	c.WaitFor("the successor to lead", func() bool { return successor.LeaderID() == successor.ID })
	if reply := successor.Increase(group, key, 1); !reply.OK() || reply.Counters[key] != 2 {
		t.Fatalf("the successor answers %v", reply)
	}

	// From here on, every read must return 2.
	for range 5 { // they share rounds
		background.Go(func() {
			if reply := deposed.Read(group); reply.OK() && reply.Counters[key] != 2 {
				t.Errorf("the deposed leader reads %v after 2 was acknowledged", reply)
			}
		})
	}
	verified := library.VerifyLeader().Error() == nil
	fooled = verified && deposed.ReadStale(group).Counters[key] == 1
	background.Wait()

	c.Delay(voter, deposed, 0)
	c.Delay(successor, deposed, 0)
	c.WaitFor("the deposed leader to read", func() bool { return deposed.Read(group).OK() })
	c.WaitAgree()
	return fooled
}

// A leader behind a partition answers no read.
func TestIsolatedLeaderServesNoRead(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		old := c.WaitLeader()
		mustIncrease(t, old, 1)
		c.Isolate(old)
		isolated := time.Now()
		leader := c.WaitLeader(c.Others(old)...)
		if reply := leader.Increase(group, key, 1); !reply.OK() {
			t.Fatalf("the others answer %v", reply)
		}
		reply := old.Read(group)
		if reply.OK() || reply.Code != "no_leader" || !reply.Definite {
			t.Errorf("the isolated leader answers %v", reply)
		}
		if waited := time.Since(isolated); waited > 10*time.Second {
			t.Errorf("the answer took %v", waited)
		}
		c.Heal()
		c.WaitFor("the old leader to be back", func() bool { return old.Read(group).OK() })
		if reply := old.Read(group); reply.Counters[key] != 2 {
			t.Errorf("it reads %v, want 2", reply)
		}
	})
}

// A change that was acknowledged on one node is visible on all others at once, even on a
// node that receives the log late.
func TestEveryNodeShowsAcknowledgedChanges(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		late := c.Others(leader)[0]
		c.Delay(leader, late, 50*time.Millisecond)
		stale := 0
		for i := range int64(20) {
			for _, writer := range c.Nodes() {
				mustIncrease(t, writer, 1)
			}
			if late.ReadStale(group).Counters[key] < 3*(i+1) {
				stale++
			}
			for _, reader := range c.Nodes() {
				if reply := reader.Read(group); reply.Counters[key] != 3*(i+1) {
					t.Fatalf("%s reads %v, want %d", reader.ID, reply, 3*(i+1))
				}
			}
		}
		if stale == 0 {
			t.Error("the late node was never late: the test shows nothing")
		}
	})
}

// A restarted node applies its log only after it has heard from a leader. Until then, it must not
// answer that the counters do not exist.
func TestStaleReadOfANodeThatHasAppliedNothing(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		mustIncrease(t, n, 1)
		n.Crash()
		c.Isolate(n)
		n.Start()
		if reply := n.ReadStale(group); reply.Code != "no_leader" {
			t.Errorf("%v, want no_leader", reply)
		}
	})
}

// The leader still holds its lease, but the voters may have elected another one.
func TestNonVoterDoesNotConfirmItsOwnRead(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		replica := c.Add("n4")
		replica.Configure(func(config *server.Config) { config.Join, config.NonVoter = []string{leader.ID + ":9101"}, true })
		replica.Start()
		mustIncrease(t, leader, 1)
		c.WaitFor("the non-voter to read", func() bool { return replica.Read(group).OK() })
		c.Isolate(leader, replica)
		if reply := replica.Read(group); reply.OK() {
			t.Errorf("the non-voter reads %v", reply)
		}
		c.Heal()
	})
}
