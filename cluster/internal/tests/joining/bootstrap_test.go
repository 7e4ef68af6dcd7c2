package joining_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/server"
)

func TestInitialMembersWaitForEachOther(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		for i, n := range c.Nodes() {
			n.Start()
			time.Sleep(5 * time.Second)
			if i == len(c.Nodes())-1 {
				break
			}
			if leader := n.LeaderID(); leader != "" {
				t.Fatalf("%s leads before all initial members were there", leader)
			}
			ok, detail := n.Ready("member")
			if ok || !strings.Contains(detail, "waiting for the initial member n3 at n3:9101; start it") {
				t.Errorf("%s says %q", n.ID, detail)
			}
			reply := n.Increase(group, key, 1)
			if reply.Code != "no_leader" || !reply.Definite || !strings.Contains(reply.Detail, "start it") {
				t.Errorf("%s answers %v", n.ID, reply)
			}
		}
		c.WaitLeader()
		mustIncrease(t, c.Node("n2"), 1)
		c.WaitAgree()
	})
}

// One initial member loses power at any moment of the bootstrap.
func TestBootstrapSurvivesACrash(t *testing.T) {
	for seed := range uint64(need.ByTier(4, 40)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
				random := rand.New(rand.NewPCG(seed, 0))
				moment := func(most time.Duration) { time.Sleep(time.Duration(random.Int64N(int64(most)))) }
				for _, i := range random.Perm(3) {
					c.Nodes()[i].Start()
					moment(100 * time.Millisecond)
				}
				victim := c.Nodes()[random.IntN(3)]
				moment(time.Second)
				victim.Crash()
				moment(time.Second)
				victim.Start()
				c.WaitLeader()
				for _, n := range c.Nodes() {
					c.WaitFor("a change on "+n.ID, func() bool { return n.Increase(group, key, 1).OK() })
				}
				c.WaitAgree()
				for _, n := range c.Nodes() {
					if members := n.Machine().Members(); len(members) != 3 {
						t.Errorf("%s knows the incarnations of %v", n.ID, members)
					}
				}
			})
		})
	}
}

// All initial members start in the same instant. Which goroutine runs first is random.
func TestBootstrapAllAtOnce(t *testing.T) {
	for range need.ByTier(4, 40) {
		clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			mustIncrease(t, c.Node("n1"), 1)
			c.WaitAgree()
		})
		if t.Failed() {
			return
		}
	}
}

func TestSecondStartDoesNotBootstrap(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		mustIncrease(t, c.Node("n1"), 1)
		c.WaitAgree()
		id := c.Node("n1").Status().ClusterID
		for _, n := range c.Nodes() {
			n.Crash()
		}
		for _, n := range c.Nodes() {
			n.Start()
		}
		c.WaitLeader()
		mustIncrease(t, c.Node("n2"), 1)
		c.WaitAgree()
		for _, n := range c.Nodes() {
			if got := n.Status().ClusterID; got != id || id == "" {
				t.Errorf("%s is of cluster %q, before %q", n.ID, got, id)
			}
			if reply := n.Read(group); reply.Counters[key] != 2 {
				t.Errorf("%s reads %v, want 2", n.ID, reply)
			}
		}
	})
}

func TestWrongNodeAtAnInitialAddress(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		c.Node("n1").Configure(func(config *server.Config) {
			config.InitialCluster = []server.Member{{ID: "n1", PeerAddr: "n1:9101"}, {ID: "n2", PeerAddr: "n3:9101"}, {ID: "n3", PeerAddr: "n2:9101"}}
		})
		for _, n := range c.Nodes() {
			n.Start()
		}
		err := c.Node("n1").WaitFailure()
		if !strings.Contains(err.Error(), "correct the initial cluster") {
			t.Errorf("n1 ended itself with %q", err)
		}
	})
}

// A node with a cluster of its own is not added to another by accident.
func TestNodeOfAnotherClusterIsRefused(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		other := c.Add("n2")
		other.Configure(func(config *server.Config) { config.InitialCluster = []server.Member{{ID: "n2", PeerAddr: "n2:9101"}} })
		other.Start()
		c.WaitFor("a cluster of its own", func() bool { return other.Read(group).OK() })
		reply := c.Node("n1").AddMember("n2", "n2:9101")
		if reply.OK() || reply.Code != "invalid_request" || !strings.Contains(reply.Detail, "no node that could join") {
			t.Errorf("adding a node of another cluster: %v", reply)
		}
	})
}

// An initial member has lost its disk, and all members that it knows were replaced. Only
// the new members can tell it that it is refused.
func TestWipedInitialMemberIsRefusedByUnknownNodes(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n3 := c.Node("n3")
		c.WaitAgree()
		for _, change := range []struct{ from, to string }{{"n1", "n4"}, {"n2", "n5"}} {
			joining(c, change.to, "n3:9101")
			waitVoter(t, c, change.to)
			c.WaitFor(change.from+" to be removed", func() bool { return n3.RemoveMember(change.from).OK() })
			c.Node(change.from).Crash()
		}
		n3.Wipe()
		n3.Start()
		c.WaitFor("the remedy", func() bool {
			ok, detail := n3.Ready("member")
			return !ok && strings.Contains(detail, "remove n3 from the cluster, then join the node under a new ID")
		})
		if reply := n3.Increase(group, key, 1); reply.Code != "no_leader" || !strings.Contains(reply.Detail, "remove n3") {
			t.Errorf("n3 answers %v", reply)
		}

		// The advice in the error works.
		if reply := c.Node("n4").RemoveMember("n3"); !reply.OK() {
			t.Fatalf("removing n3: %v", reply)
		}
		joining(c, "n6", "n4:9101")
		waitVoter(t, c, "n6")
		c.WaitFor("an end of the refusals", func() bool {
			_, detail := n3.Ready("member")
			return strings.Contains(detail, "waiting for the initial member")
		})
	})
}

// A node has run alone. Two new ones are started with a list of three initial members. They
// must not create a cluster without its data.
func TestNodeWithDataIsNoInitialMember(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
		alone := true
		n1.Configure(func(config *server.Config) {
			if alone {
				config.InitialCluster = nil
			}
		})
		n1.Start()
		c.WaitLeader(n1)
		mustIncrease(t, n1, 50)
		alone = false
		n1.Restart() // now with the list of three
		c.WaitLeader(n1)
		n2.Start()
		n3.Start()
		wantRefusal(t, n2, "start n2 with --join n1:9101")
		wantRefusal(t, n3, "start n3 with --join n1:9101")
		if ok, detail := n1.Ready("member"); ok || !strings.Contains(detail, "names n2 and n3") || !strings.Contains(detail, "--join n1:9101") {
			t.Errorf("n1 is ready %v and says %q", ok, detail)
		}

		for _, n := range []*clustertest.Node{n2, n3} {
			n.Configure(func(config *server.Config) { config.InitialCluster, config.Join = nil, []string{"n1:9101"} })
			n.Start()
			waitVoter(t, c, n.ID)
		}
		c.WaitAgree()
		if reply := n3.Read(group); reply.Counters[key] != 50 {
			t.Errorf("n3 reads %v, want 50", reply)
		}
		for _, n := range c.Nodes() {
			c.WaitFor(n.ID+" to be ready", n.Process().Cluster().IsReady)
		}
	})
}

// A node does not start if it advertises another address than the one in the list of initial
// members. The other members would dial the address in the list.
func TestAdvertisedAddressDiffersFromInitialCluster(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		n1 := c.Node("n1")
		wrong := true
		n1.Configure(func(config *server.Config) {
			if wrong {
				config.AdvertisePeerAddr = "n1:9999"
			}
		})
		if err := n1.TryStart(); err == nil || !strings.Contains(err.Error(), "n1:9999") || !strings.Contains(err.Error(), "n1:9101") {
			t.Fatalf("n1 starts with %v", err)
		}
		wrong = false
		for _, n := range c.Nodes() {
			n.Start()
		}
		c.WaitAgree()
		n1.Crash()
		n1.Move(9201) // a member may move; the list has its old address
		n1.Start()
		c.WaitAgree()
	})
}

// Nodes with different lists would disagree about what a majority is.
func TestInitialMembersWithDifferentLists(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 5, Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		outdated := true
		c.Node("n3").Configure(func(config *server.Config) {
			if outdated {
				config.InitialCluster = config.InitialCluster[:3]
			}
		})
		for _, n := range c.Nodes() {
			n.Start()
		}
		time.Sleep(need.ByTier(5*time.Second, 30*time.Second))
		const short = "n1=n1:9101,n2=n2:9101,n3=n3:9101"
		for _, n := range c.Nodes() {
			ok, detail := n.Ready("member")
			if ok || n.LeaderID() != "" || !strings.Contains(detail, "("+short+")") || !strings.Contains(detail, "("+short+",n4=n4:9101,n5=n5:9101)") {
				t.Errorf("%s is ready %v, sees the leader %q and says %q", n.ID, ok, n.LeaderID(), detail)
			}
		}
		outdated = false
		c.Node("n3").Restart()
		c.WaitAgree()
		if members := c.Node("n5").Status().Members; len(members) != 5 {
			t.Errorf("the cluster has the members %v", members)
		}
	})
}

// Three nodes first ran alone and are then started as one cluster. They remain three
// separate clusters, so each exits that finds another one.
func TestClustersOfTheirOwnDoNotStartAsOne(t *testing.T) {
	for name, together := range map[string]func(*server.Config){
		"initial cluster": func(*server.Config) {},
		"join": func(config *server.Config) {
			if config.InitialCluster = nil; config.NodeID != "n1" {
				config.Join = []string{"n1:9101"}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
				alone := true
				for _, n := range c.Nodes() {
					n.Configure(func(config *server.Config) {
						if alone {
							config.InitialCluster = nil
						} else {
							together(config)
						}
					})
					n.Start()
					c.WaitLeader(n)
				}
				alone = false
				for _, n := range c.Nodes()[1:] {
					n.Restart()
					wantRefusal(t, n, "which one has the real data")
				}
			})
		})
	}
}

// The bootstrapping node loses its disk after the others have confirmed.
func TestBootstrapperThatLostItsDisk(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
		n1.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Err: errNoSpace})
		for _, n := range c.Nodes() {
			n.Start()
		}
		_ = n1.WaitFailure()
		n1.Wipe()
		n1.Start()
		for _, n := range []*clustertest.Node{n2, n3} {
			c.WaitFor("the remedy for "+n.ID, func() bool {
				_, detail := n1.Ready("member")
				return strings.Contains(detail, n.ID+" has confirmed a bootstrap by an earlier data directory of n1; restart "+n.ID+" with an empty data directory")
			})
			n.Wipe()
			n.Start()
		}
		c.WaitAgree()
	})
}

// An initial member that has confirmed the bootstrap is down while the others move. It
// must not end itself because other nodes now have the addresses in its list.
func TestInitialMemberComesBackToOtherAddresses(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
		n3.Disk().Inject(storage.OpStoreLogs, hangs) // it confirms, but cannot write the log
		for _, n := range c.Nodes() {
			n.Start()
		}
		mustIncrease(t, c.WaitLeader(n1, n2), 1)
		n3.Crash()
		n3.Disk().Heal()
		n3.Configure(func(config *server.Config) {
			config.InitialCluster = []server.Member{{ID: "n1", PeerAddr: "n2:9101"}, {ID: "n2", PeerAddr: "n1:9101"}, {ID: "n3", PeerAddr: "n3:9101"}}
		})
		n3.Start() // it asks the others before the leader finds it
		c.WaitAgree(n1, n2, n3)
	})
}

// The library bootstraps with two writes: the term and then the first entry. The disk of
// the bootstrapping node fails at one of them, after all have confirmed the plan.
func TestBootstrapIsRepeated(t *testing.T) {
	for _, write := range []storage.Operation{storage.OpSetUint64, storage.OpStoreLogs} {
		t.Run(string(write), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
				n1 := c.Node("n1")
				n1.Start() // it writes a term of its own
				n1.Disk().Inject(write, memdisk.Fault{Err: errNoSpace})
				c.Node("n2").Start()
				c.Node("n3").Start()
				_ = n1.WaitFailure()
				n1.Disk().Heal()
				n1.Start()
				mustIncrease(t, c.WaitLeader(), 1)
				c.WaitAgree()
			})
		})
	}
}
