package restores_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/server"
)

// layouts are the ways in which three nodes can name each other. Each changes the settings of a running
// cluster for its next starts.
var layouts = map[string]func(*clustertest.Node){
	"initial-cluster": func(*clustertest.Node) {},
	"join": func(n *clustertest.Node) {
		joinThrough(n, slices.DeleteFunc([]string{"n1:9101", "n2:9101", "n3:9101"}, func(a string) bool { return a == n.ID+":9101" })...)
	},
	"peers": func(n *clustertest.Node) {
		n.Configure(func(config *server.Config) {
			config.InitialCluster, config.Peers = nil, []string{"n1:9101", "n2:9101", "n3:9101"}
		})
	},
}

// badDay is a cluster of three nodes whose counter is 7, and the chance of one seed.
type badDay struct {
	*clustertest.Cluster
	t      *testing.T
	random *rand.Rand
	first  string // the ID of the first cluster
}

func (d badDay) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d badDay) recoverAs(n *clustertest.Node, purpose server.Purpose) {
	d.t.Helper()
	_, err := n.TryRecover(purpose)
	d.must(err)
}

// onBadDays runs a scenario with many seeds, for each of the named layouts or else for all.
func onBadDays(t *testing.T, scenario func(d badDay), names ...string) {
	t.Helper()
	onBadDaysWith(t, clustertest.Options{}, scenario, names...)
}

func onBadDaysWith(t *testing.T, options clustertest.Options, scenario func(d badDay), names ...string) {
	t.Helper()
	options.Configure = func(config *server.Config) { config.AppendEntriesMax, config.CommitTimeout = 16, 100*time.Millisecond }
	for name, layout := range layouts {
		if len(names) > 0 && !slices.Contains(names, name) {
			continue
		}
		for _, seed := range need.Seeds(t, need.ByTier(1, 3)) {
			t.Run(fmt.Sprint(name, "/seed=", seed), func(t *testing.T) {
				clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
					mustIncrease(t, c.Node("n1"), 7)
					c.WaitAgree()
					for _, n := range c.Nodes() {
						layout(n)
					}
					scenario(badDay{c, t, rand.New(rand.NewPCG(seed, 0)), c.Node("n1").Status().ClusterID})
				})
			})
		}
	}
}

func (d badDay) shuffled(nodes ...*clustertest.Node) []*clustertest.Node {
	d.random.Shuffle(len(nodes), func(i, k int) { nodes[i], nodes[k] = nodes[k], nodes[i] })
	return nodes
}

func (d badDay) pause(most time.Duration) { time.Sleep(time.Duration(d.random.Int64N(int64(most)))) }

// start starts the nodes in any order, at any time.
func (d badDay) start(nodes ...*clustertest.Node) {
	for _, n := range d.shuffled(slices.Clone(nodes)...) {
		n.Start()
		d.pause(2 * time.Second)
	}
}

// wantWhole waits until the nodes are the ready voters of one cluster, in which the counter has this value.
func (d badDay) wantWhole(value int64, nodes ...*clustertest.Node) {
	d.t.Helper()
	for _, n := range nodes {
		d.WaitFor(n.ID+" to be a ready voter", func() bool {
			member, _ := n.Member(n.MemberID())
			return member.Voter && n.Do(http.MethodGet, "/readyz", "").OK()
		})
	}
	for _, n := range nodes {
		if reply, members := n.Read(group), n.Status().Members; reply.Counters[key] != value || len(members) != len(nodes) {
			d.t.Errorf("%s reads %v, want %d; its members are %+v", n.ID, reply, value, members)
		}
	}
}

// wantReason waits until the node is not ready, and gives a reason with all of these texts.
func (d badDay) wantReason(n *clustertest.Node, texts ...string) {
	d.t.Helper()
	d.WaitFor(fmt.Sprintf("%s to say %q", n.ID, texts), func() bool {
		ok, detail := n.Ready("member")
		return !ok && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(detail, text) })
	})
}

func (d badDay) wantNoWrite(n *clustertest.Node, text string) {
	d.t.Helper()
	if reply := n.Increase(group, key, 1); reply.Code != counter.NoLeader || !reply.Definite || !strings.Contains(reply.Detail, text) {
		d.t.Errorf("%s answers %v, want a definite refusal with %q", n.ID, reply, text)
	}
}

func TestRestoreKeepsTheSettings(t *testing.T) {
	onBadDays(t, func(d badDay) {
		for value := range int64(2) { // the second time, the old cluster is a restored one
			nodes := d.shuffled(d.Nodes()...)
			nodes[0].Recover()
			nodes[1].SetAside()
			nodes[2].SetAside()
			d.start(nodes...)
			d.wantWhole(7+value, nodes...)
			mustIncrease(d.t, nodes[1], 1)
			d.WaitAgree()
		}
	})
}

// The operator has forgotten step 1 on a majority, and then follows the message.
func TestRestoredNodeDoesNotServeBesideTheOldCluster(t *testing.T) {
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		restored, old := nodes[0], nodes[1:]
		restored.Recover()
		d.Delay(restored, old[0], 100*time.Millisecond) // the first write arrives before the first answer
		d.Delay(restored, old[1], 100*time.Millisecond)
		restored.Start()
		d.wantNoWrite(restored, "was restored or recovered")
		d.wantNoData(restored, refused)
		d.wantReason(restored, ","+old[0].Status().ClusterID[:8])
		mustIncrease(d.t, old[0], 100)
		d.wantNoClients(restored, old[0])
		if err := restored.Process().Cluster().DeclareRanking(d.t.Context(), counter.Ranking{Name: "top", Key: key}); !errors.Is(err, counter.NoLeader) {
			d.t.Errorf("declaring a ranking: %v", err)
		}

		// A second member would let the restored node accept writes, so the empty nodes cannot join it yet.
		old[0].SetAside()
		old[1].SetAside()
		d.start(old...)
		time.Sleep(noticed)
		d.wantNoWrite(restored, refused)

		restored.Recover()
		restored.Start()
		d.wantWhole(7, nodes...)
	})
}

func TestOldNodeNeverVotesInTheNewCluster(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		old := nodes[2]
		old.Crash()
		_, last, _ := old.Disk().Extent()
		nodes[0].Recover()
		nodes[1].SetAside()
		d.start(nodes[:2]...)
		d.wantWhole(7, nodes[:2]...)

		old.Start()
		d.wantReason(old, "has replaced its cluster", "tally set-aside")
		mustIncrease(d.t, nodes[1], 1)
		nodes[0].Crash() // with the old node's vote, the other one would have a majority of three
		time.Sleep(noticed)
		for _, n := range nodes[1:] {
			if reply := n.Increase(group, key, 1); reply.OK() {
				d.t.Errorf("%s has acknowledged a write", n.ID)
			}
		}
		if _, now, _ := old.Disk().Extent(); now != last {
			d.t.Errorf("the log of the old node ended at %d, and now at %d", last, now)
		}
		old.SetAside()
		d.start(nodes[0], old)
		d.wantWhole(8, nodes...)
	})
}

// A node loses power at its nth write to the disk, for every n until it has joined before that.
func TestJoinOfARestoredClusterSurvivesACrash(t *testing.T) {
	need.Slow(t)
	writes := []storage.Operation{storage.OpSaveIdentity, storage.OpSet, storage.OpSetUint64, storage.OpStoreLogs, storage.OpCreateSnapshot}
	asNonVoter := 0
	for n, crashed := 0, true; crashed && !t.Failed(); n++ {
		clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			d := badDay{c, t, rand.New(rand.NewPCG(uint64(n), 0)), ""}
			mustIncrease(t, c.Node("n1"), 7)
			c.WaitAgree()
			nodes := d.shuffled(c.Nodes()...)
			restored, victim := nodes[0], nodes[1]
			restored.Recover()
			victim.SetAside()
			nodes[2].SetAside()
			victim.Start()
			turns := make(chan struct{}, n) // the nth write finds it full
			for _, op := range writes {
				victim.Disk().Inject(op, memdisk.Fault{Delay: 10 * time.Millisecond, Call: func() {
					select {
					case turns <- struct{}{}:
					default:
						victim.Crash()
					}
				}})
			}
			d.start(restored, nodes[2])
			c.WaitFor("the crash or the end of the join", func() bool {
				return !victim.Running() || victim.Do(http.MethodGet, "/readyz", "").OK() && isVoter(restored, victim)
			})
			victim.Disk().Heal()
			crashed = !victim.Running()
			time.Sleep(2 * server.Default().RequestTimeout) // the leader stops waiting to give it a vote
			if crashed && isMember(restored, victim.ID) && !isVoter(restored, victim) {
				asNonVoter++
			}
			victim.Restart()
			d.wantWhole(7, nodes...)
		})
	}
	if asNonVoter == 0 {
		t.Error("no crash has hit a non-voter")
	}
}

func isVoter(asked, n *clustertest.Node) bool {
	member, _ := asked.Member(n.ID)
	return member.Voter
}

// Any node, also the restored one, loses power at random moments while the others join.
func TestRestoreSurvivesCrashes(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		nodes[0].Recover()
		nodes[1].SetAside()
		nodes[2].SetAside()
		for _, n := range nodes {
			n.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: 50 * time.Millisecond})
			n.Start()
		}
		for range 6 {
			d.pause(time.Second)
			nodes[d.random.IntN(3)].Restart()
		}
		d.wantWhole(7, nodes...)
	})
}

// replaceThird replaces n3 with n4, which joins through n1 and n2. It runs on the machine with this name.
func (d badDay) replaceThird(machine string) *clustertest.Node {
	d.Node("n3").Wipe()
	d.WaitFor("n3 to be removed", func() bool { return d.Node("n1").RemoveMember("n3").OK() })
	n4 := d.Node("n3")
	if machine != "n3" {
		n4 = d.Add(machine)
	}
	n4.Configure(func(config *server.Config) { config.NodeID = "n4" })
	joinThrough(n4, "n1:9101", "n2:9101")
	n4.Start()
	d.wantWhole(7, d.Node("n1"), d.Node("n2"), n4)
	return n4
}

func TestRestoreAfterANodeWasReplaced(t *testing.T) {
	need.Slow(t)
	t.Run("the settings name a dead ID", func(t *testing.T) {
		onBadDays(t, func(d badDay) {
			nodes := append(d.shuffled(d.Node("n1"), d.Node("n2")), d.replaceThird("n4"))
			nodes[0].Recover()
			nodes[1].SetAside()
			nodes[2].SetAside()
			d.start(nodes...)
			d.wantWhole(7, nodes...)
		}, "initial-cluster")
	})
	t.Run("another ID runs at a listed address", func(t *testing.T) {
		onBadDays(t, func(d badDay) {
			nodes := []*clustertest.Node{d.Node("n1"), d.Node("n2"), d.replaceThird("n3")}
			for range nodes { // restore each of them once
				nodes[0].Recover()
				nodes[1].SetAside()
				nodes[2].SetAside()
				d.start(nodes...)
				d.wantWhole(7, nodes...)
				nodes = append(nodes[1:], nodes[0])
			}
		}, "initial-cluster")
	})
	t.Run("the settings do not name the restored node", func(t *testing.T) {
		onBadDays(t, func(d badDay) {
			n1, n2, n4 := d.Node("n1"), d.Node("n2"), d.replaceThird("n4")
			n4.Recover()
			n1.SetAside()
			n2.SetAside()
			d.start(n1, n2, n4)
			d.wantWhole(7, n4)
			for _, n := range []*clustertest.Node{n1, n2} {
				d.wantReason(n, "do not name it, set join to its peer address")
			}
			joinThrough(n1, "n4:9101")
			n1.Restart()
			d.wantWhole(7, n1, n2, n4) // the settings of n2 name n1
		}, "initial-cluster")
	})
}

func TestSkippedRestoreStartsNoEmptyCluster(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		// One node with the mark is enough. The others are new machines.
		nodes := d.shuffled(d.Nodes()...)
		backup := nodes[0].SetAside()
		nodes[1].Wipe()
		nodes[2].Wipe()
		d.start(nodes...)
		time.Sleep(noticed)
		d.wantReason(nodes[0], "was set aside", "tally restore", "remove the folder old")
		for _, n := range nodes {
			if id := n.Status().ClusterID; id != "" {
				d.t.Errorf("%s has entered cluster %s", n.ID, id)
			}
		}
		nodes[0].PutBack(backup)
		nodes[0].Start() // it is an old node without a quorum
		nodes[0].Recover()
		nodes[0].Start()
		d.wantWhole(7, nodes...)
	})
}

func TestFreshStartAfterASetAside(t *testing.T) {
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		for _, n := range nodes {
			n.SetAside()
		}
		d.start(nodes...)
		for _, n := range nodes[:2] {
			n.Disk().SetAside.Store(false)
		}
		d.wantReason(nodes[0], "remove the folder old from the data directory of "+nodes[2].ID)
		nodes[2].Disk().SetAside.Store(false)
		d.wantWhole(0, nodes...)
	}, "initial-cluster", "peers")
}

// In a restored cluster, unchanged settings admit no node that decision 2 refuses.
func TestRestoredClusterRefusesLostAndRemovedNodes(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		nodes[0].Recover()
		nodes[1].SetAside()
		nodes[2].SetAside()
		d.start(nodes...)
		d.wantWhole(7, nodes...)

		lost := nodes[2]
		lost.Wipe()
		lost.Start()
		wantRefusal(d.t, lost, "remove "+lost.ID+" from the cluster")
		d.WaitFor("the removal", func() bool { return nodes[0].RemoveMember(lost.ID).OK() })
		lost.SetAside()
		lost.Start()
		d.wantReason(lost, "was removed from the cluster")
		time.Sleep(noticed)
		d.wantWhole(7, nodes[:2]...)
	}, "initial-cluster")
}

// If all nodes have moved, they get --initial-cluster to find each other. That is no request for a vote.
func TestNonVoterOfARestoredClusterStaysOne(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n1, n2 := c.WaitLeader(), c.Add("n2")
		n1.Recover()
		n1.Start()
		n2.Configure(func(config *server.Config) { config.Join, config.NonVoter = []string{"n1:9101"}, true })
		n2.Start()
		waitReady(t, c, n2)
		n2.Configure(func(config *server.Config) {
			config.Join, config.NonVoter = nil, false
			config.InitialCluster = []server.Member{{ID: "n1", PeerAddr: "n1:9101"}, {ID: "n2", PeerAddr: "n2:9101"}}
		})
		n2.Restart()
		time.Sleep(noticed)
		waitReady(t, c, n2)
		if isVoter(n1, n2) {
			t.Error("n2 has become a voter")
		}
	})
}
