package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/cluster"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/metrictest"
	"tally/internal/testkit/need"
	"tally/server"
)

// In these tests, the settings of the nodes disagree about what the cluster is, or how it begins.

// restartWith restarts the nodes with a list of peers, given as names separated by spaces.
func (p *pods) restartWith(list string, nodes ...*clustertest.Node) {
	var peers []string
	for name := range strings.FieldsSeq(list) {
		peers = append(peers, name+":9101")
	}
	for _, n := range nodes {
		n.Configure(func(config *server.Config) { config.Peers = peers })
		n.Restart()
	}
}

// restartApart is restartWith for the only members of several clusters, which would exit if they met at once.
func (p *pods) restartApart(list string, nodes ...*clustertest.Node) {
	for _, n := range nodes {
		p.Isolate(n)
	}
	p.restartWith(list, nodes...)
	p.waitReady(nodes...)
	p.Heal()
}

func (p *pods) wantVoters(want []string) {
	p.t.Helper()
	if _, voters := p.ids(); !slices.Equal(voters, want) {
		p.t.Errorf("the voters are %v, want %v", voters, want)
	}
}

func TestPeersJoinNoClusterWithAnotherList(t *testing.T) {
	need.Slow(t)
	for _, tt := range []struct {
		members int
		list    string
	}{{3, "n4 n5 n1"}, {3, "n1 n4 n5"}, {3, "n4 n5 n6 n2"}, {2, "n1 n4 n5"}, {1, "n4 n5 n1"}} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			withRunningPods(t, tt.members, func(p *pods) {
				strangers := p.all[3:]
				p.restartWith(tt.list, strangers...)
				p.wantNoCluster(strangers...)
				for _, n := range strangers {
					p.waitSays(n, "member", "it is in another cluster")
					p.waitSays(n, "member", "has --peers n1:9101")
				}

				// The leader compares the lists too.
				request := fmt.Sprintf(`{"action":"place","id":%q,"peerAddr":"n4:9101","voter":true}`, strangers[0].MemberID())
				ctx, cancel := context.WithTimeout(p.t.Context(), time.Second)
				defer cancel()
				reply, _, err := strangers[0].Process().Cluster().Port().CallAddr(ctx, podAddr(0), cluster.MethodMembership, []byte(request))
				if err != nil {
					p.t.Fatal(err)
				}
				if _, refusal, _ := cluster.DecodeReply(reply); refusal == nil || !strings.Contains(refusal.Error(), "correct --peers") {
					p.t.Errorf("the leader answers %v", refusal)
				}
				p.crash(strangers...)
				p.wantMembers(tt.members, tt.members)
			})
		})
	}
}

func TestPeerAtANewAddressReplacesOneThatIsDown(t *testing.T) {
	need.Slow(t)
	withRunningPods(t, 3, func(p *pods) {
		p.all[0].Crash()
		nodes := p.all[1:4]
		for _, n := range slices.Backward(nodes) {
			p.restartWith("n4 n2 n3", n)
			p.waitReady(n)
		}
		want := []string{nodes[0].MemberID(), nodes[1].MemberID(), nodes[2].MemberID()}
		p.WaitFor("n1 to leave", func() bool { members, _ := p.ids(); return slices.Equal(members, want) })
		p.wantVoters(want)
	})
}

func TestUnrelatedListJoinsOnceAMemberHasIt(t *testing.T) {
	withRunningPods(t, 1, func(p *pods) {
		p.restartWith("n2 n3 n1", p.all[1:3]...)
		p.waitSays(p.all[1], "member", "first restart one of its members with the new list")
		p.restartWith("n2 n3 n1", p.all[0])
		p.wantMembers(3, 3)
		p.wantCount(7)
	})
}

// growAndLose adds nodes to a cluster. The first nodes keep the old list, and lose their volumes.
func (p *pods) growAndLose(from, to int) {
	p.replicas = to
	p.start(p.all[from:to]...)
	p.wantMembers(to, to)
	p.replicas = from
	p.wipe(p.all[:from]...)
}

func TestOldListBootstrapsNoSecondCluster(t *testing.T) {
	withRunningPods(t, 1, func(p *pods) {
		p.growAndLose(1, 3)
		first := p.all[0]
		first.Start()
		p.wantNoCluster(first)
		p.waitSays(first, "member", "give this node the --peers of that cluster")
		p.replicas = 3
		first.Restart()
		p.wantMembers(3, 3)
		p.wantCount(7)
	})
}

func TestOldListBootstrapsOnlyAfterTheSurvivorsStop(t *testing.T) {
	need.Slow(t)
	withRunningPods(t, 3, func(p *pods) {
		p.growAndLose(3, 5)
		p.start(p.all[:3]...)
		p.wantNoCluster(p.all[:3]...)
		p.crash(p.all[3:]...)
		p.wantMembers(3, 3)
	})
}

func TestSecondClusterIsNotReadyWithTheSameList(t *testing.T) {
	withRunningPods(t, 1, func(p *pods) {
		p.growAndLose(1, 3)
		first, others := p.all[0], p.all[1:3]
		p.Isolate(first)
		first.Start()
		p.waitReady(first) // it cannot know of the others
		p.Heal()
		p.replicas = 3
		first.Restart()
		wantRefusal(p.t, first, "which one has the real data")

		p.Isolate(first)
		first.Start()
		p.waitReady(first)
		p.Heal()
		p.waitSays(first, "member", "runs at n2:9101 and n3:9101")
		neverReady := func() {
			for range 500 {
				if time.Sleep(10 * time.Millisecond); first.Process().Cluster().IsReady() {
					p.t.Fatal("the second cluster is ready")
				}
			}
			p.waitSays(first, "member", "runs at n2:9101 and n3:9101")
		}
		neverReady()
		p.waitReady(others...)
		p.Isolate(first)
		neverReady()
		p.Heal()

		first.Wipe()
		first.Start()
		p.wantMembers(3, 3)
		p.wantCount(7)
	})
}

// One answer from another cluster suffices if this one has no majority of the listed voters.
func TestSecondClusterIsNotReadyWhileAPeerIsDown(t *testing.T) {
	withRunningPods(t, 1, func(p *pods) {
		p.restartWith("n2", p.all[1])
		p.waitReady(p.all[1])
		p.restartApart("n1 n2 n3", p.all[:2]...)
		for _, n := range p.all[:2] {
			p.waitSays(n, "member", "another cluster than that of")
			if n.Process().Cluster().IsReady() {
				p.t.Errorf("%s is ready", n.ID)
			}
		}
		p.all[1].Wipe()
		p.all[1].Start()
		p.waitReady(p.all[:2]...)
		p.wantCount(7)
	})
}

func TestEmptyPeerJoinsNeitherOfTwoClusters(t *testing.T) {
	withRunningPods(t, 1, func(p *pods) {
		p.restartWith("n2", p.all[1])
		p.waitReady(p.all[1])
		p.restartApart("n1 n2 n3", p.all[:2]...)
		p.restartWith("n1 n2 n3", p.all[2])
		p.wantNoCluster(p.all[2])
		p.waitSays(p.all[2], "member", "belong to different clusters")
		p.all[1].Wipe()
		p.all[1].Start()
		p.wantMembers(3, 3)
		p.wantCount(7)
	})
}

func TestOneWrongListIsReportedAndTakesNoVote(t *testing.T) {
	for list, report := range map[string]string{
		"n1 n22 n3":   "--peers has n22:9101",
		"n1 n3":       "--peers lacks the member n2-",
		"n1 n3 n2":    "has --peers n1:9101,n2:9101,n3:9101, but",
		"n1 n2 n3 n9": "--peers has n9:9101",
	} {
		t.Run(list, func(t *testing.T) {
			if list != "n1 n3" {
				need.Slow(t)
			}
			withPods(t, 3, func(p *pods) {
				registries := metricsByNode{}
				p.configure(func(_ int, config *server.Config) { registries.add(config) })
				mismatches := func() (sum float64) {
					for _, registry := range registries {
						sum += metrictest.Value(p.t, registry, "tally_cluster_peers_mismatch")
					}
					return sum
				}
				p.start(p.all[:3]...)
				before, wrong := p.wantMembers(3, 3), p.all[2]
				p.restartWith(list, wrong)
				p.WaitFor("all nodes to report it", func() bool { return mismatches() == 3 })
				p.waitReady(p.all[:3]...)
				p.WaitFor("the report in /readyz", func() bool { _, detail := wrong.Ready("member"); return strings.Contains(detail, report) })

				p.all[1].Crash()
				time.Sleep(8 * time.Second)
				p.wantVoters(before)
				p.all[1].Start()
				p.restartWith("n1 n2 n3", wrong)
				p.waitReady(p.all[:3]...)
				p.WaitFor("the reports to end", func() bool { return mismatches() == 0 })
			})
		})
	}
}

func TestMisspelledPeerKeepsItsVoteWhileOthersRestart(t *testing.T) {
	need.Slow(t)
	withRunningPods(t, 3, func(p *pods) {
		before := p.wantMembers(3, 3)
		p.all[1].Crash()
		for _, n := range []*clustertest.Node{p.all[0], p.all[2]} {
			p.restartWith("n1 n22 n3", n)
			p.waitReady(n)
		}
		time.Sleep(40 * time.Second)
		p.wantVoters(before)
		if got := strings.Count(p.Log(), "--peers has n22:9101"); got != 2 {
			p.t.Errorf("the logs report the typo %d times, want once for each of two nodes", got)
		}
	})
}

func TestPeerKeepsItsOwnVoteIfItsListHasATypo(t *testing.T) {
	need.Slow(t)
	withRunningPods(t, 3, func(p *pods) {
		before := p.wantMembers(3, 3)
		p.voters = 3
		p.restartWith("n1 n22 n2 n3", p.all[2])
		time.Sleep(5 * time.Second)
		p.waitSays(p.all[2], "member", "n22:9101 in --peers is no member")
		p.wantVoters(before)
	})
}

func TestPeersBootstrapOnlyIfAllOrNoneRestore(t *testing.T) {
	withPods(t, 3, func(p *pods) {
		file := "backup" // the first node would ignore it, and begin without counters
		p.all[2].Configure(func(config *server.Config) { config.RestoreFrom = file })
		p.start(p.all[:3]...)
		p.wantNoCluster(p.all[:3]...)
		for _, n := range p.all[:3] {
			p.waitSays(n, "member", "has --restore-from")
		}
		file = ""
		p.all[2].Restart()
		p.wantMembers(3, 3)
	})
}

func TestAdviceNamesTheSurvivorWithTheNewestLog(t *testing.T) {
	need.Slow(t)
	withRunningPods(t, 5, func(p *pods) {
		behind, newest := p.all[0], p.all[1]
		behind.Crash()
		mustIncrease(p.t, p.WaitLeader(), 100)
		p.WaitAgree()
		newest.Crash()
		p.wipe(p.all[2:]...)
		p.start(behind, p.all[2], p.all[3], p.all[4])
		for _, n := range p.Running() {
			p.waitSays(n, "leader", "to learn which that is, start n2:9101")
		}
		newest.Start()
		for _, n := range p.all {
			p.waitSays(n, "leader", "stop all nodes and recover "+newest.MemberID())
		}
		behind.Wipe()
		newest.Recover()
		p.start(behind, newest)
		p.wantMembers(5, 5)
		p.wantCount(107)
	})
}
