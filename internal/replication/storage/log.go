package storage

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// deleteChunkEntries is how many old entries one transaction deletes, which takes a few
	// milliseconds. Nothing can be appended in that time. Deleting all entries of a compaction at
	// once would take seconds (hashicorp/consul#5181).
	deleteChunkEntries = 2048
	// deletePause is the pause between deleting two chunks. It lets a waiting append take the write
	// lock, which the next chunk would otherwise usually get first.
	deletePause = time.Millisecond

	// storedBytesMax bounds the data of one write, except for a single larger entry. Raft can pass
	// up to 32 MiB to a leader's log at once. A slow disk could not write them within
	// Config.Timeout, and would appear to hang.
	storedBytesMax = 4 << 20
)

// logStore wraps a raft.LogStore, so that every call goes through the guard.
//
// It does not implement raft.MonotonicLogStore, even if inner does. Otherwise Raft would empty the
// log after it has installed a snapshot, and lose acknowledged entries that follow the snapshot.
// followSnapshot deletes only entries that the snapshot covers.
type logStore struct {
	guard   *guard
	inner   raft.LogStore
	metrics *metrics
}

var _ raft.LogStore = (*logStore)(nil)

// FirstIndex implements raft.LogStore.
func (s *logStore) FirstIndex() (uint64, error) {
	return guarded(s.guard, OpFirstIndex, s.inner.FirstIndex)
}

// LastIndex implements raft.LogStore.
func (s *logStore) LastIndex() (uint64, error) {
	return guarded(s.guard, OpLastIndex, s.inner.LastIndex)
}

// GetLog implements raft.LogStore. It never returns a corrupt entry: a leader would replicate it,
// which would stop the followers too. If the entry is already applied, it counts as compacted, and
// Raft sends a snapshot instead. Otherwise the node stops.
func (s *logStore) GetLog(index uint64, entry *raft.Log) error {
	return s.guard.do(OpGetLog, func() error {
		err := readVerified(s.inner, index, entry, s.guard.config.Verify)
		if errors.Is(err, ErrDamaged) && index <= s.guard.dispensable.Load() {
			s.guard.foundCorruptEntry(index, err)
			return raft.ErrLogNotFound
		}
		return err
	})
}

// StoreLog implements raft.LogStore.
func (s *logStore) StoreLog(entry *raft.Log) error {
	return s.StoreLogs([]*raft.Log{entry})
}

// StoreLogs implements raft.LogStore. The entries are durable when it returns. After a crash during
// the call, the log may have only a prefix of the entries.
func (s *logStore) StoreLogs(entries []*raft.Log) error {
	size := 0
	for i, entry := range entries {
		if size += dataBytes(entry); size > storedBytesMax && i > 0 {
			if err := s.storeAtOnce(entries[:i]); err != nil {
				return err
			}
			return s.StoreLogs(entries[i:])
		}
	}
	return s.storeAtOnce(entries)
}

func (s *logStore) storeAtOnce(entries []*raft.Log) error {
	began := time.Now()
	err := s.guard.do(OpStoreLogs, func() error { return s.inner.StoreLogs(withChecksums(entries)) })
	if err == nil {
		took, bytes := time.Since(began), 0
		for _, entry := range entries {
			bytes += dataBytes(entry)
		}
		s.metrics.stored(len(entries), took)
		s.guard.syncs.stored(bytes, took)
	}
	return err
}

// DeleteRange implements raft.LogStore. A prefix of the log (compaction) is deleted in chunks,
// except in a WAL, where deletion is fast. A suffix (entries that conflict with the leader's) is
// deleted atomically, because a crash between chunks would leave a gap in the log.
func (s *logStore) DeleteRange(minimum, maximum uint64) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	if minimum > first || maximum >= last || isMonotonic(s.inner) {
		return s.deleteAtOnce(minimum, maximum)
	}
	return s.deletePrefix(first, maximum)
}

func (s *logStore) deleteAtOnce(minimum, maximum uint64) error {
	return s.guard.do(OpDeleteRange, func() error { return s.inner.DeleteRange(minimum, maximum) })
}

// deletePrefix deletes the entries from first to maximum in chunks. Indexes may have gaps, so it
// reads the first index again after each chunk.
func (s *logStore) deletePrefix(first, maximum uint64) error {
	for {
		end := min(maximum, first+deleteChunkEntries-1)
		if err := s.deleteAtOnce(first, end); err != nil {
			return err
		}
		var err error
		if first, err = s.FirstIndex(); err != nil {
			return err
		}
		if first == 0 || first > maximum {
			return nil
		}
		time.Sleep(deletePause)
	}
}

// isMonotonic reports whether the indexes of a log must be consecutive.
func isMonotonic(log raft.LogStore) bool {
	monotonic, ok := log.(raft.MonotonicLogStore)
	return ok && monotonic.IsMonotonic()
}

// checkLogStart returns an error if entries are missing between the newest snapshot and the log.
func checkLogStart(log raft.LogStore, snapshots raft.SnapshotStore) error {
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	list, err := snapshots.List()
	if err != nil {
		return err
	}
	var covered uint64
	if len(list) > 0 {
		covered = list[0].Index
	}
	if first > covered+1 {
		return damaged("the log begins at index %d, but the newest snapshot ends at %d", first, covered)
	}
	return nil
}
