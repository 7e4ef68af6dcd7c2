package compaction

import (
	"math"
	"slices"
	"sync"
	"time"

	"tally/fsm"
)

// SentSnapshots tracks the snapshots that this leader is sending to followers. The log entries that
// follow such a snapshot are retained, so that the follower can catch up.
//
// Under load, sending a large snapshot can take so long that the log no longer has the entries
// after it. The node would then need the next snapshot, and never catch up.
type SentSnapshots struct {
	Machine *fsm.Machine
	// LogBytesMax limits how much the log may grow while entries are retained for a follower. 0
	// means no limit.
	LogBytesMax uint64

	mu   sync.Mutex
	list []*sentSnapshot
}

type sentSnapshot struct {
	lastIndex uint64 // index of the snapshot's last entry
	began     time.Time
	bytes     uint64    // Machine.AppliedBytes when the transfer began
	keepUntil time.Time // zero during the transfer
}

// Begin is called when another node begins to receive a snapshot. end is called when that node has
// installed the snapshot, or when the transfer has failed. The log then keeps the entries for as
// long as the transfer took, so that the node can catch up.
func (s *SentSnapshots) Begin(lastIndex uint64) (end func()) {
	_, bytes := s.Machine.AppliedBytes()
	sent := &sentSnapshot{lastIndex: lastIndex, bytes: bytes, began: time.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, sent)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		now := time.Now()
		sent.keepUntil = now.Add(now.Sub(sent.began))
	}
}

// Deletable returns the highest log index that can be deleted without affecting a snapshot
// transfer. A snapshot's last entry must stay, because Raft refers to it when sending the next
// entry.
func (s *SentSnapshots) Deletable() uint64 {
	_, bytes := s.Machine.AppliedBytes()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = slices.DeleteFunc(s.list, func(sent *sentSnapshot) bool {
		return !sent.keepUntil.IsZero() && time.Now().After(sent.keepUntil)
	})
	last := uint64(math.MaxUint64)
	for _, sent := range s.list {
		if s.LogBytesMax == 0 || bytes-sent.bytes < s.LogBytesMax {
			last = min(last, sent.lastIndex-1)
		}
	}
	return last
}
