package storage

import (
	"sync"
	"time"
)

// smallWriteBytes is the size up to which a write costs little more than its sync. The time of a larger
// write is scaled down to this size, so that a node that catches up does not look slow.
const smallWriteBytes = 256 << 10

// Stall returns how long the oldest unfinished call has waited for the disk. ofLog leaves out votes,
// records and the identity. Stall does not count a pause of the process, and never waits for the disk.
func (s *Store) Stall() (longest, ofLog time.Duration) {
	w := s.guard.watchdog
	_, ticks := w.longest()
	_, logTicks := w.longest(OpSet, OpSaveIdentity)
	return time.Duration(ticks) * w.interval, time.Duration(logTicks) * w.interval
}

// TakeSyncTime returns the time of the quickest write to the log since its last call, or 0 if there
// was none. The other writes may have waited for a CPU. besideSnapshot means that a snapshot was
// being written to the same disk.
func (s *Store) TakeSyncTime() (quickest time.Duration, besideSnapshot bool) {
	return s.guard.syncs.take()
}

// syncMeter collects the result of Store.TakeSyncTime.
type syncMeter struct {
	mu            sync.Mutex
	quickest      time.Duration
	snapshotCalls int  // in progress
	sawSnapshot   bool // since the last take
}

func (m *syncMeter) stored(bytes int, took time.Duration) {
	took = max(took/time.Duration(1+bytes/smallWriteBytes), time.Microsecond)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.quickest == 0 || took < m.quickest {
		m.quickest = took
	}
}

func (m *syncMeter) addSnapshotCalls(delta int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.snapshotCalls += delta
	m.sawSnapshot = true
}

func (m *syncMeter) take() (quickest time.Duration, besideSnapshot bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	quickest, besideSnapshot = m.quickest, m.sawSnapshot
	m.quickest, m.sawSnapshot = 0, m.snapshotCalls > 0
	return quickest, besideSnapshot
}
