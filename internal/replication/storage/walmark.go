package storage

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// The mark says how far the log has been synced. An invalid batch before that point is damage, not
// an unfinished write. The mark has a file of its own, so that one bad sector cannot destroy both
// the last batch and its mark.
//
//	 0                   8            16               20
//	+-------------------+------------+----------------+
//	| segment ID uint64 | end uint64 | CRC-32C uint32 |     big endian
//	+-------------------+------------+----------------+
//
// Release 0.9.0 ignores the file. An old mark stays true, because no build changes a synced batch
// or uses an ID twice. A log index would not stay true: Raft can delete the end of the log.
const (
	walMarkFile  = "synced"
	walMarkBytes = 20

	// walMarkDelay is how long after a batch its mark is synced. No append waits for that.
	walMarkDelay = 100 * time.Millisecond
)

// walPosition is an offset in a segment.
type walPosition struct{ id, end uint64 }

// in returns how many bytes of a segment are before p, or 0 if p is in another segment.
func (p walPosition) in(s segmentInfo) int {
	if p.id != s.ID {
		return 0
	}
	return int(p.end)
}

// readWALMark returns the mark in dir. Without a valid mark it returns the beginning of the log:
// the mark only adds evidence, and losing it loses no entry.
func readWALMark(dir string) (walPosition, error) {
	data, err := os.ReadFile(filepath.Join(dir, walMarkFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if len(data) < walMarkBytes || binary.BigEndian.Uint32(data[16:]) != castagnoli(data[:16]) {
		return walPosition{}, err
	}
	return walPosition{binary.BigEndian.Uint64(data), binary.BigEndian.Uint64(data[8:])}, err
}

// walMark writes the mark. Calls of set and close must not overlap.
type walMark struct {
	file    *os.File
	timer   *time.Timer
	due     atomic.Bool           // the timer runs
	failure atomic.Pointer[error] // of a sync; the next set returns it

	syncing sync.Mutex
	closed  bool
}

func openWALMark(dir string) (*walMark, error) {
	file, err := os.OpenFile(filepath.Join(dir, walMarkFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	return &walMark{file: file}, nil
}

// set records that s is durable. The mark survives the process at once, and a power cut after
// walMarkDelay.
func (m *walMark) set(s segment) error {
	if err := m.failure.Load(); err != nil {
		return *err
	}
	data := binary.BigEndian.AppendUint64(make([]byte, 0, walMarkBytes), s.ID)
	data = binary.BigEndian.AppendUint64(data, uint64(s.end))
	if _, err := m.file.WriteAt(binary.BigEndian.AppendUint32(data, castagnoli(data)), 0); err != nil {
		return err
	}
	if !m.due.Swap(true) {
		m.timer = time.AfterFunc(walMarkDelay, m.sync)
	}
	return nil
}

func (m *walMark) sync() {
	m.syncing.Lock()
	defer m.syncing.Unlock()
	if m.closed {
		return
	}
	m.due.Store(false)
	if err := syncData(m.file); err != nil {
		m.failure.Store(&err)
	}
}

func (m *walMark) close() (err error) {
	m.syncing.Lock()
	defer m.syncing.Unlock()
	m.closed = true
	if m.due.Load() {
		m.timer.Stop()
		err = syncData(m.file)
	}
	return errors.Join(err, m.file.Close())
}
