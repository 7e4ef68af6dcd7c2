package memdisk

import (
	"time"

	"tally/internal/replication/storage"
)

// syncsOf returns how many syncs in a row an operation takes on a real disk.
func syncsOf(op storage.Operation) int {
	switch op {
	case storage.OpStoreLogs, storage.OpCreateSnapshot:
		return 1
	case storage.OpSet, storage.OpSetUint64, storage.OpDeleteRange: // a transaction of Bolt
		return 2
	case storage.OpSaveIdentity, OpWriteHistory: // a file and its directory
		return 2
	case storage.OpCloseSnapshot: // two files and their directory
		return 3
	default:
		return 0
	}
}

// SetSyncTime sets how long each sync takes from now on, also for later processes. An operation can
// need several syncs, and reads need none. Heal does not reset the time.
func (d *Disk) SetSyncTime(syncTime time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.syncTime = syncTime
}

// Stall lets no sync finish for the given time from now, and returns at once. It replaces an earlier
// stall, so Stall(0) ends one. Neither Heal nor a restart does.
func (d *Disk) Stall(length time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stallEnd = time.Now().Add(length)
	if d.stallReplaced != nil {
		close(d.stallReplaced)
	}
	d.stallReplaced = make(chan struct{})
}

// awaitSyncs waits for the syncs of op, or until the process has ended.
func (s *session) awaitSyncs(op storage.Operation) {
	for range syncsOf(op) {
		s.disk.mu.Lock()
		syncTime := s.disk.syncTime
		s.disk.mu.Unlock()
		s.sleep(syncTime, nil)
		s.awaitStall()
	}
}

func (s *session) awaitStall() {
	for {
		s.disk.mu.Lock()
		left, replaced := time.Until(s.disk.stallEnd), s.disk.stallReplaced
		ended := s.disk.session != s
		s.disk.mu.Unlock()
		if left <= 0 || ended {
			return
		}
		s.sleep(left, replaced)
	}
}

// sleep returns early if wake is closed or the process has ended.
func (s *session) sleep(length time.Duration, wake <-chan struct{}) {
	if length <= 0 {
		return
	}
	select {
	case <-time.After(length):
	case <-wake:
	case <-s.ended:
	}
}
