package asynclog

import (
	"github.com/hashicorp/raft"
)

// Stable wraps inner, so that the queue is synced before Raft enters another term. If that fails,
// it calls fatal, because Raft panics when it cannot save a term.
//
// Otherwise a deposed leader would acknowledge its queued entries to the next leader, and apply
// them: Raft does not store an entry again that is already in the log.
func (l *Log) Stable(inner raft.StableStore, fatal func(error)) raft.StableStore {
	return &gatedStable{inner, l, fatal}
}

type gatedStable struct {
	raft.StableStore
	log   *Log
	fatal func(error)
}

// SetUint64 implements raft.StableStore. Raft calls it only for terms.
func (s *gatedStable) SetUint64(key []byte, value uint64) error {
	if err := s.log.Flush(); err != nil {
		s.fatal(err)
		return err
	}
	return s.StableStore.SetUint64(key, value)
}
