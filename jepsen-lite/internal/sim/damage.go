package sim

import (
	"errors"
	"fmt"

	"tally/internal/replication/storage"
)

func damageKinds() []kind {
	kinds := []kind{
		{name: "damaged-log", inject: damageLog},
		{name: "damaged-covered", inject: damageCovered, possible: hasShortLogs},
		{name: "damaged-snapshot", inject: damageSnapshot, possible: hasShortLogs},
	}
	for i := range kinds {
		kinds[i].affects, kinds[i].membersMin = processes|disks|members|leaders, 3
	}
	return kinds
}

// hasShortLogs reports whether nodes take snapshots all the time.
func hasShortLogs(w *world) bool { return w.plan.ShortLogs }

// damageLog damages an entry that a node has applied and reads again when it starts. The node must
// refuse to start, and the others must continue.
func damageLog(f *fault) error {
	n := f.pickUnaffected(1)[0]
	f.begin(nodes{n}, "an entry of its log after the snapshot is damaged, and it restarts")
	f.heal(f.world.expectEnd(n.ID))
	n.Kill()
	_, last, snapshot := n.Disk().Extent()
	// Raft's internal entries have no data to damage.
	index := last - uint64(f.random.Int64N(int64(last-snapshot)+1))
	for index > snapshot && !n.Disk().CorruptLog(index) {
		index--
	}
	err := n.TryStart()
	if index == snapshot {
		f.prove("its log had no command after the snapshot at %d to damage: it was restarted", snapshot)
		return err
	}
	if err == nil {
		if awaitErr := f.await("it ends itself", func() bool { return n.Failure() != nil }); awaitErr != nil {
			f.world.violation("%s continues with a damaged log: entry %d of %d", n.ID, index, last)
			return awaitErr
		}
		err = n.Failure()
	}
	f.prove("with entry %d damaged it ended: %v", index, err)
	return replaceNode(f, n)
}

// damageCovered damages entries that the snapshot covers. Only a leader reads them, to send them to
// a node that was down, so the fault first stops another node. The damaged node is always replaced.
func damageCovered(f *fault) error {
	pair := f.pickUnaffected(2)
	n, away := pair[0], pair[1]
	f.begin(pair, "%s is away for a while; entries that it needs are damaged on %s", away.ID, n.ID)
	f.heal(f.world.expectEnd(n.ID))
	f.heal(func() { f.world.start(away) })
	away.Kill()
	_, known, _ := away.Disk().Extent()
	f.hold()
	n.Kill()
	_, _, snapshot := n.Disk().Extent()
	damaged := 0
	for index := known + 1; index <= max(snapshot, known+1); index++ {
		if n.Disk().CorruptLog(index) {
			damaged++
		}
	}
	err := n.TryStart()
	f.world.start(away)
	f.hold()
	f.prove("%d entries up to %d are damaged; %s runs: %t (%v, %v)", damaged, snapshot, n.ID, n.Running(), err, n.Failure())
	return replaceNode(f, n)
}

// damageSnapshot damages the newest snapshot. The node starts from the previous one if its log
// continues from there. Otherwise it is replaced.
func damageSnapshot(f *fault) error {
	n := f.pickUnaffected(1)[0]
	f.begin(nodes{n}, "its newest snapshot is damaged, and it restarts")
	f.heal(f.world.expectEnd(n.ID))
	n.Kill()
	found := n.Disk().CorruptSnapshot()
	err := n.TryStart()
	if !found || err == nil {
		f.prove("there was a snapshot: %t; it starts", found)
		return err
	}
	if !errors.Is(err, storage.ErrDamaged) {
		return fmt.Errorf("it did not start for another reason: %w", err)
	}
	f.prove("it did not start: %v", err)
	return replaceNode(f, n)
}
