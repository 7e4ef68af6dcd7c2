package storage

import "github.com/hashicorp/raft"

// guarded is like guard.do for a call that returns a value.
func guarded[T any](g *guard, op Operation, call func() (T, error)) (value T, err error) {
	err = g.do(op, func() (err error) {
		value, err = call()
		return err
	})
	return value, err
}

// stableStore wraps a raft.StableStore, so that every call goes through the guard.
type stableStore struct {
	guard *guard
	inner raft.StableStore
}

var _ raft.StableStore = (*stableStore)(nil)

// Set implements raft.StableStore.
func (s *stableStore) Set(key, value []byte) error {
	return s.guard.do(OpSet, func() error { return s.inner.Set(key, value) })
}

// Get implements raft.StableStore.
func (s *stableStore) Get(key []byte) ([]byte, error) {
	return guarded(s.guard, OpGet, func() ([]byte, error) { return s.inner.Get(key) })
}

// SetUint64 implements raft.StableStore.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	return s.guard.do(OpSetUint64, func() error { return s.inner.SetUint64(key, value) })
}

// GetUint64 implements raft.StableStore.
func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	return guarded(s.guard, OpGetUint64, func() (uint64, error) { return s.inner.GetUint64(key) })
}
