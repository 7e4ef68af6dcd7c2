package cluster_test

import (
	"strings"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// probationPassed is enough time for a first handover.
const probationPassed = 15 * time.Second

// prefer restarts a node with a priority.
func prefer(n *clustertest.Node, priority int) {
	n.Configure(func(config *server.Config) { config.LeaderPriority = priority })
	n.Restart()
}

func waitUntilLeads(c *clustertest.Cluster, n *clustertest.Node) {
	c.WaitFor(n.ID+" to lead", func() bool { return c.Leader() == n })
}

func wantHandovers(t *testing.T, c *clustertest.Cluster, want int) {
	t.Helper()
	if got := strings.Count(c.Log(), "to a voter with a higher priority"); got != want {
		t.Fatalf("%d handovers were attempted, want %d", got, want)
	}
}

func TestHighestPriorityLeads(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		far := c.WaitLeader()
		second, first := c.Others(far)[0], c.Others(far)[1]
		for _, near := range c.Others(far) {
			c.Delay(far, near, 25*time.Millisecond)
			c.Delay(near, far, 25*time.Millisecond)
		}
		prefer(first, 2)
		c.WaitAgree()
		prefer(second, 1)
		waitUntilLeads(c, first)
		if member, _ := far.Member(first.ID); member.LeaderPriority != 2 {
			t.Errorf("the status has %+v", member)
		}
		first.Crash()
		waitUntilLeads(c, second)
	})
}

func TestTransferToALowerPriorityDoesNotLast(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		lower := c.WaitLeader()
		preferred := c.Others(lower)[0]
		prefer(preferred, 1)
		waitUntilLeads(c, preferred)
		time.Sleep(probationPassed)
		if reply := preferred.TransferLeadership(lower.ID); !reply.OK() {
			t.Fatal(reply)
		}
		time.Sleep(4 * time.Second)
		wantHandovers(t, c, 1)
		waitUntilLeads(c, preferred)
	})
}

func TestEqualPrioritiesAndNonVotersMoveNothing(t *testing.T) {
	options := clustertest.Options{Configure: func(config *server.Config) { config.LeaderPriority = 3 }}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		replica := c.Add("n4")
		replica.Configure(func(config *server.Config) { config.Join, config.NonVoter = []string{"n1:9101"}, true })
		prefer(replica, 9)
		c.WaitAgree()
		time.Sleep(probationPassed)
		wantHandovers(t, c, 0)
	})
}

func TestUnfitPreferredNodeWaits(t *testing.T) {
	need.Slow(t)
	type scene struct {
		*clustertest.Cluster
		preferred, third *clustertest.Node
	}
	block := func(s scene, from, to *clustertest.Node) func() {
		s.Network().Block(from.ID, to.ID, true)
		s.Reset(from, to)
		return func() { s.Network().Block(from.ID, to.ID, false) }
	}
	for name, harm := range map[string]func(scene) (heal func()){
		"it keeps crashing": func(s scene) func() {
			for range 5 {
				time.Sleep(4 * time.Second)
				s.preferred.Restart()
			}
			s.preferred.Crash()
			return s.preferred.Start
		},
		"it drains": func(s scene) func() {
			s.preferred.Process().AnnounceStop()
			return s.preferred.Restart
		},
		"its disk is full": func(s scene) func() {
			s.preferred.Disk().SetFreeBytes(1)
			return func() { s.preferred.Disk().SetFreeBytes(1 << 40) }
		},
		"it is isolated": func(s scene) func() {
			s.Isolate(s.preferred)
			return s.Heal
		},
		"a follower cannot reach it": func(s scene) func() { return block(s, s.third, s.preferred) },
		"it cannot reach a follower": func(s scene) func() { return block(s, s.preferred, s.third) },
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				followers := c.Others(c.WaitLeader())
				prefer(followers[0], 1)
				heal := harm(scene{c, followers[0], followers[1]})
				time.Sleep(probationPassed)
				wantHandovers(t, c, 0)
				heal()
				waitUntilLeads(c, followers[0])
			})
		})
	}
}

// The other nodes share their count, so the wait grows whichever of them leads.
func TestPreferredNodeThatCrashesAsTheLeaderWaitsLonger(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		preferred := c.Others(c.WaitLeader())[0]
		others := c.Others(preferred)
		prefer(preferred, 1)
		for i, least := range []time.Duration{5 * time.Second, 10 * time.Second, 20 * time.Second} {
			preferred.Crash()
			if reply := c.WaitLeader().TransferLeadership(others[i%2].ID); !reply.OK() {
				t.Fatal(reply)
			}
			preferred.Start()
			started := time.Now()
			waitUntilLeads(c, preferred)
			if waited := time.Since(started); waited < least {
				t.Errorf("handover %d came after %v, want at least %v", i+1, waited, least)
			}
		}
	})
}

func TestCleanRestartsDoNotLengthenTheWait(t *testing.T) {
	need.Slow(t)
	inRegions(t, func(r *regions) {
		preferred := r.all[0]
		preferred.Configure(func(config *server.Config) { config.LeaderPriority = 1 })
		r.bootstrap()
		waitUntilLeads(r.Cluster, preferred)
		for i := range 3 {
			if err := preferred.Close(); err != nil {
				r.t.Fatal(err)
			}
			preferred.Start()
			r.waitReady(preferred)
			ready := time.Now()
			waitUntilLeads(r.Cluster, preferred)
			if waited := time.Since(ready); waited > probationPassed {
				r.t.Fatalf("after restart %d, the handover took %v", i+1, waited)
			}
		}
	})
}

func TestStoppingLeaderChoosesByPriority(t *testing.T) {
	need.Slow(t)
	for name, crashed := range map[string]bool{"it answers last": false, "it has just crashed": true} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				lower := c.WaitLeader()
				leader, want := c.Others(lower)[0], c.Others(lower)[1]
				prefer(leader, 1)
				waitUntilLeads(c, leader)
				prefer(want, 1)
				c.Delay(want, leader, 20*time.Millisecond)
				time.Sleep(5 * time.Second)
				if crashed {
					want.Crash()
					want = lower
				}
				if err := leader.Close(); err != nil {
					t.Fatal(err)
				}
				if got := lower.LeaderID(); got != want.ID {
					t.Errorf("%q leads, want %s", got, want.ID)
				}
			})
		})
	}
}
