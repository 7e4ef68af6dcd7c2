//go:build linux

package nemesis

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"tally/jepsen-lite/internal/proc"
)

// exitFailStop is the exit code of a node after a failure of its disk. tally serve --help-all lists it.
const exitFailStop = 70

// diskKinds returns power failures and faults of disks.
func diskKinds() []Kind {
	kinds := []Kind{
		{Name: "power-cut-one", Does: "one machine loses power and all unsynced data", Inject: func(i *Injection) error {
			return powerCut(i, i.Some(1))
		}},
		{Name: "power-cut-leader", Does: "the leader's machine loses power", Affects: Leader, Inject: powerCutLeader},
		{
			Name: "power-cut-sending", Does: "the leader loses power after it has sent entries, before it has synced them",
			MachinesMin: 3, Affects: Network | Members | Leader | Load, Inject: powerCutSending,
		},
		{Name: "power-cut-all", Does: "all machines lose power at once", Inject: func(i *Injection) error {
			return powerCut(i, i.Cluster.Machines())
		}},
		{Name: "disk-error", Does: "every operation of one disk fails; the node must end itself", Inject: diskError},
		{Name: "disk-full", Does: "one disk is full", Erases: true, Inject: diskFull},
	}
	for k := range kinds {
		kinds[k].Affects |= Processes
		kinds[k].Needs = []proc.Capability{proc.Disks}
	}
	return kinds
}

func powerCutLeader(i *Injection) error {
	leader, err := i.leader()
	if err != nil {
		return err
	}
	return powerCut(i, []*proc.Machine{leader.Machine})
}

// powerCut cuts the power of machines: their disks lose all unsynced data, and their nodes are
// killed. As proof, an unsynced canary file must be lost and a synced one must survive.
func powerCut(i *Injection, machines []*proc.Machine) error {
	i.Begin(machines, "power cut")
	i.expectServiceWithout(machines)
	var canaries []*canary
	for _, m := range machines {
		c, err := newCanary(m.Disk)
		if err != nil {
			return err
		}
		canaries = append(canaries, c)
		i.Heal(func() error { return errors.Join(restoreDisk(m), m.Start()) })
	}
	// Fail the disks before killing the nodes, so that no further write reaches a disk.
	for n, m := range machines {
		m.ExpectEnd(true)
		if err := errors.Join(canaries[n].writeUnsynced(), m.Disk.Lose()); err != nil {
			return err
		}
	}
	for _, m := range machines {
		if _, err := m.Kill(); err != nil && m.Running() {
			return err // nodes that have ended themselves are fine
		}
	}
	if err := i.Hold(); err != nil {
		return err
	}
	for n, m := range machines {
		if err := restoreDisk(m); err != nil {
			return err
		}
		if err := canaries[n].check(); err != nil {
			return fmt.Errorf("%s: %w", m.Name, err)
		}
		i.Prove("%s lost %d unsynced bytes and kept the synced ones", m.Name, canaryBytes)
	}
	return nil
}

// restoreDisk mounts a disk again after a power failure. The machine's node must have ended.
func restoreDisk(m *proc.Machine) error {
	if m.Running() {
		if _, err := m.Kill(); err != nil && m.Running() {
			return err
		}
	}
	return errors.Join(m.Disk.Unmount(), m.Disk.Mount())
}

const canaryBytes = 4096

// canary is a pair of files that shows what a power failure has lost.
type canary struct{ synced, unsynced string }

// newCanary writes the file that must survive.
func newCanary(d *proc.Disk) (*canary, error) {
	c := &canary{synced: filepath.Join(d.Root(), "synced"), unsynced: filepath.Join(d.Root(), "unsynced")}
	for _, old := range []string{c.synced, c.unsynced} {
		if err := os.Remove(old); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	f, err := os.Create(c.synced)
	if err != nil {
		return nil, err
	}
	_, err = f.Write(canaryData())
	err = errors.Join(err, f.Sync(), f.Close())
	dir, openErr := os.Open(d.Root())
	if openErr != nil {
		return nil, errors.Join(err, openErr)
	}
	return c, errors.Join(err, dir.Sync(), dir.Close())
}

func (c *canary) writeUnsynced() error { return os.WriteFile(c.unsynced, canaryData(), 0o644) }

func (c *canary) check() error {
	kept, err := os.ReadFile(c.synced)
	if err != nil || !bytes.Equal(kept, canaryData()) {
		return errors.Join(errors.New("a synced file was lost in the power failure: this system's disks do not sync"), err)
	}
	lost, err := os.ReadFile(c.unsynced)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if bytes.Equal(lost, canaryData()) {
		return errors.New("an unsynced file survived the power failure: nothing was lost")
	}
	return nil
}

func canaryData() []byte { return bytes.Repeat([]byte("canary\n."), canaryBytes/8) }

// diskError makes a disk fail while its node runs. The node must end itself at its next write.
func diskError(i *Injection) error {
	m := i.Some(1)[0]
	i.Begin([]*proc.Machine{m}, "every disk operation fails")
	i.expectServiceWithout([]*proc.Machine{m})
	i.Heal(func() error { return errors.Join(restoreDisk(m), m.Start()) })
	m.ExpectEnd(true)
	if err := m.Disk.Lose(); err != nil {
		return err
	}
	if err := proveFailStop(i, m); err != nil {
		return err
	}
	return i.Hold()
}

// proveFailStop waits until a node ends itself because of its disk.
func proveFailStop(i *Injection, m *proc.Machine) error {
	start := time.Now()
	exit, err := m.AwaitEnd(proofTimeout)
	if err != nil {
		return i.brokenPromise(err) // a node that is cut off from the others may have nothing to write
	}
	if exit.Code != exitFailStop {
		return fmt.Errorf("%w: its disk failed, and %v, not %d: %s", ErrPromise, exit, exitFailStop, exit.Output)
	}
	i.Prove("%v, %d ms later: %s", exit, time.Since(start).Milliseconds(), lastLine(exit.Output))
	return nil
}

func lastLine(text string) string { return text[strings.LastIndexByte(text, '\n')+1:] }

// diskFull fills the disk. The node must report it, or end itself if it cannot store what the
// leader sends.
func diskFull(i *Injection) error {
	const leave = 64 << 10
	m := i.Some(1)[0]
	i.Begin([]*proc.Machine{m}, "the disk has %d bytes left", leave)
	m.ExpectEnd(true)
	i.Heal(func() error {
		err := m.Disk.Drain()
		m.ExpectEnd(false)
		return errors.Join(err, m.Start())
	})
	if err := m.Disk.Fill(leave); err != nil {
		return err
	}
	err := i.Await("a node reports a full disk", func() (bool, error) {
		if !m.Running() {
			return true, proveFailStop(i, m)
		}
		checks, err := m.Readiness(i.Context)
		if !reportsFullDisk(checks) {
			// The node may have deleted files of its own to free space.
			return false, errors.Join(fmt.Errorf("it reports: %s", checks), err, m.Disk.Fill(leave))
		}
		i.Prove("%s", strings.TrimSpace(checks[strings.Index(checks, "]disk")+1:]))
		return true, nil
	})
	if err != nil {
		return err
	}
	return i.Hold()
}

// reportsFullDisk reports whether a node's readiness checks show that its disk is full. Only a
// leader fails the disk check; followers just report their free space.
func reportsFullDisk(checks string) bool {
	_, disk, _ := strings.Cut(checks, "]disk ")
	var free, reserve int
	count, _ := fmt.Sscanf(disk, "%d MiB free, reserve %d MiB", &free, &reserve)
	return strings.Contains(checks, "[-]disk") || count == 2 && free < reserve
}
