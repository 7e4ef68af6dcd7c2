package cluster_test

import (
	"context"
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

// slowDisk delays each write to the log, so that a node is elected long before it has
// applied its old log.
func slowDisk(n *clustertest.Node) {
	n.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: 5 * time.Millisecond})
}

// A new leader records the members that are in its identity file. The removal of one of
// them may be in the part of the log that it has not applied yet.
func TestRemovalOutlastsARestartOfAllNodes(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		gone := c.Others(leader)[0]
		if reply := leader.RemoveMember(gone.ID); !reply.OK() {
			t.Fatal(reply)
		}
		gone.Crash()
		stay := c.Running()
		c.WaitAgree(stay...)
		for _, n := range stay {
			n.Crash()
			slowDisk(n)
		}
		for _, n := range stay {
			n.Start()
		}
		c.WaitAgree(stay...)
		for _, n := range stay {
			if record, _ := n.Machine().Member(gone.ID); !record.Removed {
				t.Errorf("%s has %+v: it could join again", n.ID, record)
			}
		}
	})
}

// While the leader records the new address of one member, another member that has also
// moved is removed.
func TestRemovedMemberIsNotBroughtBackByItsNewAddress(t *testing.T) {
	need.Slow(t)
	skipLibraryRace(t)
	clustertest.Run(t, clustertest.Options{Nodes: 5}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		others := c.Others(leader)
		for _, n := range others {
			c.Delay(leader, n, 20*time.Millisecond)
			c.Delay(n, leader, 20*time.Millisecond)
		}
		first, gone := others[0], others[3]
		for _, n := range []*clustertest.Node{first, gone} {
			n.Crash()
			n.Move(9201)
		}
		first.Start()
		gone.Start()
		c.WaitFor("the leader to record the first address", func() bool { return strings.Contains(c.Log(), "member has moved") })
		if reply := leader.RemoveMember(gone.ID); !reply.OK() {
			t.Fatal(reply)
		}
		c.WaitFor("the leader to have recorded it", func() bool {
			m, ok := leader.Member(first.ID)
			return ok && m.PeerAddr == first.ID+":9201"
		})
		time.Sleep(5 * time.Second) // addresses are recorded several more times
		if isMember(leader, gone.ID) {
			t.Errorf("%s is a member again", gone.ID)
		}
	})
}

// The library refuses a change that is based on an old configuration. So a leader must know
// the index of the latest one, whether it is in the log or in a snapshot.
func TestLeaderKnowsTheIndexOfTheLatestConfiguration(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		change := func(off uint64) error {
			leader := c.WaitLeader().Process().Cluster()
			return leader.Raft().RemoveServer("nobody", leader.ConfigurationIndex()+off, 0).Error()
		}
		check := func(from string) {
			t.Helper()
			if err := change(1); err == nil {
				t.Errorf("%s: the library takes any index: the test shows nothing", from)
			}
			if err := change(0); err != nil {
				t.Errorf("%s: %v", from, err)
			}
		}
		check("the first entry")
		check("the log")
		for range 50 {
			mustIncrease(t, c.Node("n1"), 1)
		}
		waitSnapshot(c, c.Nodes()...)
		powerLoss(t, c)
		check("a snapshot")
	})
}

// The first leader waits for a new node to catch up. It is cut off meanwhile, and leads
// again after another leader has removed the new node.
func TestNodeRemovedWhileItJoinsGetsNoVote(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		others := c.Others(leader)
		for range 20 {
			mustIncrease(t, leader, 1)
		}
		c.WaitAgree()
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) {
			config.Join = []string{leader.ID + ":9101"}
		})
		n4.Disk().Inject(storage.OpStoreLogs, hangs)
		n4.Start()
		c.WaitFor("n4 to be a member", func() bool { return isMember(leader, "n4") })
		for _, n := range others {
			c.Cut(leader, n)
			c.Cut(n, leader)
		}
		next := c.WaitLeader(others...)
		if reply := next.RemoveMember("n4"); !reply.OK() {
			t.Fatal(reply)
		}
		c.Heal()
		c.WaitFor("the first leader to lead again", func() bool {
			return next.TransferLeadership(leader.ID).OK() && leader.Read(group).OK()
		})
		n4.Disk().Heal()
		time.Sleep(10 * time.Second) // longer than the first leader waits for n4
		if isMember(leader, "n4") {
			t.Error("n4 is a member again")
		}
	})
}

// The leader dies when only the new node has the entry that adds it. The next leader does
// not know the new node, although that has a log of its own by then.
func TestNextLeaderAddsTheNewNodeOfALostOne(t *testing.T) {
	// Rarely, the others get the entry before the new node does.
	for range 5 {
		if loseLeaderOfANewNode(t) || t.Failed() {
			return
		}
	}
	t.Error("the others always knew n4 already: the test shows nothing")
}

// loseLeaderOfANewNode reports whether only the new node had the entry.
func loseLeaderOfANewNode(t *testing.T) (alone bool) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		others := c.Others(leader)
		c.WaitAgree()
		for _, n := range others {
			c.Delay(leader, n, 60*time.Millisecond)
		}
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) {
			config.Join = []string{leader.ID + ":9101", others[0].ID + ":9101", others[1].ID + ":9101"}
		})
		n4.Start()
		c.WaitFor("n4 to have a log", func() bool { return n4.Process().Cluster().Raft().LastIndex() > 0 })
		leader.Crash()
		alone = true
		for _, n := range others {
			alone = alone && len(n.Process().Cluster().Raft().GetConfiguration().Configuration().Servers) == 3
		}
		waitVoter(t, c, "n4")
	})
	return alone
}

// Members can be removed while the disks are full, because that may free space. A refusal
// must mean that the member is still there.
func TestMembersAreRemovedWithFullDisks(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		for _, n := range c.Nodes() {
			n.Disk().SetFreeBytes(1 << 20)
		}
		c.WaitFor("changes to be refused", func() bool { return c.Node("n1").Increase(group, key, 1).Code == "disk_full" })
		leader := c.WaitLeader()
		gone := c.Others(leader)[0]
		if reply := leader.RemoveMember(gone.ID); !reply.OK() {
			t.Errorf("removing %s: %v", gone.ID, reply)
		}
		c.WaitAgree(c.Others(gone)...)
		if record, _ := leader.Machine().Member(gone.ID); !record.Removed || isMember(leader, gone.ID) {
			t.Errorf("%s is a member: %v; the log has %+v", gone.ID, isMember(leader, gone.ID), record)
		}
	})
}

// A new node with a larger disk may also solve the problem. The others cannot save its identity
// yet.
func TestNodeJoinsWhileTheOtherDisksAreFull(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		full := c.Nodes()
		c.WaitAgree()
		for _, n := range full {
			n.Disk().SetFreeBytes(0)
			n.Disk().Inject(storage.OpSaveIdentity, memdisk.Fault{Err: errNoSpace})
		}
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) { config.Join = []string{"n1:9101"} })
		n4.Start()
		waitVoter(t, c, "n4")
		time.Sleep(5 * time.Second)
		for _, n := range full {
			if !n.Running() {
				t.Errorf("%s has ended: %v", n.ID, n.Failure())
			}
			wantReady(t, n, true, false)
		}
		c.WaitAgree()
	})
}

func saysRemoved(reply clustertest.Reply) bool {
	return strings.Contains(string(reply.Body), `"removed":true`)
}

// A node that was removed while it was down does not find that in its own log.
func TestNodeRemovedWhileItWasDownSaysSoAtOnce(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		gone := c.Others(leader)[0]
		gone.Crash()
		if reply := leader.RemoveMember(gone.ID); !reply.OK() {
			t.Fatal(reply)
		}
		c.WaitAgree() // a follower accepts the node until it has applied the removal
		gone.Start()
		const why = "was removed from the cluster"
		c.WaitFor(gone.ID+" to know", func() bool {
			ok, detail := gone.Ready("member")
			return !ok && strings.Contains(detail, why)
		})
		for name, ask := range map[string]func() clustertest.Reply{
			"change": func() clustertest.Reply { return gone.Increase(group, key, 1) },
			"read":   func() clustertest.Reply { return gone.Read(group) },
			"stale read": func() clustertest.Reply {
				return gone.Do(http.MethodGet, "/v1/groups/g/counters?consistency=stale", "")
			},
		} {
			began := time.Now()
			reply := ask()
			if waited := time.Since(began); waited > 100*time.Millisecond || reply.Code != "no_leader" || !saysRemoved(reply) {
				t.Errorf("%s: %v after %v, want no_leader at once", name, reply, waited)
			}
		}
		if ready := gone.Do(http.MethodGet, "/readyz", ""); strings.Contains(string(ready.Body), "start n") {
			t.Errorf("/readyz wants others to be started: %s", ready.Body)
		}
	})
}

// Two nodes are removed while they are cut off together. Neither learns of it from its log, so they
// still accept each other.
func TestNodesRemovedTogetherSaySo(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{Nodes: 5}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		gone := c.Others(leader)[:2]
		c.Isolate(gone...)
		time.Sleep(10 * time.Second) // virtual: the leader's connections time out
		for _, n := range gone {
			if reply := leader.RemoveMember(n.ID); !reply.OK() {
				t.Fatal(reply)
			}
		}
		c.WaitAgree(c.Others(gone...)...)
		c.Heal()
		for _, n := range gone {
			c.WaitFor(n.ID+" to know", func() bool {
				ok, detail := n.Ready("member")
				return !ok && strings.Contains(detail, "was removed from the cluster")
			})
		}
	})
}

// The leader still confirms reads of a node that was just removed, but that node will never apply
// the read index. So the removed node must refuse reads at once instead of waiting.
func TestReadJustAfterTheRemovalIsRefusedAtOnce(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		gone, stays := c.Others(leader)[0], c.Others(leader)[1]
		if reply := leader.RemoveMember(gone.ID); !reply.OK() {
			t.Fatal(reply)
		}
		mustIncrease(t, stays, 1)
		began := time.Now()
		if reply := gone.Read(group); reply.Code != "no_leader" || time.Since(began) > 100*time.Millisecond {
			t.Errorf("%v after %v, want no_leader at once", reply, time.Since(began))
		}
	})
}

// The member that added a node was removed later, and still runs.
func TestNodeIsReadyAfterTheMemberThatItJoinedIsRemoved(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		gone := c.Others(leader)[0]
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) { config.Join = []string{gone.ID + ":9101"} })
		n4.Start()
		c.WaitFor("n4 to be a voter", func() bool { m, ok := leader.Member("n4"); return ok && m.Voter })
		if reply := leader.RemoveMember(gone.ID); !reply.OK() {
			t.Fatal(reply)
		}
		removed := n4.Machine().AppliedIndex()
		c.WaitFor("n4 to know of the removal when it starts", func() bool {
			mustIncrease(t, leader, 1)
			_, _, snapshot := n4.Disk().Extent()
			return snapshot > removed+1
		})
		n4.Restart()
		time.Sleep(time.Minute) // virtual: it asks that member every few seconds
		if ok, detail := n4.Ready("member"); !ok {
			t.Errorf("n4 is not ready: %s", detail)
		}
	})
}

// A removed node that still runs receives no changes. Its watchers must move to another member.
func TestRemovedNodeEndsItsWatches(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		gone := c.Others(leader)[0]
		targets := []string{"/v1/groups/" + group + "/watch?after=now", "/v1/watch?group=" + group, "/v1/watch?prefix="}
		var watches sync.WaitGroup
		began := time.Now()
		for _, target := range targets {
			watches.Go(func() {
				gone.Stream(target, "", func(clustertest.Message) bool { return time.Since(began) < time.Minute })
			})
		}
		for _, target := range []string{targets[0] + "&wait=5m", targets[2] + "&wait=5m"} {
			watches.Go(func() {
				if reply := gone.Do(http.MethodGet, target, ""); !reply.OK() || reply.Header.Get("Connection") != "close" {
					t.Errorf("a long poll of %s: %v, want an empty reply and a closed connection", target, reply)
				}
			})
		}
		time.Sleep(time.Second)
		if reply := leader.RemoveMember(gone.ID); !reply.OK() {
			t.Fatal(reply)
		}
		removed := time.Now()
		watches.Wait()
		if waited := time.Since(removed); waited > 3*time.Second {
			t.Errorf("the watches ended after %v", waited)
		}
		for _, target := range targets {
			if reply := gone.Do(http.MethodGet, target, ""); reply.Code != "no_leader" || !saysRemoved(reply) {
				t.Errorf("a new watch of %s: %v", target, reply)
			}
		}
	})
}

// The leader dies while it removes one of four voters, before the other two have that entry. They
// need the vote of the node that was to be removed.
func TestLeaderDiesDuringARemoval(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 4}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		c.WaitAgree()
		gone := c.Others(leader)[0]
		stay := c.Others(leader, gone)
		const delay = 60 * time.Millisecond
		for _, n := range stay {
			c.Delay(leader, n, delay)
		}
		members := func(n *clustertest.Node) int {
			return len(n.Process().Cluster().Raft().GetConfiguration().Configuration().Servers)
		}
		var removal sync.WaitGroup
		defer removal.Wait()
		removal.Go(func() { leader.RemoveMember(gone.ID) })
		c.WaitFor("the leader to begin the removal", func() bool { return members(leader) == 3 })
		time.Sleep(delay / 4)
		leader.Crash()
		if members(stay[0]) < 4 || members(stay[1]) < 4 {
			t.Fatal("the removal has reached another voter: the test shows nothing")
		}
		mustIncrease(t, c.WaitLeader(c.Running()...), 1)
	})
}

// A node that is asked to remove itself may answer before it has stored the new configuration.
func TestRemovedNodeDoesNotListItself(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Others(c.WaitLeader())[0]
		c.WaitAgree()
		n.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: time.Second})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		view, err := n.Process().Cluster().RemoveMember(ctx, n.ID)
		if err != nil || len(view.Members) != 2 {
			t.Errorf("the members are %+v, %v", view.Members, err)
		}
	})
}
