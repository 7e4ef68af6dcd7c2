package storage

import (
	"errors"
	"io"
	"io/fs"

	"github.com/hashicorp/raft"
)

// snapshotStore wraps a raft.SnapshotStore, so that every call goes through the guard. Timeouts
// apply to individual calls, not to a snapshot as a whole.
type snapshotStore struct {
	guard   *guard
	inner   raft.SnapshotStore
	metrics *metrics
}

var _ raft.SnapshotStore = (*snapshotStore)(nil)

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64,
	configuration raft.Configuration, configurationIndex uint64, transport raft.Transport) (raft.SnapshotSink, error) {
	sink, err := guarded(s.guard, OpCreateSnapshot, func() (raft.SnapshotSink, error) {
		return s.inner.Create(version, index, term, configuration, configurationIndex, transport)
	})
	if err != nil {
		return nil, err
	}
	return &snapshotSink{SnapshotSink: sink, store: s}, nil
}

// List implements raft.SnapshotStore.
func (s *snapshotStore) List() (list []*raft.SnapshotMeta, err error) {
	err = withDescriptor(func() error {
		list, err = guarded(s.guard, OpListSnapshots, s.inner.List)
		return err
	})
	return list, err
}

// Open implements raft.SnapshotStore.
func (s *snapshotStore) Open(id string) (meta *raft.SnapshotMeta, content io.ReadCloser, err error) {
	err = withDescriptor(func() error {
		return s.guard.do(OpOpenSnapshot, func() (err error) {
			meta, content, err = s.inner.Open(id)
			return err
		})
	})
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) { // newer ones may have replaced it
			s.metrics.snapshotUnreadable.Store(true)
		} else if !errors.Is(err, ErrClosed) {
			s.guard.foundCorruptSnapshot(err)
		}
		return nil, nil, err
	}
	return meta, &snapshotContent{ReadCloser: content, meta: meta}, nil
}

// snapshotContent is an open snapshot. restorer needs its metadata.
type snapshotContent struct {
	io.ReadCloser
	meta *raft.SnapshotMeta
}

var errSnapshotsStopped = errors.New("the node stops")

// snapshotSink writes one snapshot through the guard. It is used by one goroutine.
type snapshotSink struct {
	raft.SnapshotSink
	store  *snapshotStore
	bytes  uint64
	closed bool
}

// Write implements io.Writer.
func (s *snapshotSink) Write(p []byte) (n int, err error) {
	if s.store.guard.snapshotsStopped.Load() {
		return 0, errSnapshotsStopped
	}
	n, err = guarded(s.store.guard, OpWriteSnapshot, func() (int, error) { return s.SnapshotSink.Write(p) })
	s.bytes += uint64(n)
	return n, err
}

// Close implements io.Closer. The snapshot is durable when it returns nil.
//
// Raft calls it again after ownSnapshot.Persist. That call must not wait for the disk, because a
// newer snapshot could be installed meanwhile.
func (s *snapshotSink) Close() error {
	if s.closed {
		return nil
	}
	if before := s.store.guard.config.BeforeSnapshot; before != nil {
		before()
	}
	err := s.store.guard.do(OpCloseSnapshot, s.SnapshotSink.Close)
	if err == nil {
		s.closed = true
		s.store.metrics.snapshotUnreadable.Store(false)
		s.store.metrics.snapshotBytes.Store(s.bytes)
	}
	return err
}

// Cancel implements raft.SnapshotSink.
func (s *snapshotSink) Cancel() error {
	return s.store.guard.do(OpCancelSnapshot, s.SnapshotSink.Cancel)
}
