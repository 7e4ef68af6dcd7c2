package raftnode

import (
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// electionDoublingsMax limits the backoff, because a split vote costs a whole timeout.
	electionDoublingsMax = 3
	// stableWriteSyncs is how many syncs it takes to store a term or a vote.
	stableWriteSyncs = 2
	// electionSyncs is how many syncs follow each other in an election: for a term and a vote, first on
	// the candidate and then on a voter.
	electionSyncs = 4 * stableWriteSyncs
	// syncAgeMax is for how long measured syncs lengthen a follower's timeout. Without this limit, a
	// cluster with few writes would keep a long timeout after its disks have recovered.
	syncAgeMax = 30 * time.Second
)

// ElectionBackoff chooses the election timeout. The timeout is long enough for an election on
// disks like this node's. It also doubles for each term without a leader, because the voters' disks
// may be slower.
//
// It wraps Raft's stable store, because the library announces a new term in no other way.
type ElectionBackoff struct {
	raft.StableStore
	Raft    *Node
	Timeout time.Duration // the configured one

	mu                     sync.Mutex
	lastSync, previousSync time.Duration // 0 if unknown
	lastAt, previousAt     time.Time     // when they were measured
}

// ObserveSync records how long a sync of this node's disk has taken.
func (b *ElectionBackoff) ObserveSync(took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.previousSync, b.lastSync = cmp.Or(b.lastSync, took), took
	b.previousAt, b.lastAt = b.lastAt, time.Now()
}

// hasRecentSyncs reports whether both measurements still describe the disk.
func (b *ElectionBackoff) hasRecentSyncs() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.previousAt) <= syncAgeMax
}

// electionTime returns how long the syncs of an election take. It uses the quicker of two syncs,
// because one may have met a stall. Followers with syncs beyond the deadline of a request cannot serve.
func (b *ElectionBackoff) electionTime() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return electionSyncs * min(b.lastSync, b.previousSync, b.Raft.Deadlines.Request())
}

// SetUint64 implements raft.StableStore.
func (b *ElectionBackoff) SetUint64(key []byte, value uint64) error {
	began := time.Now()
	err := b.StableStore.SetUint64(key, value)
	if string(key) == "CurrentTerm" && b.Raft.Started() && b.Raft.Bootstrapped() {
		b.ObserveSync(time.Since(began) / stableWriteSyncs)
		doubled := min(2*b.Raft.ReloadableConfig().ElectionTimeout, b.Timeout<<electionDoublingsMax)
		b.set(max(doubled, b.electionTime()))
	}
	return err
}

// ResetIfLed ends the backoff if this node knows a leader.
func (b *ElectionBackoff) ResetIfLed() {
	switch {
	case b.Raft.Leads(): // the library also uses the timeout for leadership transfers; see TransferGuard
		b.set(b.Timeout)
	case b.Raft.LeaderID() == "":
	case b.hasRecentSyncs():
		b.set(max(b.Timeout, b.electionTime()))
	default:
		b.set(b.Timeout)
	}
}

func (b *ElectionBackoff) set(timeout time.Duration) {
	// Raft has started with a timeout that was no longer, so this one is valid.
	_ = b.Raft.Reload(func(config *raft.ReloadableConfig) { config.ElectionTimeout = timeout })
}

// VoteTimeout returns how long this node's election can last, or 0 if it leads. The library waits for a
// random time of up to twice the election timeout.
func (b *ElectionBackoff) VoteTimeout() time.Duration {
	if b.Raft.Leads() {
		return 0
	}
	return 2 * b.Raft.ReloadableConfig().ElectionTimeout
}
