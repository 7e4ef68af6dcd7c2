package storage

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

const (
	// walSegmentBytes is the size of a segment. The rest of the last segment and the spare file are
	// the log's reserve for a full disk.
	walSegmentBytes = 8 << 20
	// walSpareFile is an empty file with reserved disk space. It becomes the next segment.
	walSpareFile = "spare"
	// walZeroBytes is how many zeros are written at once ahead of the batches; see zeroAhead.
	walZeroBytes = 256 << 10
)

// walZeros is never changed.
var walZeros [walZeroBytes]byte

// walLog is a write-ahead log in a directory of segment files. It needs one sync for each batch,
// where bbolt needs two, and deletes old entries by deleting files. Indexes must be consecutive.
//
// A synced batch is never changed. To delete entries, the log changes its list of segments. Reads
// never wait for a sync, and appends wait for a compaction only if they need a new segment.
//
// After an error, only Close may be called.
type walLog struct {
	walList
	dir          string
	segmentBytes int
	reader       segmentReader
	listsLater   func() bool // whether the cluster has reached listsLaterLevel
	repaired     bool        // openWAL has found corruption

	listingLater sync.WaitGroup        // see beginSegment
	failure      atomic.Pointer[error] // of listingLater

	// The locks are taken in this order. Changing the list needs listing, and writing to the last
	// segment needs appending. Both are held during syncs.
	listing   sync.Mutex
	appending sync.Mutex
	file      *os.File // the last segment
	zeroed    int      // up to where zeroAhead has written to file
	mark      *walMark
	buffer    []byte // for the next batch
	closed    bool

	mu       sync.RWMutex
	segments []segment // never empty; only the last one can be without entries
}

var (
	_ logFile                = (*walLog)(nil)
	_ raft.MonotonicLogStore = (*walLog)(nil)
)

// IsMonotonic implements raft.MonotonicLogStore.
func (l *walLog) IsMonotonic() bool { return true }

// FirstIndex implements raft.LogStore.
func (l *walLog) FirstIndex() (uint64, error) {
	first, _ := l.bounds()
	return first, nil
}

// LastIndex implements raft.LogStore.
func (l *walLog) LastIndex() (uint64, error) {
	_, last := l.bounds()
	return last, nil
}

// bounds returns the first and the last index, or zeros if the log is empty.
func (l *walLog) bounds() (first, last uint64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	first, next := l.segments[0].MinIndex, l.segments[len(l.segments)-1].next()
	if first == next {
		return 0, 0
	}
	return first, next - 1
}

// tail returns the last segment.
func (l *walLog) tail() segment {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.segments[len(l.segments)-1]
}

// find returns the segment that has an entry.
func (l *walLog) find(index uint64) (_ segment, found bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := countBefore(l.segments, index+1)
	if n == 0 {
		return segment{}, false
	}
	s := l.segments[n-1]
	return s, s.MinIndex <= index && index < s.next()
}

// countBefore returns how many segments begin before index.
func countBefore(segments []segment, index uint64) int {
	return sort.Search(len(segments), func(i int) bool { return segments[i].BaseIndex >= index })
}

// GetLog implements raft.LogStore.
func (l *walLog) GetLog(index uint64, entry *raft.Log) error {
	s, found := l.find(index)
	if !found {
		return raft.ErrLogNotFound
	}
	data, err := l.reader.read(l.dir, &s, index)
	if err != nil {
		if now, found := l.find(index); !found || now.ID != s.ID {
			return raft.ErrLogNotFound // the segment was deleted meanwhile
		}
		return err
	}
	decoded, ok := decodeEntryFrame(data)
	if !ok || decoded.Index != index {
		return damaged("log entry %d cannot be read", index)
	}
	*entry = decoded
	return nil
}

// StoreLog implements raft.LogStore.
func (l *walLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. After a crash, the log has all of the entries or none.
func (l *walLog) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	l.appending.Lock()
	if l.continuesTail(entries) {
		defer l.appending.Unlock()
		return l.appendBatch(entries)
	}
	l.appending.Unlock()

	err := l.lockList()
	defer l.listing.Unlock()
	l.appending.Lock()
	defer l.appending.Unlock()
	switch _, last := l.bounds(); {
	case err != nil:
	case l.continuesTail(entries): // a deletion has begun a segment meanwhile
	case last == 0 && entries[0].Index > 0:
		err = l.beginSegment(entries[0].Index, nil)
	case last+1 == entries[0].Index:
		err = l.beginSegment(entries[0].Index, l.segments)
	}
	if err != nil {
		return err
	}
	return l.appendBatch(entries)
}

func (l *walLog) continuesTail(entries []*raft.Log) bool {
	tail := l.tail()
	return entries[0].Index == tail.next() && tail.hasRoom(entries, l.segmentBytes)
}

// appendBatch writes entries to the last segment. The caller holds l.appending.
func (l *walLog) appendBatch(entries []*raft.Log) error {
	if err := l.failed(); err != nil {
		return err
	}
	tail := l.tail()
	for i, entry := range entries {
		if want := tail.next() + uint64(i); entry.Index != want {
			return fmt.Errorf("entry %d cannot follow entry %d", entry.Index, want-1)
		}
	}
	grown, batch := tail.withEntries(entries, l.buffer)
	if l.buffer = batch; cap(batch) > reusedBufferBytesMax {
		l.buffer = nil
	}
	if grown.end > l.zeroed && len(batch) < walZeroBytes/4 {
		l.zeroAhead(grown.end)
	}
	if err := writeBatch(l.file, batch, tail.end); err != nil {
		return err
	}
	if err := l.mark.set(grown); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	last := &l.segments[len(l.segments)-1] // a compaction may have changed its MinIndex
	last.offsets, last.end = grown.offsets, grown.end
	return nil
}

// zeroAhead writes zeros over the zeros after offset. The first write to a reserved block changes the
// file's metadata, so its sync also waits for the journal of the file system. This way, only one of
// many small batches does. Errors are left to the writes that matter.
func (l *walLog) zeroAhead(offset int) {
	l.zeroed = max(offset, min(offset+walZeroBytes, l.segmentBytes))
	_, _ = l.file.WriteAt(walZeros[:l.zeroed-offset], int64(offset))
}

func writeBatch(file *os.File, batch []byte, offset int) error {
	if _, err := file.WriteAt(batch, int64(offset)); err != nil {
		return err
	}
	return syncData(file)
}

// DeleteRange implements raft.LogStore, atomically. The range must include the first or the last
// entry, or no entry.
func (l *walLog) DeleteRange(minimum, maximum uint64) error {
	err := l.lockList()
	defer l.listing.Unlock()
	if err != nil {
		return err
	}
	if _, last := l.bounds(); maximum >= last { // otherwise appends can continue
		l.appending.Lock()
		defer l.appending.Unlock()
	}
	switch first, last := l.bounds(); {
	case last == 0 || minimum > maximum || maximum < first || minimum > last:
		return nil
	case minimum <= first && maximum < last:
		return l.deleteBefore(maximum + 1)
	case minimum <= first:
		return l.beginSegment(last+1, nil)
	case maximum >= last:
		return l.beginSegment(minimum, l.segments[:countBefore(l.segments, minimum)])
	}
	return fmt.Errorf("the entries %d to %d are in the middle of the log, and cannot be deleted", minimum, maximum)
}

// deleteBefore makes an existing entry the first one. The caller holds l.listing.
func (l *walLog) deleteBefore(first uint64) error {
	l.mu.RLock()
	segments := slices.Clone(l.segments)
	l.mu.RUnlock()
	n := countBefore(segments, first+1) - 1
	segments[n].MinIndex = first
	if err := l.save(segments[n:]); err != nil {
		return err
	}
	l.mu.Lock()
	l.segments = slices.Delete(l.segments, 0, n)
	l.segments[0].MinIndex = first
	l.mu.Unlock()
	defer l.reserveSpare()
	return l.remove(segments[:n])
}

// checkList saves the list again if the file's copy is corrupt, and reports whether it was.
func (l *walLog) checkList() (corrupt bool, err error) {
	err = l.lockList()
	defer l.listing.Unlock()
	if _, loadErr := l.load(); err != nil || loadErr == nil {
		return false, err
	}
	l.mu.RLock()
	segments := slices.Clone(l.segments)
	l.mu.RUnlock()
	return true, l.save(segments)
}

// Close waits for running writes.
func (l *walLog) Close() error {
	errs := []error{l.lockList()}
	defer l.listing.Unlock()
	l.appending.Lock()
	defer l.appending.Unlock()
	l.closed = true
	l.reader.close()
	if l.file != nil {
		errs = append(errs, l.file.Close())
	}
	if l.mark != nil {
		errs = append(errs, l.mark.close())
	}
	if l.db != nil {
		errs = append(errs, l.db.Close())
	}
	return errors.Join(errs...)
}
