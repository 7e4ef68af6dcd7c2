package storage

import (
	"errors"
	"strings"

	"github.com/hashicorp/raft"
)

const repairedMessage = "the Raft log was corrupt and has been repaired; no write is lost; check the disk"

// covered returns the index of the newest snapshot that is intact, or 0. It reads the whole snapshot.
func (d *directory) covered() uint64 {
	list, _ := d.snapshots.List() // without a list, nothing is covered
	for _, meta := range list {
		if _, content, err := d.snapshots.Open(meta.ID); err == nil &&
			errors.Join(d.config.VerifySnapshot(meta.Index, content), content.Close()) == nil {
			return meta.Index
		}
	}
	return 0
}

// repairBoltLog deletes log.bolt up to its last corrupt entry that a snapshot covers. openWAL does the
// same for log.wal.
func (d *directory) repairBoltLog() error {
	list, listErr := d.snapshots.List()
	bounds, logErr := boundsOf(d.log)
	if err := errors.Join(listErr, logErr); err != nil || d.logStore != LogStoreBolt || len(list) == 0 {
		return err
	}
	var entry raft.Log
	for index := min(list[0].Index, bounds[1]); index >= max(1, bounds[0]); index-- {
		if err := readVerified(d.log, index, &entry, d.config.Verify); errors.Is(err, ErrDamaged) {
			if index > d.covered() {
				return nil // Raft fails when it reads the entry
			}
			d.repaired = append(d.repaired, partLog)
			d.config.Logger.Warn(repairedMessage, "index", index)
			return d.log.DeleteRange(bounds[0], index)
		}
	}
	return nil
}

// foundCorruptEntry records an entry for Store.CorruptEntry.
func (g *guard) foundCorruptEntry(index uint64, err error) {
	for known := &g.metrics.corruptEntry; ; {
		if old := known.Load(); old >= index {
			return
		} else if known.CompareAndSwap(old, index) {
			if old == 0 {
				g.reportCorruption(partLog, err)
			}
			return
		}
	}
}

// foundCorruptSnapshot records a snapshot for Store.SnapshotUnreadable.
func (g *guard) foundCorruptSnapshot(err error) {
	if !g.metrics.snapshotUnreadable.Swap(true) {
		g.reportCorruption(partSnapshot, err)
	}
}

func (g *guard) reportCorruption(part string, err error) {
	g.metrics.foundCorruption(part)
	g.config.Logger.Warn("found corrupt data; replacing it from the state in memory; check the disk", "part", part, "error", withoutAdvice(err))
}

// withoutAdvice returns only what an ErrDamaged says is wrong.
func withoutAdvice(err error) string {
	return strings.NewReplacer(ErrDamaged.Error()+": ", "", damagedAdvice, "").Replace(err.Error())
}

// CorruptEntry returns the index of the last corrupt entry that the node has found in its log, or 0.
func (s *Store) CorruptEntry() uint64 { return s.guard.metrics.corruptEntry.Load() }

// DropCorruptEntries deletes the log up to index, a result of CorruptEntry. It first verifies that
// the newest snapshot covers these entries and is intact.
func (s *Store) DropCorruptEntries(index uint64) error {
	list, err := s.Snapshots.List()
	if err != nil {
		return err
	}
	if len(list) == 0 || list[0].Index < index {
		return errors.New("no snapshot covers the corrupt entry")
	}
	_, content, err := s.Snapshots.Open(list[0].ID)
	if err != nil {
		return err
	}
	// Delete the last entry separately, as followSnapshot does.
	if err := errors.Join(content.Close(), s.Log.DeleteRange(1, index-1), s.Log.DeleteRange(1, index)); err != nil {
		return err
	}
	s.guard.metrics.corruptEntry.CompareAndSwap(index, 0)
	s.guard.config.Logger.Warn(repairedMessage, "index", index)
	return nil
}
