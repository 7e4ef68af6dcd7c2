package cluster_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/cluster"
	"tally/counter"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// slowestSync is the sync time up to which the default settings must work.
const slowestSync = 300 * time.Millisecond

// statusKnown is the time in which the nodes learn of each other's status.
const statusKnown = 3 * time.Second

func setSyncTime(syncTime time.Duration, nodes ...*clustertest.Node) {
	for _, n := range nodes {
		n.Disk().SetSyncTime(syncTime)
	}
}

// sendFor sends ten changes per second to a node, without idempotency keys. All must succeed.
func sendFor(t *testing.T, n *clustertest.Node, length time.Duration) {
	t.Helper()
	changes := newTally(t)
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		changes.send(n)
	}
	changes.wait()
	if changes.unknown > 0 || len(changes.codes) > 0 {
		t.Errorf("%d changes have an unknown outcome, and these were refused: %v", changes.unknown, changes.codes)
	}
}

func termOf(n *clustertest.Node) uint64 { return n.Process().Cluster().Raft().CurrentTerm() }

func isReady(n *clustertest.Node) bool { return n.Do(http.MethodGet, "/readyz", "").OK() }

func TestSlowDisksBootstrapServeAndFailOver(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		setSyncTime(slowestSync, c.Nodes()...)
		for _, n := range c.Nodes() {
			n.Start()
		}
		for range 2 {
			leader := c.WaitLeader()
			term := termOf(leader)
			sendFor(t, leader, 10*time.Second)
			if termOf(leader) != term {
				t.Errorf("%d nodes did not keep their leader", len(c.Running()))
			}
			if got := leader.Process().Cluster().Raft().ReloadableConfig().ElectionTimeout; got != server.Default().ElectionTimeout {
				t.Errorf("the election timeout stays at %v", got)
			}
			leader.Crash()
		}
	})
}

func TestClusterThatServesOnSlowDisksElectsAfterAStall(t *testing.T) {
	need.Slow(t)
	for _, syncTime := range []time.Duration{550 * time.Millisecond, time.Second} {
		t.Run(syncTime.String(), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				term := termOf(leader)
				setSyncTime(syncTime, c.Nodes()...)
				sendFor(t, leader, 8*time.Second)
				leader.Disk().Stall(15 * time.Second)
				leader.Increase(group, key, 1)
				time.Sleep(3 * time.Minute) // each split vote costs up to 16 syncs
				successor := c.WaitLeader()
				if termOf(successor) == term {
					t.Fatal("the stall has caused no election")
				}
				sendFor(t, successor, statusKnown)
			})
		})
	}
}

func TestFirstElectionTimeoutFitsTheSyncs(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		follower := c.Others(leader)[0]
		want := func(when string, timeout time.Duration) {
			t.Helper()
			if got := follower.Process().Cluster().Raft().ReloadableConfig().ElectionTimeout; got != timeout {
				t.Errorf("%s, the election timeout is %v; want %v", when, got, timeout)
			}
		}
		setSyncTime(slowestSync, c.Nodes()...)
		sendFor(t, leader, 4*time.Second)
		want("on slow disks", 8*slowestSync)

		setSyncTime(0, c.Nodes()...)
		sendFor(t, leader, 4*time.Second)
		time.Sleep(statusKnown)
		follower.Disk().Stall(1500 * time.Millisecond)
		mustIncrease(t, leader, 1)
		time.Sleep(statusKnown)
		want("after one stall of a quick disk", server.Default().ElectionTimeout)
	})
}

// No later write shows a quiet cluster that its disks have recovered.
func TestPastStallsDoNotDelayTheElectionOfAQuietCluster(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		time.Sleep(statusKnown)
		for range 2 {
			for _, n := range c.Nodes() {
				n.Disk().Stall(3 * time.Second)
			}
			leader.Increase(group, key, 1)
			time.Sleep(10 * time.Second)
		}
		time.Sleep(30 * time.Second)
		for _, n := range c.Nodes() {
			if got := n.Process().Cluster().Raft().ReloadableConfig().ElectionTimeout; got != server.Default().ElectionTimeout {
				t.Errorf("the election timeout of %s stays at %v", n.ID, got)
			}
		}
	})
}

func TestStallOfAllDisksStopsNobody(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Nodes: nodes}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				sendFor(t, leader, 2*time.Second)
				term := termOf(leader)
				for _, n := range c.Nodes() {
					n.Disk().Stall(20 * time.Second)
				}
				go leader.Increase(group, key, 1)
				time.Sleep(17 * time.Second)
				asked := time.Now()
				for _, n := range c.Nodes() {
					member, _ := leader.Member(n.ID)
					if !member.Reachable || !isReady(n) || !n.Read(group).OK() || !n.Do(http.MethodGet, "/metrics", "").OK() {
						t.Errorf("%s does not serve what needs no disk", n.ID)
					}
				}
				if waited := time.Since(asked); waited > 100*time.Millisecond {
					t.Errorf("these requests took %v", waited)
				}
				sendFor(t, leader, 5*time.Second)
				if len(c.Running()) != nodes || termOf(leader) != term {
					t.Error("a node has exited, or the leader has changed")
				}
			})
		})
	}
}

func TestLeaderWhoseDiskHangsGivesWay(t *testing.T) {
	change := func(c *clustertest.Cluster, leader *clustertest.Node) { leader.Increase(group, key, 1) }
	// Raft syncs a configuration before it sends it.
	removal := func(c *clustertest.Cluster, leader *clustertest.Node) { leader.RemoveMember(c.Others(leader)[0].ID) }
	for name, test := range map[string]struct {
		nodes int
		write func(*clustertest.Cluster, *clustertest.Node)
	}{
		"three voters":    {3, change},
		"five voters":     {5, change},
		"a configuration": {3, removal},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Nodes: test.nodes}, func(t *testing.T, c *clustertest.Cluster) {
				c.WaitAgree()
				old := c.WaitLeader()
				time.Sleep(statusKnown)
				old.Disk().Stall(time.Hour)
				stalled := time.Now()
				go test.write(c, old)
				time.Sleep(3 * time.Second) // until the followers know that it is gone
				for _, n := range c.Others(old) {
					mustIncrease(t, n, 1)
				}
				err := old.WaitFailure()
				if lived := time.Since(stalled); !errors.Is(err, storage.ErrTimeout) || lived.Round(time.Second) != 30*time.Second {
					t.Errorf("it has exited after %v with %v", lived, err)
				}
			})
		})
	}
}

// Raft syncs a configuration on its main goroutine, so this leader cannot step down and end its changes.
func TestLeaderThatHangsInAChangeOfMembersReleasesForwardedChanges(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		old := c.WaitLeader()
		time.Sleep(statusKnown)
		old.Disk().Stall(10 * time.Second)
		go old.RemoveMember(c.Others(old)[0].ID)

		var acknowledged, unknown atomic.Int64
		var callers sync.WaitGroup
		for i := range 20 {
			time.Sleep(100 * time.Millisecond)
			header := map[string]string{}
			keyed := i%2 == 0
			if keyed {
				header["Idempotency-Key"] = fmt.Sprint("change-", i)
			}
			callers.Go(func() {
				began := time.Now()
				reply := c.Others(old)[1].DoWith(header, http.MethodPost, "/v1/groups/"+group+"/counters/"+key+"/increase", "")
				switch took := time.Since(began); {
				case reply.OK():
					acknowledged.Add(1)
				case !keyed && reply.Code == counter.OutcomeUnknown && took < 2500*time.Millisecond:
					unknown.Add(1)
				default:
					t.Errorf("change %d, after %v: %v", i, took, reply)
				}
			})
		}
		callers.Wait()
		waitReady(t, c, old)
		c.WaitAgree()
		if extra := old.Read(group).Counters[key] - acknowledged.Load(); extra < 0 || extra > unknown.Load() {
			t.Errorf("the counter is off by %d, with %d unknown outcomes", extra, unknown.Load())
		}
	})
}

func TestLeaderThatIsNeededWaitsForItsDisk(t *testing.T) {
	for name, harm := range map[string]func(c *clustertest.Cluster, a, b *clustertest.Node){
		"a follower is down": func(_ *clustertest.Cluster, a, _ *clustertest.Node) { a.Crash() },
		"the followers are split": func(c *clustertest.Cluster, a, b *clustertest.Node) {
			c.Cut(a, b)
			time.Sleep(5 * time.Second)
		},
		"the followers stall one change later": func(_ *clustertest.Cluster, a, b *clustertest.Node) {
			time.AfterFunc(50*time.Millisecond, func() {
				a.Disk().Stall(4 * time.Second)
				b.Disk().Stall(4 * time.Second)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				time.Sleep(statusKnown)
				harm(c, c.Others(leader)[0], c.Others(leader)[1])
				leader.Disk().Stall(4 * time.Second)
				sendFor(t, leader, 5*time.Second)
			})
		})
	}
}

func TestHungNodeHoldsNoCaller(t *testing.T) {
	for name, leads := range map[string]bool{"the leader": true, "a follower": false} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				sendFor(t, leader, statusKnown)
				hung := leader
				if !leads {
					hung = c.Others(leader)[0]
				}
				const query = `{"reads":[{"group":"` + group + `"}]}`
				watchEnded, takeAll := make(chan bool, 2), func(clustertest.Message) bool { return true }
				go func() { watchEnded <- hung.Stream("/v1/groups/"+group+"/watch", "", takeAll) }()
				go func() { watchEnded <- hung.StreamQuery(nil, "/v1/query", query, takeAll) }()
				time.Sleep(100 * time.Millisecond)
				hung.Disk().Stall(10 * time.Second)
				stalled := time.Now()
				answered := make(chan clustertest.Reply, 1)
				go func() { answered <- leader.Increase(group, key, 1) }()
				time.Sleep(100 * time.Millisecond)
				if len(watchEnded) > 0 {
					t.Fatal("the watch has ended early")
				}
				<-answered
				for range 2 { // one read waits already, and one comes later
					if reply := hung.Read(group); reply.Code != counter.NoLeader || !strings.Contains(reply.Detail, "disk") {
						t.Errorf("a read: %v", reply)
					}
				}
				// A follower still knows its leader, and needs no disk to forward a change.
				if reply := hung.Increase(group, key, 1); reply.OK() == leads || leads && !reply.Definite {
					t.Errorf("a change: %v", reply)
				}
				<-watchEnded
				<-watchEnded
				if held := time.Since(stalled); held > 2500*time.Millisecond {
					t.Errorf("callers were held for %v", held)
				}
				if isReady(hung) || !hung.Process().Cluster().IsSick() || !hung.ReadStale(group).OK() {
					t.Error("it must be unready and sick, and serve stale reads")
				}
				wantCondition(t, hung, "hung")
				retries := map[string]string{"X-Tally-Proxy-Retries": "true"}
				if reply := hung.DoWith(retries, http.MethodGet, "/v1/groups/"+group+"/counters", ""); reply.Status != http.StatusBadGateway {
					t.Errorf("nginx would not retry %v", reply)
				}
				if _, master, _ := hung.Process().Cluster().RedisAddrs(); master != "" {
					t.Errorf("it keeps its Redis clients, and names the master %s", master)
				}
				waitReady(t, c, hung)
				mustIncrease(t, hung, 1)
				c.WaitAgree()
			})
		})
	}
}

func TestHungNodeStops(t *testing.T) {
	for name, changes := range map[string]int{"Raft waits": 1, "only the records wait": 0} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				c.WaitAgree()
				leader := c.WaitLeader()
				hung := c.Others(leader)[0]
				hung.Disk().Stall(20 * time.Second)
				for range changes {
					mustIncrease(t, leader, 1)
				}
				stopping, began := hung.Process().Cluster(), time.Now()
				err := hung.Close()
				if took := time.Since(began); !errors.Is(err, cluster.ErrStillRunning) || took > server.Default().ShutdownTimeout {
					t.Errorf("after %v: %v", took, err)
				}
				<-stopping.RaftEnded()
			})
		})
	}
}

func TestIdleLeaderKeepsAShortLease(t *testing.T) {
	short := func(config *server.Config) {
		withDefaultCommitTimeout(config)
		config.LeaderLeaseTimeout = 50 * time.Millisecond
	}
	clustertest.Run(t, clustertest.Options{Configure: short}, func(t *testing.T, c *clustertest.Cluster) {
		term := termOf(c.WaitLeader())
		time.Sleep(10 * time.Second)
		if now := termOf(c.WaitLeader()); now != term {
			t.Errorf("the term has risen from %d to %d", term, now)
		}
	})
}
