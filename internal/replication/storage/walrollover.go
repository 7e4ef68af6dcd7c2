package storage

import (
	"errors"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"time"
)

// listsLaterLevel is the cluster level from which a segment may be written before it is listed.
// Release 0.10.0 takes such a segment for corruption, and 0.9.0 deletes it.
const listsLaterLevel = 5

// beginSegment ends the log with an empty segment, whose first entry will be base. Of the other
// entries it keeps those before base in kept, which is a prefix of l.segments. The caller holds
// l.listing and l.appending.
//
// If the segment only continues the log, it is listed in the background, and the caller waits for no
// sync. That is safe because the spare file is already durable: the next start finds the segment
// under one of its two names. Otherwise beginSegment takes the time of three syncs.
func (l *walLog) beginSegment(base uint64, kept []segment) error {
	if l.closed {
		return ErrClosed
	}
	next := segment{segmentInfo: l.newSegment(base, 0)}
	if len(l.segments) > 0 {
		next.ID = l.tail().ID + 1
	}
	deleted, old := l.segments[len(kept):], l.file
	segments := append(slices.Clone(kept), next)
	err := os.Rename(filepath.Join(l.dir, walSpareFile), filepath.Join(l.dir, next.name()))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	later := err == nil && len(kept) > 0 && len(deleted) == 0 && base == l.tail().next() && l.listsLater()
	file, err := l.openTail(next)
	if err != nil {
		return err
	}
	l.file, l.zeroed = file, 0
	if !later {
		return l.list(segments, old, deleted)
	}
	l.mu.Lock()
	l.segments = slices.Clone(segments)
	l.mu.Unlock()
	l.listingLater.Go(func() {
		if err := l.list(segments, old, nil); err != nil {
			l.failure.Store(&err)
		}
	})
	return nil
}

func (l *walLog) newSegment(base, id uint64) segmentInfo {
	return segmentInfo{ID: id, BaseIndex: base, MinIndex: base, Codec: segmentCodec,
		CreateTime: time.Now().UTC(), SizeLimit: uint32(l.segmentBytes)}
}

// list makes segments the list of the log, and prepares the spare file. It seals and closes old, the
// file of the previous last segment, which may be nil. Appends to the last segment may continue.
func (l *walLog) list(segments []segment, old *os.File, deleted []segment) (err error) {
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	defer old.Close()
	last, sealedBytes := len(segments)-1, 0
	seal := func() error { return nil }
	if last > 0 {
		previous := &segments[last-1]
		if offset := previous.end; !previous.sealed() {
			var batch []byte
			*previous, batch = previous.withIndex()
			seal, sealedBytes = func() error { return writeBatch(old, batch, offset) }, previous.end
		}
		previous.MaxIndex = segments[last].BaseIndex - 1
	}
	// A file is durable before the list names it, so a missing segment is always corruption. A new
	// spare file must not take the old one's name before that.
	if err := inParallel(l.syncDir, seal); err != nil {
		return err
	}
	if err := inParallel(func() error { return l.save(segments) }, l.createSpare); err != nil {
		return err
	}
	l.mu.Lock()
	if n := len(l.segments); n > 0 && l.segments[n-1].ID == segments[last].ID {
		segments[last] = l.segments[n-1] // with the entries that were appended meanwhile
	}
	l.segments = segments
	l.mu.Unlock()

	if sealedBytes > 0 {
		err = old.Truncate(int64(sealedBytes)) // frees its reserved space for the spare file
	}
	defer l.reserveSpare()
	return errors.Join(err, l.remove(deleted))
}

// inParallel calls first on this goroutine and second on another, and waits for both.
func inParallel(first, second func() error) (err error) {
	var running sync.WaitGroup
	var secondErr error
	running.Go(func() { secondErr = second() })
	defer func() {
		running.Wait()
		err = errors.Join(err, secondErr)
	}()
	return first()
}

// lockList locks l.listing, and waits until the last segment is listed. It returns why that has
// failed. The caller unlocks l.listing in any case.
func (l *walLog) lockList() error {
	l.listing.Lock()
	l.listingLater.Wait()
	return l.failed()
}

func (l *walLog) failed() error {
	if err := l.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// openTail opens or creates the file of the last segment, at its full size if possible. A sync
// then does not have to record a new size.
func (l *walLog) openTail(s segment) (file *os.File, err error) {
	path := filepath.Join(l.dir, s.name())
	err = withDescriptor(func() error {
		file, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
		return err
	})
	if err != nil {
		return nil, err
	}
	reserveDisk(path, int64(l.segmentBytes))
	if info, err := file.Stat(); err == nil && info.Size() < int64(l.segmentBytes) {
		_ = file.Truncate(int64(l.segmentBytes))
	}
	return file, nil
}

// createSpare creates the spare file, if it can. Its name is durable when it returns.
func (l *walLog) createSpare() error {
	if file, err := os.OpenFile(filepath.Join(l.dir, walSpareFile), os.O_WRONLY|os.O_CREATE, 0o600); err == nil {
		_ = file.Close()
	}
	return l.syncDir()
}

func (l *walLog) syncDir() error { return withDescriptor(func() error { return syncPath(l.dir) }) }

// reserveSpare reserves as much of the next segment as fits on the disk.
func (l *walLog) reserveSpare() {
	reserveDisk(filepath.Join(l.dir, walSpareFile), int64(l.segmentBytes))
}

// remove deletes the files of segments that are not listed. It needs no sync, because the next
// start would delete them again.
func (l *walLog) remove(segments []segment) error {
	for _, s := range segments {
		if err := os.Remove(filepath.Join(l.dir, s.name())); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		l.reader.release(s.ID)
	}
	return nil
}
