package restores_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/monitoring/health"
	"tally/internal/system/certs"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

const replaced = "has replaced its cluster"

// wantNoData checks that the node is not ready, and refuses every kind of request with this text.
func (d badDay) wantNoData(n *clustertest.Node, text string) {
	d.t.Helper()
	d.wantReason(n, text)
	d.wantNoWrite(n, text)
	for _, path := range []string{
		"/v1/groups/" + group + "/counters", "/v1/groups/" + group + "/counters?consistency=stale", "/v1/groups",
		"/v1/groups/" + group + "/watch?wait=0s", "/v1/watch?prefix=&wait=0s",
	} {
		if reply := n.Do(http.MethodGet, path, ""); reply.Code != counter.NoLeader || !reply.Definite {
			d.t.Errorf("%s answers %s with %v", n.ID, path, reply)
		}
	}
	d.wantNoNewClients(n)
	if _, master, _ := n.Process().Cluster().RedisAddrs(); master != "" {
		d.t.Errorf("%s sends Redis clients to %s", n.ID, master)
	}
}

// wantNoNewClients checks that the node names no cluster, member or leader. A new client stays with the
// first cluster that a response names, unless that response has a status of 500 or more.
func (d badDay) wantNoNewClients(n *clustertest.Node) {
	d.t.Helper()
	for _, path := range []string{"/v1/nodes", "/v1/groups?limit=invalid", "/v1/groups"} {
		reply := n.Do(http.MethodGet, path, "")
		if header := reply.Header.Get("X-Tally-Cluster"); header != "" || strings.Contains(string(reply.Body), "http://") {
			d.t.Errorf("%s answers %s as cluster %q with %s", n.ID, path, header, reply.Body)
		}
	}
	if reply := n.Increase(group, key, 1); strings.Contains(string(reply.Body), "http://") {
		d.t.Errorf("%s sends writers to a leader: %s", n.ID, reply.Body)
	}
}

// wantNoClients checks that nothing draws the clients of the old node's cluster to the waiting node.
func (d badDay) wantNoClients(waiting, old *clustertest.Node) {
	d.t.Helper()
	reply := waiting.DoWith(map[string]string{"X-Tally-Cluster": old.Status().ClusterID}, http.MethodGet, "/v1/groups/"+group+"/counters", "")
	if header := reply.Header.Get("X-Tally-Cluster"); reply.Code != counter.NoLeader || header != "" {
		d.t.Errorf("a client of the old cluster receives %v from cluster %q", reply, header)
	}
	d.wantNoNewClients(waiting)
	d.wantFinding(waiting, "restore_waiting", "stop the old nodes")
}

func (d badDay) wantFinding(n *clustertest.Node, code, next string) {
	d.t.Helper()
	findings := health.Judge(health.Facts{Cluster: n.Status()}, health.DefaultLimits())
	if len(findings) != 1 || findings[0].Code != code || findings[0].Severity != counter.SeverityCritical || !strings.Contains(findings[0].Next, next) {
		d.t.Errorf("the findings of %s are %+v, want %s", n.ID, findings, code)
	}
}

// wantUndisturbed checks that the nodes stay ready, and accept writes, for longer than any node needs to
// notice another cluster.
func (d badDay) wantUndisturbed(nodes ...*clustertest.Node) {
	d.t.Helper()
	for range noticed / (50 * time.Millisecond) {
		for _, n := range nodes {
			if ok, detail := n.Ready("member"); !ok {
				d.t.Fatalf("%s is not ready: %s", n.ID, detail)
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	for _, n := range nodes {
		if reply := n.Increase("other", key, 1); !reply.OK() {
			d.t.Errorf("%s answers %v", n.ID, reply)
		}
	}
}

// recoverAlone cuts the power of all nodes, and makes the first one a new cluster that serves.
func (d badDay) recoverAlone(nodes ...*clustertest.Node) {
	d.t.Helper()
	for _, n := range nodes[1:] {
		n.Crash()
	}
	nodes[0].Recover()
	nodes[0].Start()
	d.wantWhole(7, nodes[0])
}

// alone makes the settings of a node name no other node, from its next start on.
func alone(n *clustertest.Node) {
	n.Configure(func(config *server.Config) { config.InitialCluster, config.Join, config.Peers = nil, nil, nil })
}

// restoreOnTestMachine starts a node that names no other, with a copy of the original's data.
func (d badDay) restoreOnTestMachine(machine, original *clustertest.Node) {
	d.t.Helper()
	machine.CopyOf(original)
	alone(machine)
	machine.Start() // Recover takes the node ID from the process, which must not meet the original
	machine.Recover()
	d.Heal()
	machine.Start()
	d.wantWhole(7, machine)
}

func TestOldMajorityThatReturnsServesNothing(t *testing.T) {
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		restored, old := nodes[0], nodes[1:]
		d.recoverAlone(nodes...)
		for _, n := range old {
			d.Delay(n, restored, 240*time.Millisecond) // the answer can take longer than the election
			n.Start()
		}
		d.wantNoWrite(old[0], replaced) // not even the first one
		waitElected(d.Cluster, old[0])
		d.wantUndisturbed(restored)
		for _, n := range old {
			d.wantNoData(n, replaced)
		}
		for _, advice := range []string{"to keep the old cluster", "revisions go back", "are lost"} {
			d.wantFinding(old[0], "cluster_replaced", advice)
		}
		for _, n := range []*clustertest.Node{old[1], restored} { // the clients of both clusters learn the reason
			reply := old[0].DoWith(map[string]string{"X-Tally-Cluster": n.Status().ClusterID}, http.MethodGet, "/v1/groups", "")
			if reply.Code != counter.NoLeader || !reply.Definite || !strings.Contains(reply.Detail, replaced) {
				d.t.Errorf("a client of the cluster of %s receives %v", n.ID, reply)
			}
		}

		// A restart of the new cluster is no chance for the old one.
		restored.Crash()
		d.pause(5 * time.Second)
		d.wantNoWrite(old[1], replaced)
		restored.Start()
		d.wantWhole(7, restored)
		d.wantUndisturbed(restored)

		for _, n := range old {
			n.SetAside()
		}
		d.start(old...)
		d.wantWhole(7, nodes...)
	})
}

func TestAllMachinesStartAtOnceAfterARecovery(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		d.recoverAlone(nodes...)
		for _, n := range nodes {
			n.Restart()
		}
		if reply := nodes[1].Read(group); reply.Code != counter.NoLeader {
			d.t.Errorf("the first read of an old node is %v", reply)
		}
		// The first write can arrive before the node has heard from any other, so its reason varies.
		d.wantNoWrite(nodes[2], "")
		d.wantNoData(nodes[2], replaced)
		d.wantNoWrite(nodes[2], "set-aside")
		d.wantWhole(7, nodes[0])
	})
}

func TestOldClusterStopsWhenThePartitionHeals(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		d.Isolate(nodes[0])
		d.recoverAlone(nodes[0])
		d.Heal()
		for _, n := range nodes[1:] {
			d.wantNoData(n, replaced)
		}
		d.wantWhole(7, nodes[0])
	})
}

func TestOldClusterServesAgainWhenTheNewOneStops(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		d.recoverAlone(nodes...)
		mustIncrease(d.t, nodes[0], 100)
		d.start(nodes[1:]...)
		d.wantReason(nodes[1], replaced)
		nodes[0].Crash()
		for _, n := range nodes[1:] {
			waitReady(d.t, d.Cluster, n)
			if read, watch := n.Read(group), n.Do(http.MethodGet, "/v1/watch?prefix=&wait=0s", ""); read.Counters[key] != 7 || !watch.OK() {
				d.t.Errorf("%s reads %v, and watches %v", n.ID, read, watch)
			}
		}
		d.wantUndisturbed(nodes[1:]...)
	})
}

func TestOldClusterServesBesideANodeThatWaits(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		nodes[0].Recover()
		if d.random.IntN(2) == 0 {
			nodes[1].Restart()
		}
		nodes[0].Start()
		d.WaitLeader(nodes[1:]...)
		d.wantUndisturbed(nodes[1:]...)
		d.wantNoData(nodes[0], "stop the old nodes")
	})
}

// After enough replacements, the settings name no node that runs.
func TestOldNodesThatCallCountAsRunning(t *testing.T) {
	need.Slow(t)
	for name, settings := range map[string]func(*clustertest.Node){
		"no address":     alone,
		"a dead address": func(n *clustertest.Node) { joinThrough(n, "n9:9101") },
	} {
		t.Run(name, func(t *testing.T) {
			onBadDays(t, func(d badDay) {
				nodes := d.shuffled(d.Nodes()...)
				restored, old := nodes[0], nodes[1:]
				restored.Recover()
				settings(restored)
				d.pause(time.Minute)
				restored.Start()
				d.wantNoWrite(restored, "stop the old nodes")
				d.wantUndisturbed(old...)
				d.wantReason(restored, old[0].ID+" at ", old[1].ID+" at ")

				old[0].Crash()
				old[1].Crash()
				time.Sleep(noticed)
				d.wantNoWrite(restored, "repeat the restore or recovery")
				restored.Recover()
				restored.Start()
				d.wantWhole(7, restored)
				d.start(old...)
				d.wantNoData(old[0], replaced)
			}, "initial-cluster")
		})
	}
}

func TestRestoreOnATestMachineDisturbsNothing(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		// The settings of n1 and n2 still name the machine, but no voter has its address.
		n1, n2, n3 := d.Node("n1"), d.Node("n2"), d.Node("n3")
		n4 := d.replaceThird("n4")
		d.Isolate(n3)
		d.restoreOnTestMachine(n3, n4)
		d.wantUndisturbed(n1, n2, n4, n3)
		for _, n := range []*clustertest.Node{n1, n2, n4} {
			n.Restart()
		}
		d.wantWhole(7, n1, n2, n4)
	}, "initial-cluster")
}

// The address of a dead voter has passed to a restored cluster that has nothing to do with this one.
func TestStrangerAtAVotersAddressStopsNothing(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		stranger := nodes[0]
		d.Isolate(stranger)
		stranger.Wipe()
		alone(stranger)
		stranger.Start()
		mustIncrease(d.t, stranger, 7)
		d.recoverAlone(stranger)
		d.Heal()
		d.WaitLeader(nodes[1:]...)
		d.wantUndisturbed(nodes...)
	}, "initial-cluster")
}

// The two clusters have a common source, and neither continues the other.
func TestGoingBackStopsTheClusterThatItReplaces(t *testing.T) {
	need.Slow(t)
	for name, settings := range map[string]func(*clustertest.Node){"same settings": func(*clustertest.Node) {}, "no address": alone} {
		t.Run(name, func(t *testing.T) {
			onBadDays(t, func(d badDay) {
				nodes := d.shuffled(d.Nodes()...)
				back := nodes[1]
				old := back.SetAside()
				nodes[2].SetAside()
				d.recoverAlone(nodes[0])
				d.start(nodes[1:]...)
				d.wantWhole(7, nodes...)
				mustIncrease(d.t, back, 100)

				back.SetAside()
				old.FormerClusters = back.Disk().FormerClusters // only the old data moves back
				back.PutBack(old)
				settings(back)
				d.recoverAlone(back, nodes[0], nodes[2])
				d.start(nodes[0], nodes[2])
				d.wantNoData(nodes[0], replaced)
				d.wantNoData(nodes[2], replaced)
				d.wantUndisturbed(back)
				d.wantWhole(7, back)
			})
		})
	}
}

// A forgotten node of the restored cluster has no quorum, so the old data may serve as it is.
func TestRestoredMinorityStopsNothing(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		first, second := nodes[1].SetAside(), nodes[2].SetAside()
		d.recoverAlone(nodes[0])
		d.start(nodes[1:]...)
		d.wantWhole(7, nodes...)
		nodes[1].PutBack(first)
		nodes[2].PutBack(second)
		d.WaitFor("the leader to step down", func() bool { return nodes[0].LeaderID() == "" })
		d.start(nodes[1:]...)
		d.WaitLeader(nodes[1:]...)
		d.wantUndisturbed(nodes[1:]...)
	}, "initial-cluster")
}

func TestOfTwoRestoredNodesTheLaterOneServes(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		d.recoverAlone(nodes...)
		d.recoverAlone(nodes[1], nodes[0])
		nodes[0].Start()
		d.wantNoWrite(nodes[0], replaced)
		time.Sleep(noticed)
		d.wantNoData(nodes[0], replaced)
		nodes[1].Restart() // it checks its settings again, and finds the other cluster
		d.wantWhole(7, nodes[1])
		d.wantUndisturbed(nodes[1])
		mustIncrease(d.t, nodes[1], 1)
		nodes[0].SetAside()
		nodes[0].Start()
		d.wantWhole(8, nodes[:2]...)
	})
}

func TestNodeThatFailsTheTLSCheckStopsNothing(t *testing.T) {
	need.Slow(t)
	onBadDaysWith(t, clustertest.Options{TLS: true}, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		restored, old := nodes[0], nodes[1:]
		dir := d.t.TempDir()
		authority, err := certs.OpenAuthority(dir)
		if err == nil {
			err = authority.Issue(restored.ID, nil)
		}
		if err != nil {
			d.t.Fatal(err)
		}
		trusted := false
		restored.Configure(func(config *server.Config) {
			if !trusted {
				config.PeerTLSCA, config.PeerTLSCert, config.PeerTLSKey = certs.CAFile(dir), certs.CertFile(dir, restored.ID), certs.KeyFile(dir, restored.ID)
			}
		})
		d.recoverAlone(restored)
		d.wantUndisturbed(old...)

		trusted = true
		restored.Restart()
		d.wantNoData(old[0], replaced)
	}, "initial-cluster")
}

// The operator forgets to empty a test machine before it is to become a member.
func TestRestoredNodeIsNotReadyInTheWrongCluster(t *testing.T) {
	need.Slow(t)
	for reason, settings := range map[string]func(*server.Config){
		"cannot join":               func(config *server.Config) { config.Join = []string{"n1:9101", "n2:9101"} },
		"another cluster than that": func(config *server.Config) { config.Peers = []string{"n1:9101", "n2:9101", "n4:9101"} },
	} {
		t.Run(reason, func(t *testing.T) {
			onBadDays(t, func(d badDay) {
				production, n4 := d.Nodes(), d.Add("n4")
				d.Isolate(n4)
				d.restoreOnTestMachine(n4, d.Node("n3"))
				n4.Configure(settings)
				n4.Restart()
				d.wantUndisturbed(production...)
				d.wantReason(n4, reason)
			}, "initial-cluster")
		})
	}
}

// Nodes that start call every address in their settings, also if it is not a member's.
func TestCallsDoNotMakeARestoredNodeReadyInTheWrongCluster(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		machine := d.Node("n3")
		production := []*clustertest.Node{d.Node("n1"), d.Node("n2"), d.replaceThird("n4")}
		d.Isolate(machine)
		d.restoreOnTestMachine(machine, production[2])
		joinThrough(machine, "n1:9101", "n2:9101")
		machine.Restart()
		for _, n := range production {
			n.Restart()
			time.Sleep(noticed)
		}
		d.wantUndisturbed(production...)
		d.wantReason(machine, "cannot join")
	}, "initial-cluster", "join")
}

func TestScalingUpDoesNotMakeARestoredNodeReadyInTheWrongCluster(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		production, machine := d.Nodes(), d.Add("n4")
		d.Isolate(machine)
		d.restoreOnTestMachine(machine, d.Node("n3"))
		for _, n := range append([]*clustertest.Node{machine}, production...) {
			n.Configure(func(config *server.Config) { config.Peers = []string{"n1:9101", "n2:9101", "n3:9101", "n4:9101"} })
			n.Restart()
			time.Sleep(noticed)
		}
		d.wantUndisturbed(production...)
		d.wantReason(machine, "another cluster than that")
	}, "peers")
}

// The test machine has the newer log, and an address at which production looks for a successor.
func TestTestMachineThatIsToJoinStopsNothing(t *testing.T) {
	need.Slow(t)
	for name, shrink := range map[string]func(badDay) []*clustertest.Node{
		"in place of a dead voter": func(d badDay) []*clustertest.Node { return d.Others(d.Node("n3")) },
		"beside one restored node": func(d badDay) []*clustertest.Node {
			d.recoverAlone(d.Nodes()...)
			return []*clustertest.Node{d.Node("n1")}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBadDays(t, func(d badDay) {
				production, machine := shrink(d), d.Node("n3")
				d.Isolate(machine)
				alone(machine)
				d.recoverAlone(machine)
				machine.Crash()
				d.Heal()
				d.WaitLeader(production...)
				joinThrough(machine, "n1:9101", "n2:9101")
				machine.Start()
				d.wantUndisturbed(production...)
				d.wantReason(machine, "cannot join")
			}, "initial-cluster")
		})
	}
}

// A machine that is off never answers the question whether it has replaced the cluster.
func TestDeadMemberHardlyDelaysTheFirstWrite(t *testing.T) {
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		d.Isolate(nodes[0])
		for _, n := range nodes {
			n.Crash()
		}
		nodes[1].Start()
		nodes[2].Start()
		waitElected(d.Cluster, nodes[1])
		elected := time.Now()
		mustIncrease(d.t, nodes[1], 1)
		if took := time.Since(elected); took > 200*time.Millisecond {
			d.t.Errorf("the first write was acknowledged %v after the election", took)
		}
	}, "initial-cluster")
}
