package cluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/server"
)

// sicknessNoticed is the time in which the cluster must react to a sick node.
const sicknessNoticed = 15 * time.Second

func TestSlowLeaderHandsOverUntilItIsWell(t *testing.T) {
	need.Slow(t)
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint(nodes, " voters"), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Nodes: nodes}, func(t *testing.T, c *clustertest.Cluster) {
				preferred := c.Others(c.WaitLeader())[0]
				prefer(preferred, 1)
				waitUntilLeads(c, preferred)
				setSyncTime(100*time.Millisecond, preferred)
				sendFor(t, preferred, sicknessNoticed)
				term := termOf(preferred)
				time.Sleep(50 * time.Second) // a pause of the traffic shows no recovery
				sendFor(t, preferred, statusKnown)
				if c.Leader() == preferred || termOf(preferred) != term || !isReady(preferred) {
					t.Fatal("the slow node must stay a ready follower")
				}
				setSyncTime(0, preferred)
				sendFor(t, preferred, 20*time.Second)
				if c.Leader() != preferred {
					t.Error("the priority has not returned")
				}
			})
		})
	}
}

func metricsOf(n *clustertest.Node) string { return string(n.Do(http.MethodGet, "/metrics", "").Body) }

// wantCondition checks that the metric shows one condition of a node, and no other.
func wantCondition(t *testing.T, n *clustertest.Node, want string) {
	t.Helper()
	var got []string
	for line := range strings.Lines(metricsOf(n)) {
		if strings.HasPrefix(line, "tally_cluster_condition{") && strings.HasSuffix(line, " 1\n") {
			got = append(got, line)
		}
	}
	if len(got) != 1 || !strings.Contains(got[0], `"`+want+`"`) {
		t.Errorf("%s reports %q; want the condition %s", n.ID, got, want)
	}
}

func TestConditionFollowsTheNode(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		follower := c.Others(c.WaitLeader())[0]
		waitReady(t, c, follower)
		wantCondition(t, follower, "well")
		c.Isolate(follower)
		follower.Restart()
		wantCondition(t, follower, "catching_up")
		time.Sleep(sicknessNoticed)
		wantCondition(t, follower, "cut_off")
		c.Heal()
		waitReady(t, c, follower)
		time.Sleep(statusKnown)
		wantCondition(t, follower, "well")
		follower.Process().Cluster().AnnounceStop()
		wantCondition(t, follower, "stopping")
	})
}

func TestLeaderThatStallsRepeatedlyHandsOver(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		preferred := c.Others(c.WaitLeader())[0]
		prefer(preferred, 1)
		waitUntilLeads(c, preferred)
		sendFor(t, preferred, statusKnown)
		for range 3 {
			preferred.Disk().Stall(1500 * time.Millisecond)
			sendFor(t, preferred, 5*time.Second)
		}
		time.Sleep(time.Minute) // a pause of the traffic shows no recovery
		if c.Leader() == preferred || !isReady(preferred) {
			t.Fatal("the node must be a ready follower")
		}
		wantCondition(t, preferred, "slow")
		if !strings.Contains(metricsOf(preferred), `tally_cluster_handovers_total{reason="slow_disk"} 1`) {
			t.Error("the handover was not counted")
		}
		sendFor(t, preferred, 50*time.Second)
		if c.Leader() != preferred {
			t.Error("the priority has not returned")
		}
	})
}

func TestPriorityDoesNotReturnToASlowDiskWhenAVoterStops(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		preferred := c.Others(c.WaitLeader())[0]
		prefer(preferred, 1)
		waitUntilLeads(c, preferred)
		setSyncTime(100*time.Millisecond, preferred)
		sendFor(t, preferred, sicknessNoticed)
		leader := c.WaitLeader()
		term := termOf(leader)
		c.Others(preferred, leader)[0].Crash()
		sendFor(t, leader, 2*sicknessNoticed)
		if leader == preferred || termOf(leader) != term {
			t.Error("the slow node has led again")
		}
	})
}

func TestPreferredNodeThatStartsOnASlowDiskDoesNotLead(t *testing.T) {
	need.Slow(t)
	// The nodes exchange their status once a second, each at its own time.
	for _, phase := range []time.Duration{0, 250 * time.Millisecond, 500 * time.Millisecond, 750 * time.Millisecond} {
		clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			leader := c.WaitLeader()
			preferred, term := c.Others(leader)[0], termOf(leader)
			sendFor(t, leader, statusKnown)
			time.Sleep(phase)
			setSyncTime(100*time.Millisecond, preferred)
			prefer(preferred, 1)
			sendFor(t, leader, sicknessNoticed)
			if termOf(leader) != term {
				t.Errorf("the slow node has led, with a phase of %v", phase)
			}
		})
	}
}

func TestSlowVoterThatHasJustRestartedIsNoSuccessor(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		slow, want := c.Others(leader)[0], c.Others(leader)[1]
		c.Delay(want, leader, 20*time.Millisecond) // among equals, the first to answer would win
		setSyncTime(100*time.Millisecond, slow)
		slow.Restart()
		sendFor(t, leader, 3500*time.Millisecond)
		time.Sleep(200 * time.Millisecond) // the slow voter has stored all entries
		wantCondition(t, slow, "well")
		if reply := leader.TransferLeadership(""); !reply.OK() || leader.LeaderID() != want.ID {
			t.Errorf("%s leads after %v", leader.LeaderID(), reply)
		}
	})
}

func TestSlowNonVoterStaysReady(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		replica := c.Add("n4")
		replica.Configure(func(config *server.Config) { config.Join, config.NonVoter = []string{leader.ID + ":9101"}, true })
		replica.Start()
		waitReady(t, c, replica)
		setSyncTime(slowestSync, replica)
		sendFor(t, replica, sicknessNoticed)
		wantCondition(t, replica, "slow")
		if !isReady(replica) || replica.Process().Cluster().IsSick() {
			t.Error("the replica sends its clients away")
		}
	})
}

func TestToleratedSlowDisksCauseNoReaction(t *testing.T) {
	need.Slow(t)
	tolerate := func(config *server.Config) { config.TolerateSlowDisk = true }
	clustertest.Run(t, clustertest.Options{Nodes: 5, Configure: tolerate}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		follower, term := c.Others(leader)[0], termOf(leader)
		setSyncTime(slowestSync, leader, follower)
		sendFor(t, leader, 2*sicknessNoticed)
		if termOf(leader) != term || !isReady(follower) {
			t.Fatal("the leader has changed, or the follower is not ready")
		}
		leader.Disk().Stall(10 * time.Second)
		leader.Increase(group, key, 1)
		wantCondition(t, leader, "hung")
		c.WaitLeader(c.Others(leader)...)
	})
}

func TestSlowFollowerIsNotReadyUnlessItIsNeeded(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		slow, well := c.Others(leader)[0], c.Others(leader)[1]
		waitReady(t, c, slow)
		watchEnded := make(chan bool, 1)
		go func() {
			watchEnded <- slow.Stream("/v1/groups/"+group+"/watch", "", func(clustertest.Message) bool { return true })
		}()
		setSyncTime(150*time.Millisecond, slow)
		sendFor(t, slow, sicknessNoticed)
		if isReady(slow) || !slow.Process().Cluster().IsSick() {
			t.Error("balancers keep the slow node")
		}
		if !slow.Read(group).OK() || len(watchEnded) > 0 || slow.Process().WaitReady(t.Context()) != nil {
			t.Error("the slow node does not serve")
		}
		well.Crash()
		sendFor(t, slow, 3*time.Second)
		if !isReady(slow) {
			t.Error("the slow node is needed, but not ready")
		}
	})
}

func TestVoterThatReachesAllTakesOver(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		old := c.WaitLeader()
		middle, far := c.Others(old)[0], c.Others(old)[1]
		c.Cut(old, far)
		c.Cut(far, old)
		sendFor(t, old, sicknessNoticed)
		if c.Leader() != middle {
			t.Fatalf("%s does not lead", middle.ID)
		}
		sendFor(t, far, sicknessNoticed)
	})
}

func TestTransferAvoidsAFullDisk(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		full, want := c.Others(leader)[0], c.Others(leader)[1]
		full.Disk().SetFreeBytes(1)
		c.Delay(want, leader, 20*time.Millisecond)
		time.Sleep(statusKnown)
		if reply := leader.TransferLeadership(""); !reply.OK() || leader.LeaderID() != want.ID {
			t.Errorf("%s leads after %v", leader.LeaderID(), reply)
		}
	})
}

func TestTransferUnderTrafficAnswersEveryChange(t *testing.T) {
	for name, test := range map[string]struct {
		nodes                  int
		leaderSync, othersSync time.Duration
		delay                  time.Duration // from the remaining voters to the leader
	}{
		"from a slow disk":    {nodes: 3, leaderSync: slowestSync},
		"between slow disks":  {nodes: 3, leaderSync: 200 * time.Millisecond, othersSync: 200 * time.Millisecond},
		"the majority is far": {nodes: 5, delay: 100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Nodes: test.nodes}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				successor := c.Others(leader)[0]
				time.Sleep(statusKnown)
				setSyncTime(test.leaderSync, leader)
				setSyncTime(test.othersSync, c.Others(leader)...)
				for _, far := range c.Others(leader, successor) {
					c.Delay(far, leader, test.delay)
				}
				var traffic sync.WaitGroup
				traffic.Go(func() { sendFor(t, leader, 5*time.Second) })
				time.Sleep(3010 * time.Millisecond)
				if reply := leader.TransferLeadership(successor.ID); !reply.OK() {
					t.Error(reply)
				}
				traffic.Wait()
			})
		})
	}
}

// ordinary is a cluster in which nothing is sick.
type ordinary struct {
	*clustertest.Cluster
	t                *testing.T
	leader, follower *clustertest.Node
}

func (o ordinary) send() { sendFor(o.t, o.leader, sicknessNoticed) }

// writeMegabytes makes large changes for a while, one after the other.
func (o ordinary) writeMegabytes(count int) {
	var counters []string
	for i := range 20 {
		counters = append(counters, fmt.Sprintf(`"%0100d":1`, i))
	}
	operation := `{"op":"set","group":"large","counters":{` + strings.Join(counters, ",") + `}}`
	body := `{"operations":[` + strings.Repeat(operation+",", 450) + operation + `]}`
	for range count {
		if reply := o.leader.Do(http.MethodPost, "/v1/batch", body); !reply.OK() {
			o.t.Fatal(reply)
		}
		time.Sleep(time.Second)
	}
}

func TestNoFalseAlarms(t *testing.T) {
	need.Slow(t)
	for name, play := range map[string]func(ordinary){
		"equally slow disks": func(o ordinary) {
			setSyncTime(200*time.Millisecond, o.Nodes()...)
			o.send()
			setSyncTime(0, o.Nodes()...)
			o.send()
		},
		"disks of 1 and 10 ms": func(o ordinary) {
			setSyncTime(time.Millisecond, o.Nodes()...)
			setSyncTime(10*time.Millisecond, o.leader)
			o.send()
		},
		"a cheap third disk": func(o ordinary) {
			setSyncTime(100*time.Millisecond, o.follower)
			o.send()
		},
		"one stall, and then no changes": func(o ordinary) {
			o.leader.Disk().Stall(500 * time.Millisecond)
			mustIncrease(o.t, o.leader, 1)
			time.Sleep(sicknessNoticed)
		},
		"one stall of almost two seconds": func(o ordinary) {
			o.leader.Disk().Stall(1900 * time.Millisecond)
			o.send()
		},
		"a stall every minute": func(o ordinary) {
			for range 3 {
				o.leader.Disk().Stall(1500 * time.Millisecond)
				sendFor(o.t, o.leader, time.Minute)
			}
		},
		"all disks stall again and again": func(o ordinary) {
			for range 4 {
				for _, n := range o.Nodes() {
					n.Disk().Stall(1500 * time.Millisecond)
				}
				sendFor(o.t, o.leader, 5*time.Second)
			}
		},
		"only the records stall": func(o ordinary) {
			o.leader.Disk().Inject(storage.OpSet, memdisk.Fault{Hang: true})
			o.send()
		},
		"a snapshot slows the log": func(o ordinary) {
			o.leader.Disk().Inject(storage.OpCloseSnapshot, memdisk.Fault{Delay: sicknessNoticed})
			setSyncTime(200*time.Millisecond, o.leader)
			snapshot := o.leader.Process().Cluster().Raft().Snapshot()
			o.send()
			if err := snapshot.Error(); err != nil {
				o.t.Error(err)
			}
		},
		"the large writes of an import": func(o ordinary) {
			setSyncTime(100*time.Millisecond, o.leader)
			o.writeMegabytes(10)
		},
		"a catch-up": func(o ordinary) {
			o.follower.Crash()
			o.writeMegabytes(15)
			setSyncTime(450*time.Millisecond, o.follower)
			o.follower.Start()
			o.WaitAgree()
		},
		"a distant voter": func(o ordinary) {
			for _, n := range o.Others(o.follower) {
				o.Delay(n, o.follower, 50*time.Millisecond)
				o.Delay(o.follower, n, 50*time.Millisecond)
			}
			o.send()
		},
		"most writes of a surge wait for a CPU": func(o ordinary) {
			for range 30 {
				o.leader.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: 100 * time.Millisecond, Times: 3})
				sendFor(o.t, o.leader, 500*time.Millisecond)
			}
		},
		"the followers restart on slow disks": func(o ordinary) {
			setSyncTime(200*time.Millisecond, o.Nodes()...)
			for _, n := range o.Others(o.leader) {
				if err := n.Close(); err != nil {
					o.t.Error(err)
				}
				sendFor(o.t, o.leader, 5*time.Second)
				n.Start()
				sendFor(o.t, o.leader, 5*time.Second)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				sendFor(t, leader, 2*time.Second)
				term := termOf(leader)
				go wantNobodySick(t, c)
				play(ordinary{c, t, leader, c.Others(leader)[0]})
				if termOf(leader) != term {
					t.Error("the leader has changed")
				}
			})
		})
	}
}

// wantNobodySick checks the nodes until the test ends.
func wantNobodySick(t *testing.T, c *clustertest.Cluster) {
	for {
		select {
		case <-t.Context().Done():
			return
		case <-time.After(250 * time.Millisecond):
		}
		for _, n := range c.Nodes() {
			if p := n.Process(); p != nil && p.Cluster().IsSick() {
				t.Errorf("%s sends its clients away: %+v", n.ID, p.Cluster().Ready(false))
				return
			}
		}
	}
}
