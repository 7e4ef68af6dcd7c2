package storage

import (
	"errors"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// restorer is a state machine. After it has restored a snapshot, it also makes the log consistent
// with it. Raft waits for Restore, both at the start and when a leader sends a snapshot.
type restorer struct {
	raft.BatchingFSM
	log      raft.LogStore
	restores atomic.Uint64 // how many snapshots were restored
}

// Machine wraps a state machine for raft.NewRaft. The log is changed only after the state machine
// has restored a snapshot without an error. Otherwise Raft uses the previous snapshot, and needs
// the entries after that one.
func (s *Store) Machine(machine raft.BatchingFSM) raft.FSM {
	return &restorer{BatchingFSM: machine, log: s.Log}
}

// Snapshot implements raft.FSM.
func (r *restorer) Snapshot() (raft.FSMSnapshot, error) {
	snapshot, err := r.BatchingFSM.Snapshot()
	if err != nil {
		return nil, err
	}
	return &ownSnapshot{FSMSnapshot: snapshot, restorer: r, restores: r.restores.Load()}, nil
}

// ownSnapshot is a snapshot that this node takes.
type ownSnapshot struct {
	raft.FSMSnapshot
	restorer *restorer
	restores uint64 // restorer.restores when it was taken
}

// Persist writes the snapshot. It fails if a snapshot of the leader was restored meanwhile, because
// Raft would record the older one as its newest. As the leader, it could then not send the entries
// that follow the newer one.
func (s *ownSnapshot) Persist(sink raft.SnapshotSink) error {
	err := s.FSMSnapshot.Persist(sink)
	if err == nil && s.restorer.restores.Load() != s.restores {
		return errors.New("a newer snapshot was installed meanwhile")
	}
	return err
}

// Restore implements raft.FSM.
func (r *restorer) Restore(source io.ReadCloser) error {
	if err := r.BatchingFSM.Restore(source); err != nil {
		return err
	}
	r.restores.Add(1)
	snapshot := source.(raft.ReadCloserWrapper).WrappedReadCloser().(*snapshotContent)
	return followSnapshot(r.log, snapshot.index, snapshot.term)
}

// followSnapshot makes the log consistent with a snapshot. index and term are those of the last
// entry in the snapshot. If the log lacks that entry, followSnapshot deletes the entries up to
// index. In that case the log is too short, or it has entries of a deposed leader that were never
// committed. Raft would keep them, and this node would send them to others if it became leader. A
// log with consecutive indexes would also refuse the entries after the snapshot.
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
	// The last entry is deleted separately, because logStore deletes a whole log in one long
	// transaction, but a part of it in short ones.
	if err := log.DeleteRange(first, min(index, last-1)); err != nil || last > index {
		return err
	}
	return log.DeleteRange(last, last)
}
