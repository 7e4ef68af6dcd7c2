package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/internal/replication/storage"
	"tally/internal/system/certs"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/server"
)

func TestJoinedNodeBecomesAVoter(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		mustIncrease(t, leader, 1)
		n4 := joining(c, "n4", c.Others(leader)[0].ID+":9101") // a follower passes the request on
		waitVoter(t, c, "n4")
		mustIncrease(t, n4, 1)
		c.WaitAgree()

		// n4 counts for the majority: with it, the cluster survives the loss of two of
		// five.
		c.Node("n1").Crash()
		c.WaitLeader()
		mustIncrease(t, n4, 1)
		n4.Restart() // a node with data does not ask the addresses in Join again
		c.WaitLeader()
		if reply := n4.Read(group); reply.Counters[key] != 3 {
			t.Errorf("n4 reads %v, want 3", reply)
		}
	})
}

// The log has been compacted, so the new node needs a snapshot. It votes only once it has
// it.
func TestJoinThroughASnapshot(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		for range 100 {
			mustIncrease(t, c.Node("n1"), 1)
		}
		waitSnapshot(c, c.Running()...)
		n4 := joining(c, "n4", "n1:9101")
		waitVoter(t, c, "n4")
		if n4.Disk().Calls(storage.OpCloseSnapshot) == 0 {
			t.Error("n4 came in without a snapshot: the test shows nothing")
		}
		if reply := n4.Read(group); reply.Counters[key] != 100 {
			t.Errorf("n4 reads %v, want 100", reply)
		}
		c.WaitAgree()
	})
}

// A new node that the leader cannot reach waits for the network. It must not end itself,
// because its next start would do the same.
func TestNewNodeWaitsUntilTheLeaderReachesIt(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		n4 := c.Add("n4")
		c.Cut(leader, n4)
		follower := c.Others(leader, n4)[0].ID + ":9101"
		n4.Configure(func(config *server.Config) { config.Join = []string{follower} })
		n4.Start()
		c.WaitFor("n4 to be told that the leader does not reach it", func() bool {
			_, why := n4.Ready("member")
			return strings.Contains(why, "answers at n4:9101")
		})
		c.Heal()
		waitVoter(t, c, "n4")
		mustIncrease(t, n4, 1)
	})
}

// Each node has two ports, and --join needs the one for nodes.
func TestJoinAtThePortForClients(t *testing.T) {
	dir := t.TempDir()
	if err := certs.Make(dir, []string{"n1"}, nil); err != nil {
		t.Fatal(err)
	}
	withHTTPS := func(c *server.Config) {
		c.HTTPTLSCert, c.HTTPTLSKey = certs.CertFile(dir, "n1"), certs.KeyFile(dir, "n1")
	}
	for _, options := range []clustertest.Options{{}, {TLS: true}, {Configure: withHTTPS}, {TLS: true, Configure: withHTTPS}} {
		t.Run(fmt.Sprintf("TLS between nodes %v, for clients %v", options.TLS, options.Configure != nil), func(t *testing.T) {
			options.Nodes = 1
			clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
				wantRefusal(t, joining(c, "n2", "n1:8101"), "n1:8101 in --join is the port for clients")
			})
		})
	}
}

// A caller of the HTTP API learns neither from the text nor from the time of the answer which ports
// are open in the network of the nodes.
func TestAddingMembersDoesNotRevealPorts(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		answer := func(address string) (detail string, took time.Duration) {
			began := time.Now()
			reply := leader.AddMember("n4", address)
			if reply.Code != counter.InvalidRequest {
				t.Errorf("%s: got %v", address, reply)
			}
			return strings.ReplaceAll(reply.Detail, address, "ADDRESS"), time.Since(began)
		}
		open, tookOpen := answer(leader.ID + ":8101")
		closed, tookClosed := answer(leader.ID + ":8102")
		if open != closed || tookOpen != tookClosed {
			t.Errorf("an open port answers after %v: %s\na closed one after %v: %s", tookOpen, open, tookClosed, closed)
		}
	})
}

// A node that joins without a vote gets none, however often it starts, until somebody adds
// it as a voter.
func TestNodeJoinsWithoutAVote(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) { config.Join, config.NonVoter = []string{"n1:9101"}, true })
		n4.Start()
		for range 2 {
			c.WaitFor("n4 to count", func() bool { return n4.Increase(group, key, 1).OK() })
			time.Sleep(10 * time.Second)
			if m, ok := leader.Member("n4"); !ok || m.Voter {
				t.Fatalf("n4 is a member: %v, and votes: %v", ok, m.Voter)
			}
			n4.Restart()
		}
		if reply := leader.AddMember("n4", "n4:9101"); !reply.OK() {
			t.Fatal(reply)
		}
		waitVoter(t, c, "n4")
		n4.Restart()
		mustIncrease(t, leader, 1)
		c.WaitAgree()
		if m, _ := leader.Member("n4"); !m.Voter {
			t.Error("n4 lost its vote by starting again")
		}
	})
}

// A node that cannot catch up stays a non-voter. As a voter it would delay every commit.
func TestSlowNewNodeDoesNotVote(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		for range 50 {
			mustIncrease(t, leader, 1)
		}
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) {
			config.Join = []string{leader.ID + ":9101"}
		})
		n4.Disk().Inject(storage.OpStoreLogs, hangs)
		n4.Start()
		c.WaitFor("n4 to be a member", func() bool { _, ok := leader.Member("n4"); return ok })
		time.Sleep(20 * time.Second)
		if m, _ := leader.Member("n4"); m.Voter {
			t.Fatal("n4 votes and has stored nothing")
		}
		n4.Disk().Heal()
		waitVoter(t, c, "n4")
		c.WaitAgree()
	})
}

// The leader loses leadership after it has added a node as a non-voter, and before it can
// make it a voter. The cluster has changed, so the error must not be definite.
func TestHalfAddedMemberIsNoDefiniteError(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		others := c.Others(leader)
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) { config.Join = []string{"nobody:9101"} })
		n4.Start()
		c.Delay(n4, leader, 100*time.Millisecond) // the leader learns late that n4 has caught up
		replies := make(chan clustertest.Reply, 1)
		go func() { replies <- leader.AddMember("n4", "n4:9101") }()
		c.WaitFor("n4 to be a member", func() bool { _, ok := others[0].Member("n4"); return ok })
		c.Isolate(leader)
		c.WaitLeader(others...)
		c.Network().Heal(leader.ID, n4.ID)
		c.Network().Heal(n4.ID, leader.ID)
		if reply := <-replies; reply.Code != counter.OutcomeUnknown || reply.Definite {
			t.Errorf("the leader that is cut off answers %v", reply)
		}
		if m, ok := others[0].Member("n4"); !ok || m.Voter {
			t.Errorf("n4 is a member: %v, and votes: %v; the test shows nothing", ok, m.Voter)
		}
		c.Heal()
		if reply := leader.AddMember("n4", "n4:9101"); !reply.OK() {
			t.Error(reply)
		}
		waitVoter(t, c, "n4")
	})
}

// The leader is cut off just before it promotes a new node. The client gives up, and repeats its
// request while the uncommitted promotion is in the leader's configuration.
func TestUncommittedPromotionIsNotAcknowledged(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		n4 := c.Add("n4")
		joinThrough(n4, "nobody:9101")
		n4.Start()
		c.Delay(n4, leader, 30*time.Millisecond) // the leader learns late that n4 has caught up
		node := leader.Process().Cluster()
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _, _ = node.AddMember(ctx, counter.NewMember{ID: "n4", PeerAddr: "n4:9101", Voter: true}) }()
		c.WaitFor("n4 to be a non-voter", func() bool { return node.ConfigurationIndex() > 1 })
		c.Isolate(leader, n4)
		c.WaitFor("the promotion", func() bool {
			return node.Raft().GetConfiguration().Configuration().Servers[3].Suffrage == raft.Voter
		})
		cancel()
		if reply := leader.AddMember("n4", "n4:9101"); reply.OK() {
			t.Error("the promotion was acknowledged without a majority")
		}
	})
}

// The request to add a node ends while the leader writes the new configuration. A removal begins
// before that write has ended, so it does not find the node among the members.
func TestRemovalOvertakesAnAddition(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const write = 200 * time.Millisecond
		leader := c.WaitLeader()
		joining(c, "n4", "nobody:9101")
		leader.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: write, Times: 2})
		ctx, cancel := context.WithTimeout(t.Context(), write+write/2)
		defer cancel()
		_, err := leader.Process().Cluster().AddMember(ctx, counter.NewMember{ID: "n4", PeerAddr: "n4:9101"})
		if !errors.Is(err, counter.OutcomeUnknown) {
			t.Fatalf("the addition has ended with %v; the test shows nothing", err)
		}
		if reply := leader.RemoveMember("n4"); !reply.OK() {
			t.Fatal(reply)
		}
		if _, ok := leader.Member("n4"); ok {
			t.Error("n4 is still a member")
		}
	})
}

func TestRemovedFollowerIsGone(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		gone, stays := c.Others(leader)[0], c.Others(leader)[1]
		for range 2 { // removing again is harmless
			if reply := stays.RemoveMember(gone.ID); !reply.OK() {
				t.Fatalf("removing %s: %v", gone.ID, reply)
			}
		}
		mustIncrease(t, stays, 1)
		c.WaitAgree(leader, stays)
		if _, ok := leader.Member(gone.ID); ok {
			t.Errorf("%s is still a member", gone.ID)
		}
		if reply := leader.AddMember(gone.ID, gone.ID+":9101"); reply.OK() {
			t.Errorf("%s could be added again: %v", gone.ID, reply)
		}
		// Its ID cannot return with another disk either.
		gone.Wipe()
		gone.Configure(func(config *server.Config) {
			config.InitialCluster, config.Join = nil, []string{leader.ID + ":9101"}
		})
		gone.Start()
		wantRefusal(t, gone, "was removed from the cluster")
		if leader.LeaderID() != leader.ID {
			t.Error("the removed node disturbed the leader")
		}
	})
}

// A removed node answers at once, so that its client has time left for another node. The client
// knows that nothing was changed.
func TestRemovedNodeSaysSoAtOnce(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		gone, stays := c.Others(leader)[0], c.Others(leader)[1]
		if reply := leader.RemoveMember(gone.ID); !reply.OK() {
			t.Fatalf("removing %s: %v", gone.ID, reply)
		}
		c.WaitFor(gone.ID+" to hear from no leader", func() bool { return gone.LeaderID() == "" })
		asks := map[string]func() clustertest.Reply{
			"change":  func() clustertest.Reply { return gone.Increase(group, key, 1) },
			"read":    func() clustertest.Reply { return gone.Read(group) },
			"removal": func() clustertest.Reply { return gone.RemoveMember(stays.ID) },
		}
		for name, ask := range asks {
			began := time.Now()
			reply := ask()
			if waited := time.Since(began); waited > time.Second {
				t.Errorf("%s: answered after %v", name, waited)
			}
			if reply.Code != counter.NoLeader || !reply.Definite || !strings.Contains(reply.String(), gone.ID+" was removed from the cluster") || !saysRemoved(reply) {
				t.Errorf("%s: %v, want no_leader that says why", name, reply)
			}
		}
		if ready := gone.Do(http.MethodGet, "/readyz", ""); !strings.Contains(string(ready.Body), "was removed from the cluster") {
			t.Errorf("/readyz does not say why: %v %s", ready, ready.Body)
		}
	})
}

func TestRemovedLeaderHandsOver(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		old := c.WaitLeader()
		others := c.Others(old)
		if reply := others[0].RemoveMember(old.ID); !reply.OK() {
			t.Fatalf("removing the leader: %v", reply)
		}
		leader := c.WaitLeader(others...)
		mustIncrease(t, leader, 1)
		c.WaitAgree(others...)
		if _, ok := leader.Member(old.ID); ok {
			t.Errorf("%s is still a member", old.ID)
		}
		// Two voters are left. Remove one more.
		if reply := leader.RemoveMember(c.Others(old, leader)[0].ID); !reply.OK() {
			t.Fatalf("removing the second: %v", reply)
		}
		mustIncrease(t, leader, 1)
		reply := leader.RemoveMember(leader.ID)
		if reply.OK() || !strings.Contains(reply.Detail, "last voter") {
			t.Errorf("removing the last voter: %v", reply)
		}
		if reply := leader.TransferLeadership(""); reply.Code != counter.InvalidRequest || !strings.Contains(reply.Detail, "only voter") {
			t.Errorf("handing over from the last voter: %v", reply)
		}
	})
}

func TestRemovalThatWouldStopTheClusterIsRefused(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		stays, down := c.Others(leader)[0], c.Others(leader)[1]
		down.Crash() // it answered a moment ago
		reply := leader.RemoveMember(stays.ID)
		if reply.Code != "invalid_request" || !strings.Contains(reply.Detail, "start the others first") {
			t.Errorf("removing one of the two that run: %v", reply)
		}
		mustIncrease(t, stays, 1)
		if reply := leader.RemoveMember(down.ID); !reply.OK() {
			t.Errorf("removing the one that is down: %v", reply)
		}
		mustIncrease(t, stays, 1)
	})
}

// A voter that cannot install a snapshot still answers, but stores no further entries.
func TestVoterThatIsBehindDoesNotCountForARemoval(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		stays, behind := c.Others(leader)[0], c.Others(leader)[1]
		behind.Crash()
		for range 100 {
			mustIncrease(t, leader, 1)
		}
		waitSnapshot(c, leader)
		behind.Disk().Inject(storage.OpWriteSnapshot, memdisk.Fault{Err: errNoSpace})
		time.Sleep(time.Second) // the leader compacts its log
		behind.Start()
		c.WaitFor("a failed snapshot", func() bool { return behind.Disk().Calls(storage.OpCancelSnapshot) > 0 })
		if reply := leader.RemoveMember(stays.ID); reply.Code != "invalid_request" {
			t.Errorf("removing one of the two that have the log: %v", reply)
		}
		mustIncrease(t, stays, 1)
	})
}

// The request for one removal ends while the leader writes it. The next removal still counts that
// voter, whose answer arrives after the first removal is committed.
func TestRemovalDoesNotCountAVoterThatIsBeingRemoved(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 4}, func(t *testing.T, c *clustertest.Cluster) {
		const write = 100 * time.Millisecond
		leader := c.WaitLeader()
		c.WaitAgree()
		others := c.Others(leader)
		first, second, dead := others[0], others[1], others[2]
		dead.Crash()
		leader.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: write, Times: 1})
		ctx, cancel := context.WithTimeout(t.Context(), write/2)
		defer cancel()
		if _, err := leader.Process().Cluster().RemoveMember(ctx, first.ID); !errors.Is(err, counter.OutcomeUnknown) {
			t.Fatalf("the first removal has ended with %v; the test shows nothing", err)
		}
		c.Delay(first, leader, write)
		if reply := leader.RemoveMember(second.ID); reply.Code != counter.InvalidRequest {
			t.Errorf("the second removal has ended with %v", reply)
		}
		mustIncrease(t, leader, 1)
	})
}

func TestLeadershipGoesWhereItIsSent(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		for range 3 {
			for _, target := range c.Nodes() {
				if reply := c.Node("n1").TransferLeadership(target.ID); !reply.OK() {
					t.Fatalf("handing over to %s: %v", target.ID, reply)
				}
				if leader := c.WaitLeader(); leader != target {
					t.Fatalf("%s leads, want %s", leader.ID, target.ID)
				}
				mustIncrease(t, c.Node("n2"), 1)
			}
		}
		reply := c.Node("n1").TransferLeadership("n9")
		if reply.Code != "invalid_request" {
			t.Errorf("handing over to nobody: %v", reply)
		}
	})
}

// When the leader stops cleanly, writers wait less than for an election, which begins with
// a timeout.
func TestCleanStopHandsOver(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		for range need.ByTier(1, 5) {
			leader := c.WaitLeader()
			writer := c.Others(leader)[0]
			stop := make(chan struct{})
			var gap time.Duration
			var writing sync.WaitGroup
			writing.Go(func() {
				for last := time.Now(); ; {
					select {
					case <-stop:
						return
					case <-time.After(time.Millisecond):
					}
					if reply := writer.Increase(group, key, 1); !reply.OK() {
						t.Errorf("during the stop: %v", reply)
					}
					gap, last = max(gap, time.Since(last)), time.Now()
				}
			})
			time.Sleep(time.Second)
			if err := leader.Close(); err != nil {
				t.Errorf("closing %s: %v", leader.ID, err)
			}
			c.WaitLeader()
			time.Sleep(time.Second)
			close(stop)
			writing.Wait()
			if longest := server.Default().HeartbeatTimeout; gap >= longest {
				t.Errorf("no write for %v while %s stopped, want less than %v", gap, leader.ID, longest)
			}
			leader.Start()
		}
		c.WaitAgree()
	})
}

// A node that stops cleanly waits for the answers of other nodes. Otherwise the outcome of each
// change that it has forwarded is unknown.
func TestCleanStopAnswersRequestsInFlight(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		for _, request := range []struct{ method, path, body string }{
			{http.MethodPost, "/v1/groups/live:1/increase", `{"counters":{"likes":1}}`},
			{http.MethodGet, "/v1/groups/live:1/counters", ""},
		} {
			leader := c.WaitLeader()
			for _, n := range []*clustertest.Node{c.Others(leader)[0], leader} {
				for _, other := range c.Others(n) {
					c.Delay(other, n, 50*time.Millisecond)
				}
				answered := make(chan *httptest.ResponseRecorder, 1)
				handler := n.Process().Handler() // without a connection, which would end with the process
				go func() {
					w, r := httptest.NewRecorder(), httptest.NewRequest(request.method, request.path, strings.NewReader(request.body))
					r.Header.Set("Content-Type", "application/json")
					handler.ServeHTTP(w, r)
					answered <- w
				}()
				synctest.Wait() // it is on its way
				if err := n.Close(); err != nil {
					t.Errorf("closing %s: %v", n.ID, err)
				}
				if w := <-answered; w.Code != http.StatusOK {
					t.Errorf("%s answers %s %s with %s", n.ID, request.method, request.path, w.Body)
				}
				for _, other := range c.Others(n) {
					c.Delay(other, n, 0)
				}
				n.Start()
				c.WaitAgree() // n knows the leader then
			}
		}
	})
}

func TestMovedNodesAreFound(t *testing.T) {
	skipLibraryRace(t)
	for _, moving := range [][]string{{"n1"}, {"n1", "n2"}, {"n2", "n3"}} {
		t.Run(strings.Join(moving, " and "), func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				mustIncrease(t, c.Node("n1"), 1)
				c.WaitAgree()
				for _, id := range moving {
					c.Node(id).Crash()
					c.Node(id).Move(9201)
				}
				for _, id := range moving {
					c.Node(id).Start()
				}
				c.WaitLeader()
				mustIncrease(t, c.Node(moving[0]), 1)
				c.WaitAgree()
				for _, n := range c.Nodes() {
					for _, id := range moving {
						c.WaitFor(n.ID+" to have the new address of "+id, func() bool {
							m, ok := n.Member(id)
							return ok && m.PeerAddr == id+":9201"
						})
					}
				}
				// The new addresses are in the log, so they survive a restart of all nodes.
				for _, n := range c.Nodes() {
					n.Crash()
				}
				for _, n := range c.Nodes() {
					n.Start()
				}
				c.WaitLeader()
				mustIncrease(t, c.Node("n3"), 1)
				c.WaitAgree()
			})
		})
	}
}

// The member that a new node asks is removed before the node has caught up.
func TestMemberIsRemovedWhileANodeJoinsThroughIt(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		asked := c.Others(leader)[0]
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) {
			config.Join = []string{asked.ID + ":9101"}
		})
		n4.Disk().Inject(storage.OpStoreLogs, hangs)
		n4.Start()
		c.WaitFor("n4 to be a member", func() bool { _, ok := leader.Member("n4"); return ok })
		// The removal waits until the request of n4 has timed out, so its own timeout must end later.
		time.Sleep(time.Second)
		if reply := leader.RemoveMember(asked.ID); !reply.OK() {
			t.Fatal(reply)
		}
		n4.Disk().Heal()
		time.Sleep(20 * time.Second)
		if !n4.Running() {
			t.Errorf("n4 has ended: %v", n4.Failure())
		}
	})
}

// A voter is down while another one is replaced. Later, it and the new member are the majority.
// Only the new member can lead, so it needs the vote of a node whose log does not name it.
func TestVoterElectsAMemberThatItDoesNotKnow(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away, replaced := c.Others(leader)[0], c.Others(leader)[1]
		c.WaitAgree()
		away.Crash()
		joining(c, "n4", leader.ID+":9101")
		waitVoter(t, c, "n4")
		if reply := leader.RemoveMember(replaced.ID); !reply.OK() {
			t.Fatal(reply)
		}
		replaced.Crash()
		mustIncrease(t, leader, 1)

		leader.Crash()
		away.Start()
		c.WaitAgree()
		if reply := away.Read(group); reply.Counters[key] != 1 {
			t.Errorf("%s reads %v, want 1", away.ID, reply)
		}
	})
}
