package restores_test

import (
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

// The time in which a restored node listens begins only when old nodes can call it.
func TestSlowStartDoesNotEndTheFirstCheck(t *testing.T) {
	onBadDays(t, func(d badDay) {
		nodes := d.shuffled(d.Nodes()...)
		backup, duplicate, production := d.backup(nodes[0]), nodes[0], nodes[1:]
		duplicate.SetAside()
		d.must(duplicate.TryRestore(backup, server.Purpose{Replace: true, IDs: []string{d.first}}))
		alone(duplicate)
		d.WaitLeader(production...)
		duplicate.Disk().Inject(storage.OpSet, memdisk.Fault{Delay: 3 * time.Second})
		duplicate.Start()
		duplicate.Disk().Heal()
		d.wantUndisturbed(production...)
		d.wantReason(duplicate, refused)
	}, "initial-cluster")
}

// regrow recovers n1, and replaces the lost n2 and n3 with n4 and n5.
func (d badDay) regrow() []*clustertest.Node {
	d.recoverAlone(d.Node("n1"), d.Node("n2"), d.Node("n3"))
	nodes := []*clustertest.Node{d.Node("n1"), d.Add("n4"), d.Add("n5")}
	for _, n := range nodes[1:] {
		joinThrough(n, "n1:9101")
		n.Start()
	}
	d.wantWhole(7, nodes...)
	return nodes
}

// The address of a lost node passes to an unrelated cluster that was also restored once.
func TestRestoredStrangerAtALostAddressKeepsServing(t *testing.T) {
	onBadDays(t, func(d badDay) {
		stranger := d.Add("n9")
		stranger.Start()
		mustIncrease(d.t, stranger, 7)
		d.recoverAlone(stranger)
		production := d.regrow()
		joinThrough(production[0], "n4:9101") // no settings name n3 any more
		production[0].Restart()
		d.wantWhole(7, production...)
		time.Sleep(time.Minute)

		machine := d.Node("n3")
		machine.Wipe()
		joinThrough(machine, "n9:9101")
		d.Cut(production[0], machine) // for the moment in which it is empty
		d.Cut(production[1], machine)
		d.Cut(production[2], machine)
		machine.Start()
		d.wantWhole(7, stranger, machine)
		d.Heal()
		d.wantUndisturbed(stranger, machine)
	}, "initial-cluster")
}

// A member of a restored cluster is moved to an unrelated one long after the restore.
func TestMovedMachineDoesNotStopItsFormerCluster(t *testing.T) {
	onBadDays(t, func(d badDay) {
		staging := d.Add("n9")
		staging.Start()
		mustIncrease(d.t, staging, 7)
		d.recoverAlone(staging)
		time.Sleep(time.Minute)

		machine := d.Node("n3")
		production := d.Others(machine, staging)
		machine.SetAside()
		d.WaitLeader(production...)
		joinThrough(machine, "n9:9101")
		machine.Start()
		d.wantWhole(7, staging, machine)
		d.wantUndisturbed(production...)
	}, "initial-cluster")
}

func TestMemberWithoutAQuorumDoesNotSayThatItIsJoining(t *testing.T) {
	onBadDays(t, func(d badDay) {
		for _, n := range d.Nodes() {
			n.Restart()
		}
		d.wantWhole(7, d.Nodes()...)
		time.Sleep(noticed)
		before := len(d.Log())
		d.Node("n2").Crash()
		d.Node("n3").Crash()
		time.Sleep(noticed)
		if status := d.Node("n1").Status(); status.Reason == counter.ReasonNoPlace {
			d.t.Errorf("the reason is %q: %s", status.Reason, status.NotReady)
		}
		for line := range strings.Lines(d.Log()[before:]) {
			if strings.Contains(line, "not in a cluster yet") {
				d.t.Errorf("a member logs %s", line)
			}
		}
	}, "peers")
}
