//go:build linux

package nemesis

import (
	"errors"
	"fmt"
	"time"

	"tally/internal/testkit/slowdisk"
	"tally/jepsen-lite/internal/proc"
)

const (
	// The range of a slow sync. A majority must serve with the longest.
	syncDelayMin = 100 * time.Millisecond
	syncDelayMax = 300 * time.Millisecond
	// syncsPerTimeout slow syncs fit into the storage timeout, because one operation makes several.
	syncsPerTimeout = 10
	// snapshotTimeouts is how many storage timeouts the longest operation has: closing a snapshot.
	snapshotTimeouts = 30
	// hangTimeout is the longest wait for a node on a frozen disk to exit.
	hangTimeout = 65 * time.Second
)

// slowDiskKinds returns the faults in which disks work, but late.
func slowDiskKinds() []Kind {
	return []Kind{
		{
			Name: "slow-disk", Does: "syncs take 100 to 300 ms: first on the leader, next time on all nodes, then on any node",
			Affects: Members | Leader | Load, Needs: []proc.Capability{proc.SlowSyncs}, Inject: slowDisk,
		},
		{
			Name: "stall-disks", Does: "the syncs of all nodes stall; no node may exit before its --storage-timeout",
			Affects: Processes | Members | Leader | Load, Needs: []proc.Capability{proc.SlowSyncs}, Inject: stallDisks,
		},
		{
			Name: "disk-hang", Does: "one disk hangs; its node must become unready, or exit with a --storage-timeout of up to 2s",
			Affects: Processes | Load, Needs: []proc.Capability{proc.Disks}, Inject: diskHang,
		},
	}
}

// slowDisk requires that the other nodes serve, or all nodes if all are slow.
func slowDisk(i *Injection) error {
	targets, err := slowTargets(i)
	if err != nil {
		return err
	}
	delay := syncDelayMin + time.Duration(i.Rand.Int64N(int64(syncDelayMax-syncDelayMin)))
	delay = min(delay, i.schedule.StorageTimeout/syncsPerTimeout).Round(time.Millisecond)
	i.Begin(targets, "each sync takes %v longer", delay)
	if len(i.others(targets)) == 0 {
		i.expectServiceWithout(nil)
	} else {
		i.expectServiceWithout(targets)
	}
	if i.alone && i.duration == 0 { // the cluster needs seconds to react
		i.duration = i.schedule.Long
	}
	delayed, err := delaySyncs(i, targets, delay)
	if err != nil {
		return err
	}
	i.Prove("%d syncs took %v longer", delayed, delay)
	return nil
}

// slowTargets takes turns, so that the author of a scenario knows whose disks are slow.
func slowTargets(i *Injection) ([]*proc.Machine, error) {
	switch i.earlier % 3 {
	case 0:
		leader, err := i.leader()
		return []*proc.Machine{leader.Machine}, err
	case 1:
		return i.Cluster.Machines(), nil
	}
	return i.Some(1), nil
}

func stallDisks(i *Injection) error {
	all := i.Cluster.Machines()
	i.Begin(all, "every sync stalls")
	i.strandRequests()
	for _, m := range all {
		i.Heal(func() error { return restartIfTimedOut(i, m) })
	}
	delayed, err := delaySyncs(i, all, slowdisk.Stall)
	if err != nil {
		return err
	}
	i.Prove("%d syncs waited for the end of the stall", delayed)
	return nil
}

// delaySyncs waits until a sync is delayed, and holds the fault. It returns how many were delayed.
func delaySyncs(i *Injection, machines []*proc.Machine, delay time.Duration) (delayed int64, err error) {
	before := delayedSyncs(machines)
	for _, m := range machines {
		m.Syncs.SetDelay(delay)
		i.Heal(func() error {
			m.Syncs.SetDelay(0)
			return nil
		})
	}
	err = i.Await("a sync is delayed", func() (bool, error) {
		if delayedSyncs(machines) > before {
			return true, nil
		}
		if i.causeSync == nil {
			return false, nil
		}
		return false, i.causeSync(i.Context)
	})
	if err != nil {
		return 0, err
	}
	err = i.Hold()
	return delayedSyncs(machines) - before, err
}

func delayedSyncs(machines []*proc.Machine) (count int64) {
	for _, m := range machines {
		count += m.Syncs.Delayed()
	}
	return count
}

// restartIfTimedOut restarts a node whose disk has hung for about the storage timeout or longer. That
// node may have exited, or be about to. An earlier exit stays a violation.
func restartIfTimedOut(i *Injection, m *proc.Machine) error {
	if time.Since(i.began) < i.schedule.StorageTimeout*9/10 {
		return nil
	}
	m.ExpectEnd(true)
	if _, err := m.Kill(); err != nil && m.Running() {
		return err
	}
	return m.Start()
}

// diskHang freezes a disk while its node runs. It waits for the node's exit only if the storage
// timeout is short.
func diskHang(i *Injection) error {
	m := i.Some(1)[0]
	i.Begin([]*proc.Machine{m}, "every write to the disk hangs")
	i.expectServiceWithout([]*proc.Machine{m})
	i.Heal(func() error { return restartIfTimedOut(i, m) })
	freeze, err := m.Disk.Freeze()
	if err != nil {
		return err
	}
	i.Heal(freeze.Thaw)
	if snapshotTimeouts*i.schedule.StorageTimeout < hangTimeout {
		return proveHungNodeExits(i, m, freeze)
	}
	if err := i.Await("a write hangs", func() (bool, error) { return m.WaitsForDisk(), nil }); err != nil {
		return err
	}
	i.Prove("a thread of pid %d waited for the disk", m.PID())
	if err := i.Hold(); err != nil || len(i.survivors) == 0 {
		return err
	}
	// The others have served, so balancers must send callers there.
	err = i.Await("a node on a frozen disk is not ready", func() (bool, error) { return !m.Ready(i.Context), nil })
	if err != nil {
		return i.brokenPromise(err)
	}
	i.Prove("the others served, and the node was not ready")
	return nil
}

// proveHungNodeExits waits until the process has ended or is a zombie. With a thread in a frozen file
// system, it stays a zombie until the disk is thawed.
func proveHungNodeExits(i *Injection, m *proc.Machine, freeze *proc.Freeze) error {
	err := i.AwaitFor(hangTimeout, "a node on a frozen disk exits", func() (bool, error) {
		s := m.State()
		return s == 0 || s == 'Z', fmt.Errorf("pid %d is in state %q", m.PID(), s)
	})
	if err != nil {
		return i.brokenPromise(err)
	}
	i.Prove("the process was dead %d ms after the disk hung", time.Since(i.began).Milliseconds())
	if err := errors.Join(i.Hold(), freeze.Thaw()); err != nil {
		return err
	}
	return proveFailStop(i, m)
}
