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

// These tests check the laws of the package lifecycle on real nodes. Its search has many more sequences.

func (d badDay) backup(n *clustertest.Node) []byte {
	d.t.Helper()
	reply := n.Do(http.MethodGet, "/v1/backup", "")
	if !reply.OK() {
		d.t.Fatal(reply)
	}
	return reply.Body
}

func TestSilenceDoesNotEndTheWaitOfACopy(t *testing.T) {
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		backup, duplicate, production := d.backup(nodes[0]), nodes[0], nodes[1:]
		duplicate.SetAside()
		duplicate.Restore(backup)
		duplicate.Start()
		d.wantReason(duplicate, "stop the old nodes")
		d.Isolate(duplicate)
		time.Sleep(noticed)
		duplicate.Restart()
		time.Sleep(noticed)
		d.wantNoWrite(duplicate, "stop the old nodes")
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
				machine.Restore(backup)
				joinThrough(machine, "n9:9101")
				machine.Start()
				d.wantWhole(7, machine)
				settings(machine)
				machine.Restart()
				d.Heal()
				d.WaitLeader(production...)
				d.wantUndisturbed(production...)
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
		// The news does not keep itself alive.
		restored.Crash()
		time.Sleep(20 * time.Second)
		mustIncrease(d.t, old[0], 1)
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
		restored.Restore(backup)
		restored.Start()
		d.wantWhole(7, restored)
		d.start(old...)
		for _, n := range old {
			d.wantNoData(n, replaced)
		}
		d.wantUndisturbed(restored)
	}, "initial-cluster")
}

// Only a node that has joined knows the old cluster, and the restored node has left.
func TestFormerMemberTellsWhichClusterWasReplaced(t *testing.T) {
	need.Slow(t)
	onBadDays(t, func(d badDay) {
		old, backup := d.Nodes(), d.backup(d.Node("n1"))
		for _, n := range old {
			n.Crash()
		}
		restored := d.Add("n4")
		restored.Restore(backup)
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
func TestRestoredNodeThatHasServedNeverWaitsAgain(t *testing.T) {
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

func TestOnlyMemberWithAWrongJoinServesNothing(t *testing.T) {
	onBadDays(t, func(d badDay) {
		trial := d.Add("n4")
		trial.Start()
		mustIncrease(d.t, trial, 100)
		joining := true
		trial.Configure(func(config *server.Config) {
			if joining {
				config.Join = []string{"n1:9101"}
			}
		})
		d.Delay(trial, d.Node("n1"), 400*time.Millisecond)
		trial.Restart()
		d.wantNoWrite(trial, "cannot join") // not even the first one
		d.wantNoData(trial, "cannot join")
		d.Isolate(trial)
		trial.Restart()
		time.Sleep(noticed)
		d.wantNoWrite(trial, "cannot join")

		joining = false
		trial.Restart()
		d.wantWhole(100, trial)
	}, "initial-cluster")
}
