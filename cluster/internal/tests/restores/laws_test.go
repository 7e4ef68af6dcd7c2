package restores_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/server"
)

// These tests check the law of the package lifecycle on real nodes. Its search has many more sequences.

func (d badDay) backup(n *clustertest.Node) []byte {
	d.t.Helper()
	reply := n.Do(http.MethodGet, "/v1/backup", "")
	if !reply.OK() {
		d.t.Fatal(reply)
	}
	return reply.Body
}

func TestNodeThatHasFoundTheOldClusterStaysStopped(t *testing.T) {
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		backup, duplicate, production := d.backup(nodes[0]), nodes[0], nodes[1:]
		duplicate.SetAside()
		d.must(duplicate.TryRestore(backup, server.Purpose{Replace: true, IDs: []string{d.first}}))
		d.WaitLeader(production...)
		duplicate.Start()
		d.wantReason(duplicate, refused)
		d.Isolate(duplicate)
		time.Sleep(noticed)
		duplicate.Restart()
		time.Sleep(noticed)
		d.wantNoWrite(duplicate, refused)
		d.Heal()
		d.wantUndisturbed(production...)
		if reason := duplicate.Status().Reason; reason != counter.ReasonOldCluster {
			d.t.Errorf("the reason is %q", reason)
		}
	}, "initial-cluster")
}

func TestTestMachineAtADeadVotersAddressStopsNothing(t *testing.T) {
	need.Slow(t)
	for name, settings := range map[string]func(*clustertest.Node){
		"alone":   alone,
		"to join": func(n *clustertest.Node) { joinThrough(n, "n1:9101", "n2:9101") },
	} {
		t.Run(name, func(t *testing.T) {
			onBadDays(t, func(d badDay) {
				machine := d.Node("n3")
				backup, production := d.backup(machine), d.Others(machine)
				d.Isolate(machine)
				machine.Wipe()
				d.must(machine.TryRestore(backup, server.Purpose{Copy: true}))
				joinThrough(machine, "n9:9101")
				machine.Start()
				d.wantWhole(7, machine)
				settings(machine)
				machine.Restart()
				d.Heal()
				d.WaitLeader(production...)
				d.wantUndisturbed(production...)
				if machine.Running() { // with --join, it exits if it finds production in time
					d.wantFinding(production[0], "different_clusters", "which cluster has your data")
				}
			}, "initial-cluster")
		})
	}
}

func TestReplacedClusterChangesNoMembers(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		d.recoverAlone(nodes...)
		d.start(nodes[1:]...)
		waitElected(d.Cluster, nodes[1])
		for _, n := range nodes[1:] {
			d.wantReason(n, replaced)
			if reply := n.RemoveMember(nodes[0].ID); reply.Code != counter.NoLeader || !reply.Definite {
				d.t.Errorf("%s answers the removal with %v", n.ID, reply)
			}
		}
		time.Sleep(time.Minute)
		d.wantNoWrite(nodes[1], replaced)
	})
}

func TestOneOldNodeThatKnowsTheSuccessorIsEnough(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		restored, old := nodes[0], nodes[1:]
		d.recoverAlone(nodes...)
		d.start(old...)
		for _, n := range old {
			d.Heal()
			d.Cut(n, restored)
			d.Cut(restored, n)
			time.Sleep(time.Minute)
			d.wantNoWrite(old[0], replaced)
			d.wantNoWrite(old[1], replaced)
		}
	})
}

// The old nodes do not know the address of the new cluster, or it advertises another one.
func TestRestoredNodeAtAnotherAddressStopsTheOldCluster(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		old, backup := d.Nodes(), d.backup(d.Node("n1"))
		for _, n := range old {
			n.Crash()
		}
		restored := d.Add("n4")
		joinThrough(restored, "n1:9101")
		d.must(restored.TryRestore(backup, server.Purpose{Replace: true, IDs: []string{d.first}}))
		restored.Start()
		d.wantWhole(7, restored)
		d.start(old...)
		for _, n := range old {
			d.wantNoData(n, replaced)
		}
		d.wantUndisturbed(restored)
	}, "initial-cluster")
}

// The restored node has left, so only a node that has joined it can tell the old cluster.
func TestMembersLearnWhichClusterTheyReplace(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		old, backup := d.Nodes(), d.backup(d.Node("n1"))
		for _, n := range old {
			n.Crash()
		}
		restored := d.Add("n4")
		d.must(restored.TryRestore(backup, server.Purpose{Replace: true, IDs: []string{d.first}}))
		restored.Start()
		old[0].SetAside()
		joinThrough(old[0], "n4:9101")
		old[0].Start()
		d.wantWhole(7, restored, old[0])
		d.WaitFor("the removal", func() bool { return old[0].RemoveMember("n4").OK() })
		restored.Crash()
		old[0].Restart()
		d.start(old[1:]...)
		d.wantNoData(old[1], replaced)
		d.wantWhole(7, old[0])
	}, "initial-cluster")
}

// The node loses power at its nth write of the record, or right after its first acknowledgement.
func TestRestoredNodeThatHasServedNeverChecksAgain(t *testing.T) {
	need.Slow(t)
	for n := range 3 {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			onBadDays(t, func(d badDay) {
				nodes := d.shuffled(d.Nodes()...)
				restored := nodes[0]
				nodes[1].Crash()
				nodes[2].Crash()
				restored.Recover()
				restored.Start()
				turns := make(chan struct{}, n)
				restored.Disk().Inject(storage.OpSet, memdisk.Fault{Delay: 300 * time.Millisecond, Call: func() {
					select {
					case turns <- struct{}{}:
					default:
						restored.Crash()
					}
				}})
				d.WaitFor("an acknowledged write", func() bool {
					if !restored.Running() {
						restored.Disk().Heal()
						restored.Start()
					}
					return restored.Increase("other", key, 1).OK()
				})
				restored.Disk().Heal()
				restored.Restart()
				d.start(nodes[1:]...)
				d.wantNoData(nodes[1], replaced)
				d.wantWhole(7, restored)
			}, "initial-cluster")
		})
	}
}

// The operator forgets to empty a trial machine before it is to become a member.
func TestOnlyMemberExitsIfItsSettingsGainAnotherCluster(t *testing.T) {
	for name, settings := range map[string]func(*server.Config){
		"join":  func(config *server.Config) { config.Join = []string{"n1:9101"} },
		"peers": func(config *server.Config) { config.Peers = []string{"n1:9101", "n2:9101", "n4:9101"} },
		"initial-cluster": func(config *server.Config) {
			config.InitialCluster = []server.Member{{ID: "n1", PeerAddr: "n1:9101"}, {ID: "n4", PeerAddr: "n4:9101"}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBadDays(t, func(d badDay) {
				production, trial := d.Nodes(), d.Add("n4")
				trial.Start()
				mustIncrease(d.t, trial, 100)
				trial.Configure(settings)
				for _, n := range production {
					d.Delay(trial, n, 400*time.Millisecond)
				}
				trial.Restart()
				if reply := trial.Increase(group, key, 1); reply.OK() { // not even the first one
					d.t.Errorf("the trial answers %v", reply)
				}
				wantRefusal(d.t, trial, misplaced)

				alone(trial)
				trial.Start()
				d.wantWhole(100, trial)
				d.wantWhole(7, production...)
			}, "initial-cluster")
		})
	}
}

// A single server that is about to grow has served with its --join before a trial appears at that address.
func TestOnlyMemberWithUnchangedSettingsOnlyReportsAnotherCluster(t *testing.T) {
	onBadDays(t, func(d badDay) {
		single, trial := d.Add("n4"), d.Add("n5")
		single.Start()
		mustIncrease(d.t, single, 100)
		joinThrough(single, "n5:9101")
		single.Restart()
		d.wantWhole(100, single)
		trial.Start()
		waitReady(d.t, d.Cluster, trial)
		single.Restart()
		d.wantWhole(100, single)
		d.wantFinding(single, "different_clusters", "which cluster has your data")
	}, "initial-cluster")
}

func TestAddressOfNoMemberIsReported(t *testing.T) {
	onBadDays(t, func(d badDay) {
		n1, n2 := d.Node("n1"), d.Node("n2")
		d.replaceThird("n4")
		d.wantFinding(n1, "unknown_address", "set join")
		for _, n := range []*clustertest.Node{n1, n2} {
			joinThrough(n, "n1:9101", "n2:9101", "n4:9101")
			n.Restart()
			waitReady(d.t, d.Cluster, n)
		}
		time.Sleep(noticed)
		if findings := n1.Process().Overview(d.t.Context()).Findings; len(findings) > 0 {
			d.t.Errorf("with the right addresses, the findings are %+v", findings)
		}
	}, "initial-cluster")
}

// In step 3, the settings of n2 still name a removed machine, on which a copy runs with the listed ID.
func TestEmptyNodeJoinsTheReplacementAndNoCopy(t *testing.T) {
	onBadDays(t, func(d badDay) {
		n1, n2, staging := d.Node("n1"), d.Node("n2"), d.Node("n3")
		backup := d.backup(n1)
		staging.SetAside()
		d.WaitFor("the removal", func() bool { return n1.RemoveMember("n3").OK() })
		time.Sleep(noticed) // a member's last call would stop the copy at its first start
		d.must(staging.TryRestore(backup, server.Purpose{Copy: true}))
		alone(staging)
		staging.Start()
		d.wantWhole(7, staging)
		mustIncrease(d.t, staging, 100)

		n1.SetAside()
		n2.SetAside()
		d.must(n1.TryRestore(backup, server.Purpose{Replace: true, IDs: []string{d.first}}))
		n1.Start()
		n2.Start()
		d.wantWhole(7, n1, n2)
		d.wantWhole(107, staging)
	}, "initial-cluster", "join")
}
