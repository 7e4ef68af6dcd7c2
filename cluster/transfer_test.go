package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/replication/peer"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/pipenet"
	"tally/server"
)

// A leader that refuses every change because of a transfer that ended long ago
// (hashicorp/raft#696) ends itself. Its next process does not have the flag.
func TestLeaderStuckInATransferEndsItself(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		mustIncrease(t, leader, 1)
		if !leader.Process().Cluster().LeaveTransferFlag() {
			t.Fatal("the library has no such flag any more: transferGuard may go")
		}
		stuck := time.Now()
		c.WaitFor("a change", func() bool { return c.Others(leader)[0].Increase(group, key, 1).OK() })
		if err := leader.WaitFailure(); !strings.Contains(err.Error(), "hashicorp/raft#696") {
			t.Errorf("the leader ended itself with %v", err)
		}
		if waited := time.Since(stuck); waited > 10*time.Second {
			t.Errorf("no change for %v", waited)
		}
		leader.Start()
		c.WaitAgree()
	})
}

// A transfer to a node that cannot be reached is refused without asking the library.
// During a transfer, the library would refuse all changes.
func TestTransfersBehindAPartitionCostNothing(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		target := c.Others(leader)[0]
		c.Isolate(target)
		mustIncrease(t, leader, 1) // now the target lacks an entry
		for range 3 {
			if reply := leader.TransferLeadership(target.ID); reply.OK() {
				t.Fatalf("leadership went behind the partition: %v", reply)
			}
			start := time.Now()
			mustIncrease(t, leader, 1)
			if waited := time.Since(start); waited > 100*time.Millisecond {
				t.Errorf("the next change took %v", waited)
			}
		}
		if !leader.Running() {
			t.Fatalf("the leader ended itself with %v", leader.Failure())
		}
		c.Heal()
		c.WaitAgree()
	})
}

// Nodes that have restarted since a member was lost cannot know its clock. A new leader
// still accepts changes.
func TestLostMemberDoesNotDelayANewLeader(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n1, n2 := c.Node("n1"), c.Node("n2")
		c.WaitAgree()
		c.Isolate(c.Node("n3"))
		for _, n := range []*clustertest.Node{n1, n2} {
			n.Restart()
			c.WaitLeader(n1, n2)
		}
		for range 4 {
			for _, next := range []*clustertest.Node{n1, n2} {
				if reply := next.TransferLeadership(next.ID); !reply.OK() {
					t.Fatal(reply)
				}
				began := time.Now()
				mustIncrease(t, next, 1)
				if waited := time.Since(began); waited > 100*time.Millisecond {
					t.Errorf("the first change took %v", waited)
				}
			}
		}
	})
}

// A failed transfer can take as long as opening a connection and waiting for an answer. The leader
// must not take this for the stuck flag, and continues.
func TestSlowTransferEndsNobody(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		target := c.Others(leader)[0]
		c.WaitAgree()
		c.Reset(leader, target) // so that a connection has to be opened
		c.Delay(leader, target, 480*time.Millisecond)
		time.Sleep(3 * time.Second)

		// The target has reported its status by then, and no message of the transfer has reached it.
		time.AfterFunc(900*time.Millisecond, func() { c.Cut(leader, target) })
		transferred := make(chan clustertest.Reply, 1)
		go func() { transferred <- leader.TransferLeadership(target.ID) }()
		time.Sleep(500 * time.Millisecond) // the transfer has begun: from here on the library refuses changes
		changed := make(chan clustertest.Reply, 1)
		go func() { changed <- leader.Increase(group, key, 1) }()
		if reply := <-transferred; reply.OK() {
			t.Fatalf("leadership was transferred: %v; the test shows nothing", reply)
		}
		if reply := <-changed; !reply.OK() {
			t.Errorf("a change: %v", reply)
		}
		if failure := leader.Failure(); failure != nil {
			t.Errorf("the leader ended itself: %v", failure)
		}
		c.Heal()
	})
}

// The target has applied all committed entries, but needs many seconds to store the uncommitted
// ones. A second transfer would make the library refuse changes until then.
func TestTransfersToASlowVoterEndNobody(t *testing.T) {
	oneByOne := func(config *server.Config) { config.AppendEntriesMax = 1 }
	clustertest.Run(t, clustertest.Options{Configure: oneByOne}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		slow, fast := c.Others(leader)[0], c.Others(leader)[1]
		c.WaitAgree()
		time.Sleep(time.Second) // all connections open first, because the lag would also delay their hellos
		var queued time.Duration
		c.Network().Lag(leader.ID, slow.ID, func(bytes int) pipenet.Lag {
			const heartbeatBytesMax, statusBytesMin = 60, 300
			if bytes <= heartbeatBytesMax || bytes >= statusBytesMin {
				return pipenet.Lag{}
			}
			queued += 100 * time.Millisecond
			return pipenet.Lag{Delay: queued}
		})
		c.Cut(leader, fast)
		changes := newTally(t)
		for range 150 {
			changes.send(leader)
		}
		time.Sleep(200 * time.Millisecond) // the leader has begun to send all entries
		for range 2 {
			if reply := leader.TransferLeadership(slow.ID); !strings.Contains(reply.String(), "lacks part of the log") {
				t.Fatalf("the transfer was not refused: %v", reply)
			}
		}
		c.Heal()
		c.Network().Lag(leader.ID, slow.ID, nil)
		changes.wait()
		mustIncrease(t, leader, 1)
		c.WaitAgree()
	})
}

// A leader that stops transfers leadership to a node that is up.
func TestCleanStopHandsOverToANodeThatIsThere(t *testing.T) {
	for _, gone := range []int{0, 1} {
		clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			leader := c.WaitLeader()
			c.WaitAgree()
			stays := c.Others(leader)[1-gone]
			c.Isolate(c.Others(leader)[gone])
			start := time.Now()
			if err := leader.Close(); err != nil {
				t.Error(err)
			}
			if stays.LeaderID() != stays.ID {
				t.Errorf("%s does not lead after %s has stopped", stays.ID, leader.ID)
			}
			if took := time.Since(start); took > 2*time.Second {
				t.Errorf("stopping took %v", took)
			}
		})
	}
}

// A distant member forwards changes to the old leader until the new one has connected to it.
func TestCleanStopWaitsForADistantMember(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const latency = 40 * time.Millisecond
		leader, distant := c.WaitLeader(), c.Add("n4")
		for _, n := range c.Others(distant) {
			c.Delay(n, distant, latency)
			c.Delay(distant, n, latency)
		}
		distant.Configure(func(config *server.Config) { config.Join, config.NonVoter = []string{"n1:9101"}, true })
		distant.Start()
		waitReady(t, c, distant)
		var clients sync.WaitGroup
		for i := range 50 {
			clients.Go(func() {
				time.Sleep(time.Duration(i) * latency / 2)
				if reply := distant.Increase(group, key, 1); !reply.OK() {
					t.Errorf("during the stop: %v", reply)
				}
			})
		}
		if err := leader.Close(); err != nil {
			t.Error(err)
		}
		clients.Wait()
	})
}

// When all nodes stop at once, the new leader may end before it leads. The others must not
// wait for it.
func TestCleanStopDoesNotWaitForASuccessorThatIsGone(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		for _, other := range c.Others(leader) {
			c.Delay(other, leader, 50*time.Millisecond)
		}
		start := time.Now()
		stopped := make(chan error, 1)
		go func() { stopped <- leader.Close() }()
		// Leadership is given up, and no node knows the successor yet.
		c.WaitFor("the end of a term", func() bool { return leader.LeaderID() == "" })
		for _, other := range c.Others(leader) {
			other.Kill()
		}
		if err := <-stopped; err != nil {
			t.Error(err)
		}
		if took := time.Since(start); took > 3*time.Second {
			t.Errorf("stopping took %v", took)
		}
	})
}

// A stopping node that is elected transfers leadership at once. Until then it accepts no changes, and
// its own reads wait for the next leader.
func TestNodeThatStopsDoesNotLead(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 5}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		stopping := c.Others(leader)[0]
		rest := c.Others(leader, stopping)
		for _, n := range rest {
			c.Delay(n, leader, 300*time.Millisecond) // the read below takes as long
		}
		read := make(chan int, 1)
		handler := stopping.Process().Handler()
		go func() {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/groups/"+group+"/counters", nil))
			read <- w.Code
		}()
		synctest.Wait()
		start := time.Now()
		stopped := make(chan error, 1)
		go func() { stopped <- stopping.Close() }()
		synctest.Wait()
		leader.TransferLeadership(stopping.ID)
		if !strings.Contains(c.Log(), stopping.ID+".raft: entering leader state") {
			t.Fatalf("%s was not elected: the test shows nothing", stopping.ID)
		}
		for _, n := range rest {
			c.Delay(n, leader, 0)
		}
		mustIncrease(t, rest[0], 1)
		if err := <-stopped; err != nil {
			t.Error(err)
		}
		if status := <-read; status != http.StatusOK {
			t.Errorf("the read was answered with status %d", status)
		}
		if took := time.Since(start); took > server.Default().RequestTimeout {
			t.Errorf("stopping took %v", took)
		}
	})
}

// While all nodes stop, each new leader is a node that is also about to stop.
func TestAllNodesStopAtOnce(t *testing.T) {
	for range 5 {
		clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			var clients, stopping sync.WaitGroup
			for _, n := range c.Nodes() {
				for _, other := range c.Others(n) {
					c.Delay(n, other, 2*time.Millisecond)
				}
				for range 4 {
					clients.Go(func() {
						for n.Running() {
							n.Read(group)
							time.Sleep(time.Millisecond)
						}
					})
				}
			}
			time.Sleep(100 * time.Millisecond)
			start := time.Now()
			for _, n := range c.Nodes() {
				stopping.Go(func() {
					if err := n.Close(); err != nil {
						t.Errorf("closing %s: %v", n.ID, err)
					}
				})
			}
			stopping.Wait()
			if took := time.Since(start); took > server.Default().RequestTimeout {
				t.Errorf("stopping took %v", took)
			}
			clients.Wait()
		})
	}
}

// Writing a large snapshot to a slow disk takes minutes.
func TestCleanStopDoesNotWaitForASnapshot(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSnapshotsNow(5)}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Node("n1")
		for batch := range 5 {
			var operations []string
			for i := range counter.BatchOperationsMax {
				operations = append(operations, fmt.Sprintf(`{"op":"set","group":"%045d","counters":{"a":1}}`, batch*counter.BatchOperationsMax+i))
			}
			if reply := n.Do(http.MethodPost, "/v1/batch", batchOf(operations)); !reply.OK() {
				t.Fatal(reply)
			}
		}
		n.Disk().Inject(storage.OpWriteSnapshot, memdisk.Fault{Delay: time.Second})
		for range 30 {
			mustIncrease(t, n, 1)
		}
		written := n.Disk().Calls(storage.OpWriteSnapshot)
		c.WaitFor("a snapshot", func() bool { return n.Disk().Calls(storage.OpWriteSnapshot) > written })
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		n.Disk().Heal()
		n.Start()
		c.WaitAgree()
	})
}

// A leader has messages in flight to a node that does not answer, each with its own
// timeout. A clean stop waits for none of them.
func TestCleanStopDoesNotWaitForANodeThatDoesNotAnswer(t *testing.T) {
	for since := time.Duration(0); since < 3*time.Second; since += 300 * time.Millisecond {
		clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			leader := c.WaitLeader()
			c.WaitAgree()
			c.Isolate(c.Others(leader)[0])
			time.Sleep(since)
			start := time.Now()
			if err := leader.Close(); err != nil {
				t.Errorf("%v after the cut: %v", since, err)
			}
			if took := time.Since(start); took > time.Second {
				t.Errorf("%v after the cut stopping took %v", since, took)
			}
		})
	}
}

// The target may act on the request after the library has given up. So the error must not
// say that leadership certainly stays.
func TestTransferThatComesLateIsNotDefinite(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		target := c.Others(leader)[0]
		c.WaitAgree()
		c.Delay(leader, target, 400*time.Millisecond)
		time.Sleep(2 * time.Second)
		reply := leader.TransferLeadership(target.ID)
		if reply.OK() {
			t.Fatalf("%v: the test shows nothing", reply)
		}
		time.Sleep(time.Second)
		if now := c.WaitLeader(); now == leader {
			t.Fatal("leadership stayed: the test shows nothing")
		}
		if reply.Definite {
			t.Errorf("leadership was transferred after %v", reply)
		}
	})
}

// The leader has an idle connection to each node that voted for it. The connection to a
// node that has restarted since is dead.
func TestLeadershipGoesToANodeThatHasStartedAgain(t *testing.T) {
	for _, restart := range []func(*clustertest.Node){(*clustertest.Node).Restart, func(n *clustertest.Node) {
		n.Crash()
		n.Start()
	}} {
		clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			for range 3 {
				leader := c.WaitLeader()
				for _, n := range c.Others(leader) {
					restart(n)
					c.WaitAgree()
					if reply := leader.TransferLeadership(n.ID); !reply.OK() {
						t.Errorf("handing over to %s, which has started again: %v", n.ID, reply)
					}
					c.WaitLeader()
					if reply := n.TransferLeadership(leader.ID); !reply.OK() {
						t.Errorf("handing back: %v", reply)
					}
				}
			}
		})
	}
}

// The target reaches only the leader. Its election ends the leader's term, but it cannot win.
func TestTransferFailsIfAnotherNodeWins(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 5}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		leader := c.WaitLeader()
		target := c.Others(leader)[0]
		rest := c.Others(leader, target)
		for _, n := range rest {
			c.Cut(target, n)
			c.Cut(leader, n) // otherwise the leader would be elected again
		}
		transferred := make(chan clustertest.Reply, 1)
		go func() { transferred <- leader.TransferLeadership(target.ID) }()
		winner := c.WaitLeader(rest...)
		c.Network().Heal(leader.ID, winner.ID)
		if reply := <-transferred; reply.OK() || reply.Definite {
			t.Errorf("%s leads after a transfer to %s: %v", winner.ID, target.ID, reply)
		}
	})
}

// firewall is a network that does not open connections to blocked addresses.
type firewall struct {
	peer.Network
	blocks func(address string) bool
}

func (f firewall) Dial(ctx context.Context, address string) (net.Conn, error) {
	if f.blocks(address) {
		return nil, errors.New("blocked by a firewall")
	}
	return f.Network.Dial(ctx, address)
}

// The leader is at a site that accepts no connections from the majority.
func TestLeaderBehindAFirewallHandsOver(t *testing.T) {
	for name, nodes := range map[string]int{"and cut off from a voter": 3, "with another voter": 5} {
		t.Run(name, func(t *testing.T) {
			var site sync.Map // peer addresses
			inside := func(address string) bool { _, ok := site.Load(address); return ok }
			configure := func(config *server.Config) {
				from := config.PeerAddr
				config.Network = firewall{config.Network, func(to string) bool { return inside(to) && !inside(from) }}
			}
			clustertest.Run(t, clustertest.Options{Nodes: nodes, Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
				c.WaitAgree()
				leader := c.WaitLeader()
				majority := c.Others(leader)
				site.Store(leader.ID+":9101", true)
				if nodes == 5 {
					site.Store(majority[0].ID+":9101", true)
					majority = majority[1:]
				} else {
					c.Cut(leader, majority[0])
				}
				for _, n := range majority {
					c.Reset(leader, n)
				}
				for _, n := range majority {
					c.WaitFor(n.ID+" to accept changes", func() bool { return n.Increase(group, key, 1).OK() })
				}
			})
		})
	}
}

// The target ends the leader's term but cannot win, and the leader is elected again. Other
// membership requests wait until the transfer has failed.
func TestTransferFailsIfTheLeaderIsElectedAgain(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 5}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		leader := c.WaitLeader()
		for _, from := range c.Others(leader) {
			for _, to := range c.Others(leader, from) {
				c.Cut(from, to)
			}
		}
		began := time.Now()
		reply := leader.TransferLeadership("")
		if took := time.Since(began); reply.OK() || took >= server.Default().RequestTimeout {
			t.Errorf("after %v: %v", took, reply)
		}
	})
}

// One follower cannot forward changes. The other could, but does not learn who leads.
func TestLeaderWithOneWayConnectionsHandsOver(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		leader := c.WaitLeader()
		majority := c.Others(leader)
		c.Network().Block(majority[0].ID, leader.ID, true)
		c.Network().Block(leader.ID, majority[1].ID, true)
		for _, n := range majority {
			c.Reset(leader, n)
		}
		for _, n := range majority {
			c.WaitFor(n.ID+" to accept changes", func() bool { return n.Increase(group, key, 1).OK() })
		}
	})
}
