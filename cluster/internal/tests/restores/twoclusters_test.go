package restores_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/system/certs"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// What a node says if its cluster was replaced, if it has found another cluster at its first start, and if it exits
// because its settings name another cluster.
const (
	replaced  = "has replaced its cluster"
	refused   = "will not serve"
	misplaced = "which one has the real data"
)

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

// wantNoClients checks that nothing draws the clients of the old node's cluster to the refused node.
func (d badDay) wantNoClients(n, old *clustertest.Node) {
	d.t.Helper()
	reply := n.DoWith(map[string]string{"X-Tally-Cluster": old.Status().ClusterID}, http.MethodGet, "/v1/groups/"+group+"/counters", "")
	if header := reply.Header.Get("X-Tally-Cluster"); reply.Code != counter.NoLeader || header != "" {
		d.t.Errorf("a client of the old cluster receives %v from cluster %q", reply, header)
	}
	d.wantNoNewClients(n)
	d.wantFinding(n, "restore_refused", "stop the old nodes")
}

// wantFinding waits until "tally check" has a finding with this code for the node, and this text in its advice.
func (d badDay) wantFinding(n *clustertest.Node, code, next string) {
	d.t.Helper()
	d.WaitFor(n.ID+" to report "+code, func() bool {
		time.Sleep(100 * time.Millisecond) // an overview calls every member
		return slices.ContainsFunc(n.Process().Overview(d.t.Context()).Findings, func(f counter.Finding) bool {
			return f.Code == code && strings.Contains(f.Next, next)
		})
	})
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
	d.recoverAs(machine, server.Purpose{Copy: true})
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
		for _, advice := range []string{"to keep the old cluster", "," + restored.Status().ClusterID[:8], "are lost"} {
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
		for _, n := range old {
			n.Restart()
		}
		d.pause(time.Minute)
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

func TestRecoveryUndoesAMistakenReplacement(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		d.recoverAlone(nodes...)
		mustIncrease(d.t, nodes[0], 100)
		mistake := nodes[0].Status().ClusterID
		d.start(nodes[1:]...)
		d.wantReason(nodes[1], replaced)

		nodes[0].Crash()
		nodes[2].SetAside()
		d.recoverAs(nodes[1], server.Purpose{Replace: true, IDs: []string{d.first, mistake}})
		d.start(nodes[1:]...)
		d.wantWhole(7, nodes[1:]...)
		nodes[0].Start()
		d.wantNoData(nodes[0], replaced)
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
				d.wantNoWrite(restored, refused)
				d.wantUndisturbed(old...)

				old[0].Crash()
				old[1].Crash()
				time.Sleep(noticed)
				d.wantNoWrite(restored, "tally recover --replace=")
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
		time.Sleep(noticed) // until a node has seen its first leader, it calls all listed addresses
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
				old.Old = back.Disk().Old[:1] // only the old data moves back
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

func TestSecondSurvivorDoesNotServe(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		d.recoverAlone(nodes...)
		nodes[1].Recover()
		nodes[1].Start()
		d.wantNoData(nodes[1], refused)
		mustIncrease(d.t, nodes[0], 1)
		nodes[1].SetAside()
		nodes[1].Start()
		d.wantWhole(8, nodes[:2]...)
	})
}

func TestLaterOfTwoReplacementsStopsTheEarlier(t *testing.T) {
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		d.recoverAlone(nodes...)
		d.recoverAlone(nodes[1], nodes[0])
		nodes[0].Start()
		d.wantNoData(nodes[0], replaced)
		d.wantUndisturbed(nodes[1])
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
				d.recoverAs(machine, server.Purpose{Copy: true})
				machine.Start()
				d.wantWhole(7, machine)
				machine.Crash()
				d.Heal()
				d.WaitLeader(production...)
				joinThrough(machine, "n1:9101", "n2:9101")
				machine.Start()
				d.wantUndisturbed(production...)
				wantRefusal(d.t, machine, misplaced)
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
