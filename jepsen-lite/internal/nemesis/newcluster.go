//go:build linux

package nemesis

import (
	"errors"

	"tally/counter"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
)

// newClusterKinds returns faults after which a new cluster continues with the data of the old one.
func newClusterKinds() []Kind {
	// Clocks is included because the new cluster begins with one node, which cannot tell that its
	// clock is wrong.
	const all = Processes | Network | Clocks | Members | Leader | Load
	return []Kind{
		{Name: history.RecoverSurvivor, Does: "all nodes except for one are lost for good, and it becomes a new cluster", MachinesMin: 3,
			Affects: all, Mode: WithOperator, Inject: recoverSurvivor},
		{Name: history.RestoreBackup, Does: "all nodes are lost soon after a backup, which becomes a new cluster",
			Affects: all, Mode: WithOperator, Inject: restoreBackup},
	}
}

// recoverSurvivor kills a minority first. Then nothing can be committed without the survivor, so no
// acknowledged change may be lost, whether it leads or not.
func recoverSurvivor(i *Injection) error {
	machines := i.Some(len(i.Cluster.Machines()))
	survivor := machines[len(machines)-1]
	i.Begin(machines, "lost for good, except for %s", survivor.Node())
	if err := errors.Join(killAll(i, machines[:i.minority()]), i.Hold()); err != nil {
		return err
	}
	// A node sends a backup only after it has caught up.
	if _, err := awaitBackup(i, survivor); err != nil {
		return err
	}
	if err := errors.Join(i.Hold(), killAll(i, machines[i.minority():])); err != nil {
		return err
	}
	return i.brokenPromise(beginCluster(i, survivor, "recover", nil))
}

// restoreBackup lets clients continue after the backup, so acknowledged changes are lost. The
// checkers take the beginning of the fault as the time at which the backup was requested.
func restoreBackup(i *Injection) error {
	machines := i.Some(len(i.Cluster.Machines()))
	i.Begin(machines, "lost for good after a backup from %s", machines[0].Node())
	backup, err := awaitBackup(i, machines[0])
	if err != nil {
		return err
	}
	if err := errors.Join(i.Sleep(holdMin), killAll(i, machines)); err != nil {
		return err
	}
	return i.brokenPromise(beginCluster(i, i.Some(1)[0], "restore", backup))
}

func awaitBackup(i *Injection, m *proc.Machine) (backup []byte, err error) {
	err = i.Await("a backup", func() (bool, error) {
		backup, err = m.Backup(i.Context)
		return err == nil, err
	})
	return backup, err
}

// beginCluster starts a new cluster on first. The others join with their old IDs and empty disks.
func beginCluster(i *Injection, first *proc.Machine, command string, backup []byte) error {
	if err := first.BeginCluster(i.Context, command, backup); err != nil {
		return err
	}
	for _, m := range i.Cluster.Machines() {
		if err := m.Start(); err != nil {
			return err
		}
	}
	i.Prove("%s began a new cluster", first.Node())
	return i.awaitMembers("all nodes are voters", func(view counter.Cluster) (bool, error) {
		for _, m := range i.Cluster.Machines() {
			if entry, _ := member(view, m.Node()); !entry.Voter {
				return false, nil
			}
		}
		return true, nil
	})
}
