//go:build linux

package nemesis

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"tally/jepsen-lite/internal/proc"
)

// sendingTime is how long the leader's disk hangs. Its followers need much less to store an entry,
// and its watchdog needs more to end the node.
const sendingTime = 700 * time.Millisecond

// powerCutSending cuts the leader's power after it has sent entries, and before it has synced them.
// The entries reach just enough followers for a majority with the leader, and the others then
// continue without those. If the leader had counted its own copy, acknowledged changes would be
// lost.
func powerCutSending(i *Injection) error {
	leader, err := i.leader()
	if err != nil {
		return err
	}
	m := leader.Machine
	followers := slices.DeleteFunc(i.Some(len(i.Cluster.Machines())), func(other *proc.Machine) bool { return other == m })
	reached, missed := followers[:i.majority()-1], followers[i.majority()-1:]
	i.Begin(i.Cluster.Machines(), "%s loses power after it has sent entries to %s, before it has synced them", m.Name, names(reached))
	i.Heal(m.Start)
	if err := killAll(i, missed); err != nil {
		return err
	}
	if err := loseNextWrite(i, m); err != nil {
		return err
	}
	// No majority runs from here on, so the logs stay as they are.
	sent, err := lastIndex(i, reached[0])
	if err = errors.Join(err, killAll(i, reached), m.Start()); err != nil {
		return err
	}
	kept, err := lastIndex(i, m)
	if err != nil {
		return err
	}
	if sent <= kept {
		return fmt.Errorf("no effect: the log of %s ends at %d, and that of %s at %d", m.Name, kept, reached[0].Name, sent)
	}
	i.Prove("%s had sent entries up to %d to %s, and kept them up to %d", m.Name, sent, reached[0].Name, kept)
	for _, machine := range missed {
		if err := machine.Start(); err != nil {
			return err
		}
	}
	if len(missed) == len(reached) { // an odd number of members, so a majority runs
		next, err := i.leader()
		if err != nil {
			return fmt.Errorf("no new leader without %s: %w", names(reached), err)
		}
		i.Prove("%s leads in term %d without them", next.Machine.Name, next.Term)
	}
	return i.Hold()
}

// loseNextWrite makes the node's next write hang, and then cuts the machine's power.
func loseNextWrite(i *Injection, m *proc.Machine) error {
	m.ExpectEnd(true)
	freeze, err := freezeBetweenBatches(i, m)
	if err != nil {
		return err
	}
	err = i.Sleep(sendingTime)
	// A paused node ends the write that hangs, but does not sync it.
	if pauseErr := m.Pause(); m.Running() {
		err = errors.Join(err, pauseErr)
	}
	return errors.Join(err, freeze.Thaw(), m.Disk.Lose(), restoreDisk(m))
}

// freezeBetweenBatches freezes a node's disk. Freezing completes a batch that is being synced. With
// log.wal, the node then hangs at the mark of that batch, and may never send another one. In that
// case the disk is thawed and frozen again.
func freezeBetweenBatches(i *Injection, m *proc.Machine) (*proc.Freeze, error) {
	const attempts, settle = 20, 50 * time.Millisecond
	for attempt := 1; ; attempt++ {
		freeze, err := m.Disk.Freeze()
		if err != nil {
			return nil, err
		}
		if i.Sleep(settle) != nil || attempt == attempts || !waitsForFile(m.PID(), "/log.wal/synced") {
			return freeze, nil
		}
		if err := errors.Join(freeze.Thaw(), i.Sleep(settle)); err != nil {
			return nil, err
		}
	}
}

// waitsForFile reports whether a thread of a process is in a system call whose first argument is the
// file with this suffix.
func waitsForFile(pid int, suffix string) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/syscall", pid))
	return slices.ContainsFunc(threads, func(thread string) bool {
		call, _ := os.ReadFile(thread) // empty if the thread has ended
		var number, descriptor int
		if _, err := fmt.Sscanf(string(call), "%d 0x%x", &number, &descriptor); err != nil {
			return false
		}
		path, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", pid, descriptor))
		return strings.HasSuffix(path, suffix)
	})
}

// lastIndex returns the index of the last entry in a node's log.
func lastIndex(i *Injection, m *proc.Machine) (index uint64, err error) {
	err = i.Await(m.Name+" reports its last index", func() (bool, error) {
		metrics, err := m.Metrics(i.Context)
		index = uint64(metrics["tally_cluster_last_index"])
		return index > 0, err
	})
	return index, err
}
