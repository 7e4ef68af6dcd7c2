package raftnode

import (
	"time"

	"github.com/hashicorp/raft"
)

const (
	// electionDoublingsMax limits the backoff, because a split vote costs a whole timeout.
	electionDoublingsMax = 3
	// electionWrites is how many writes follow each other in an election: a term and a vote, first on
	// the candidate and then on a voter.
	electionWrites = 4
)

// Reload changes Raft's configuration. It keeps concurrent changes from undoing each other.
func (r *Node) Reload(change func(*raft.ReloadableConfig)) error {
	r.reloading.Lock()
	defer r.reloading.Unlock()
	config := r.ReloadableConfig()
	change(&config)
	return r.ReloadConfig(config)
}

// ElectionBackoff lengthens the election timeout for each term without a leader. On slow disks, every
// election would otherwise time out. The timeout at least doubles, and fits this node's own disk.
//
// It wraps Raft's stable store, because the library announces a new term in no other way.
type ElectionBackoff struct {
	raft.StableStore
	Raft    *Node
	Timeout time.Duration // while there is a leader
}

// SetUint64 implements raft.StableStore.
func (b *ElectionBackoff) SetUint64(key []byte, value uint64) error {
	began := time.Now()
	err := b.StableStore.SetUint64(key, value)
	needed := electionWrites * time.Since(began)
	if string(key) == "CurrentTerm" && b.Raft.Started() && b.Raft.Bootstrapped() {
		_ = b.Raft.Reload(func(config *raft.ReloadableConfig) { // after an error, the timeout stays
			longer := max(2*config.ElectionTimeout, needed)
			config.ElectionTimeout = min(longer, b.Timeout<<electionDoublingsMax)
		})
	}
	return err
}

// ResetIfLed ends the backoff if this node knows a leader.
func (b *ElectionBackoff) ResetIfLed() {
	if b.Raft.LeaderID() != "" {
		// Raft has started with this timeout, so it is valid.
		_ = b.Raft.Reload(func(config *raft.ReloadableConfig) { config.ElectionTimeout = b.Timeout })
	}
}
