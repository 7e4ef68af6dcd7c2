package storage

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// restorer wraps a state machine, and makes the log consistent with each snapshot that is restored.
// Raft waits for Restore to return, both at startup and when a leader sends a snapshot.
type restorer struct {
	raft.BatchingFSM
	store *Store
}

// Machine wraps a state machine for raft.NewRaft. The log is changed only after the state machine
// has restored a snapshot without an error. If the restore fails, Raft falls back to the previous
// snapshot and needs the entries that follow it.
func (s *Store) Machine(machine raft.BatchingFSM) raft.FSM {
	return &restorer{BatchingFSM: machine, store: s}
}

// Restored returns the metadata of the last snapshot that Raft restored, at startup or from a
// leader. It returns nil if there was none. The snapshot itself may no longer exist.
func (s *Store) Restored() *raft.SnapshotMeta { return s.restored.Load() }

// ApplyBatch implements raft.BatchingFSM.
func (r *restorer) ApplyBatch(entries []*raft.Log) []any {
	if len(entries) > 0 {
		r.store.guard.dispensable.Store(entries[len(entries)-1].Index)
	}
	return r.BatchingFSM.ApplyBatch(entries)
}

// Snapshot implements raft.FSM.
func (r *restorer) Snapshot() (raft.FSMSnapshot, error) {
	snapshot, err := r.BatchingFSM.Snapshot()
	if err != nil {
		return nil, err
	}
	return &ownSnapshot{FSMSnapshot: snapshot, store: r.store, restored: r.store.Restored()}, nil
}

// ownSnapshot is a snapshot taken by this node, as opposed to one received from the leader.
type ownSnapshot struct {
	raft.FSMSnapshot
	store    *Store
	restored *raft.SnapshotMeta // result of Store.Restored when the snapshot was taken
}

// Persist writes the snapshot. It fails if a snapshot from the leader has been installed since s
// was taken. Otherwise Raft would record s as its latest snapshot. If this node then became leader,
// it could not send the entries that follow the installed snapshot.
func (s *ownSnapshot) Persist(sink raft.SnapshotSink) error {
	err := s.FSMSnapshot.Persist(sink)
	if err == nil && s.store.Restored() != s.restored {
		return errors.New("a newer snapshot was installed meanwhile")
	}
	return err
}

// Restore implements raft.FSM.
func (r *restorer) Restore(source io.ReadCloser) error {
	if err := r.BatchingFSM.Restore(source); err != nil {
		return err
	}
	meta := source.(raft.ReadCloserWrapper).WrappedReadCloser().(*snapshotContent).meta
	r.store.restored.Store(meta)
	r.store.guard.dispensable.Store(meta.Index)
	return followSnapshot(r.store.Log, meta.Index, meta.Term)
}

// followSnapshot makes the log consistent with a snapshot that ends at the given index and term. If
// the log has no such entry, followSnapshot deletes all entries up to index.
//
// Such a log is either too short or contains uncommitted entries from a deposed leader. Raft would
// keep those entries, and this node would replicate them if it became leader. A log that requires
// consecutive indexes would also refuse the entries after the snapshot.
//
// Entries after index stay, because they may be acknowledged. If they are from the deposed
// leader, Raft replaces them with the next entries that it receives. Until then this node cannot
// be elected: the term of its last entry is older than the term in which the snapshot's last
// entry was committed.
func followSnapshot(log raft.LogStore, index, term uint64) error {
	first, err := log.FirstIndex()
	if err != nil || first == 0 || first > index {
		return err
	}
	var end raft.Log
	err = log.GetLog(index, &end)
	if err == nil && end.Term == term || err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	// Delete the last entry separately. logStore deletes a prefix in short transactions, but would
	// delete the entire log in a single long one.
	if err := log.DeleteRange(first, min(index, last-1)); err != nil || last > index {
		return err
	}
	return log.DeleteRange(last, last)
}
