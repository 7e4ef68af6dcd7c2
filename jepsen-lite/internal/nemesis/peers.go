//go:build linux

package nemesis

import (
	"errors"
	"fmt"
	"slices"

	"tally/counter"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
)

// peerKinds returns the faults of a cluster that runs with --peers. No operator helps it. They bring
// their own partitions, because other faults cannot prove their effect on a node that leaves.
func peerKinds() []Kind {
	const all = Members | Processes | Leader | Network
	return []Kind{
		{Name: "volumes-lost", Does: "with --peers: a minority returns with empty disks during a partition, and replaces its members",
			MachinesMin: 3, Affects: all, Mode: WithPeers, Erases: true, Inject: loseVolumes},
		{Name: "scale", Does: "with --peers: the cluster shrinks by two nodes and grows again during partitions, with kept or empty disks",
			MachinesMin: 5, Affects: all, Mode: WithPeers, Erases: true, Inject: scale},
	}
}

func loseVolumes(i *Injection) error {
	lost := i.Some(i.minority())
	i.Begin(lost, "return with empty disks")
	old, err := mayLeave(i, lost)
	if err != nil {
		return err
	}
	err = duringPartition(i, func() error {
		for _, m := range lost {
			i.Heal(m.Start)
			if err := stop(m); err != nil {
				return err
			}
			if err := errors.Join(m.Disk.Wipe(), m.Start()); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return awaitVoters(i, len(i.Cluster.Machines()), old)
}

func scale(i *Injection) error {
	all := i.Cluster.Machines()
	low, high := all[:len(all)-2], all[len(all)-2:]
	stopFirst, keep := i.Rand.IntN(2) == 0, i.Rand.IntN(2) == 0
	i.Begin(high, "leave and return; stopped before the others restart: %t; disks kept: %t", stopFirst, keep)
	old, err := mayLeave(i, high)
	if err != nil {
		return err
	}
	restore := func() error {
		i.Cluster.ListPeers(len(all))
		return errors.Join(high[0].Start(), high[1].Start())
	}
	i.Heal(restore)
	leave := func() error {
		return duringPartition(i, func() error { return errors.Join(stop(high[0]), stop(high[1])) })
	}
	update := func() error { return restartInOrder(i, low) }
	steps := []func() error{update, leave}
	if stopFirst {
		slices.Reverse(steps)
	}
	steps = append(steps, func() error { return awaitVoters(i, len(low), old) })
	if !keep {
		steps = append(steps, high[0].Disk.Wipe, high[1].Disk.Wipe)
	}
	steps = append(steps,
		func() error { return duringPartition(i, restore) },
		func() error { return errors.Join(awaitReady(i, high[0]), awaitReady(i, high[1])) },
		update,
		func() error { return awaitVoters(i, len(all), nil) })
	i.Cluster.ListPeers(len(low))
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// mayLeave returns the IDs of the nodes, and tells the checker that the cluster may remove them. It
// must keep all others.
func mayLeave(i *Injection, machines []*proc.Machine) (ids []string, err error) {
	for _, m := range machines {
		view, err := m.View(i.Context)
		if err != nil {
			return nil, err
		}
		ids = append(ids, view.Node)
		i.removal(history.Removal{Member: view.Node, Node: m.Node(), Outcome: history.TypeInfo})
	}
	return ids, nil
}

// duringPartition calls change while a minority is cut off, and heals the network a little later.
func duringPartition(i *Injection, change func() error) (err error) {
	side := i.Some(i.minority())
	partition, err := i.Cluster.Drop(both(side, i.others(side)), 100)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, partition.Heal()) }()
	return errors.Join(change(), i.Hold())
}

// restartInOrder restarts the machines from the last to the first, as a rolling update does.
func restartInOrder(i *Injection, machines []*proc.Machine) error {
	for _, m := range slices.Backward(machines) {
		i.Heal(m.Start)
		if _, err := m.Stop(); err != nil {
			return err
		}
		if err := m.Start(); err != nil {
			return err
		}
		if err := awaitReady(i, m); err != nil {
			return i.brokenPromise(err)
		}
	}
	return nil
}

// awaitVoters waits until the cluster has count members, all with a vote and none with an ID in gone.
func awaitVoters(i *Injection, count int, gone []string) error {
	what := fmt.Sprintf("the cluster has %d voters, without %v", count, gone)
	err := i.awaitMembers(what, func(view counter.Cluster) (bool, error) {
		return len(view.Members) == count && !slices.ContainsFunc(view.Members, func(m counter.Member) bool {
			return !m.Voter || slices.Contains(gone, m.ID)
		}), nil
	})
	if err == nil {
		i.Prove("%s", what)
	}
	return i.brokenPromise(err)
}
