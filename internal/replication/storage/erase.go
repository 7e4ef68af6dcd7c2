package storage

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"
)

// Deleting a log entry does not remove its bytes from the log's files. log.wal keeps them until all
// entries of their segment are deleted, and log.bolt until it reuses their pages. On a quiet cluster,
// both can take months.

// eraseStepBytes is how much of log.bolt one step examines. Nothing can be appended during a step.
const eraseStepBytes = 1 << 20

// EndSegment makes log.wal continue in a new segment, if its last segment begins at or before index.
// The old segment's file is then deleted together with the entries that it has now. EndSegment does
// nothing with another log.
//
// It refuses on a full disk. The node would give up the reserved rest of the segment, might not get
// that space back, and would then stop at its next write.
func (s *Store) EndSegment(index uint64) error {
	wal, ok := s.backing.Log.(*walLog)
	if !ok || index == 0 {
		return nil
	}
	if free, err := s.FreeBytes(); err == nil && free < walSegmentBytes {
		return errors.New("the disk has no room for a new segment of the log")
	}
	return s.guard.do(OpDeleteRange, func() error { return wal.endSegment(index) })
}

func (l *walLog) endSegment(index uint64) error {
	err := l.lockList()
	defer l.listing.Unlock()
	l.appending.Lock()
	defer l.appending.Unlock()
	tail := l.tail()
	if err != nil || tail.BaseIndex > index || len(tail.offsets) == 0 {
		return err
	}
	return l.beginSegment(tail.next(), l.segments)
}

// EraseRemains removes what belongs to no entry: the free pages of log.bolt, and the copies of
// unfinished writes that log.wal has made before a time. Its errors do not stop the node, because it
// touches nothing that the node reads.
func (s *Store) EraseRemains(ctx context.Context, before time.Time) error {
	switch log := s.backing.Log.(type) {
	case *walLog:
		return log.removeUnfinished(before)
	case *boltLog:
		return log.zeroFreePages(ctx)
	}
	return nil
}

func (l *walLog) removeUnfinished(before time.Time) error {
	files, err := os.ReadDir(l.dir)
	for _, file := range files {
		if !strings.HasSuffix(file.Name(), unfinishedSuffix) {
			continue
		}
		if info, infoErr := file.Info(); infoErr == nil && info.ModTime().Before(before) {
			err = errors.Join(err, os.Remove(filepath.Join(l.dir, file.Name())))
		}
	}
	return err
}

// zeroFreePages overwrites the pages that the newest transaction does not use. bbolt never reads
// them, so a crash at any point is harmless.
func (l *boltLog) zeroFreePages(ctx context.Context) error {
	file, err := os.OpenFile(l.db.Path(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	buffer := make([]byte, eraseStepBytes)
	for offset := int64(0); ctx.Err() == nil; offset += eraseStepBytes {
		if more, err := l.zeroFreePagesAt(file, offset, buffer); err != nil || !more {
			return err
		}
		l.touch(eraseStepBytes)
		time.Sleep(deletePause)
	}
	return nil
}

// zeroFreePagesAt is one step of zeroFreePages. It reports whether the file continues.
func (l *boltLog) zeroFreePagesAt(file *os.File, offset int64, buffer []byte) (more bool, err error) {
	defer recoverFault(debug.SetPanicOnFault(true), &err)
	// A write transaction keeps others from using a free page. It changes nothing itself.
	tx, err := l.db.Begin(true)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, tx.Rollback()) }()
	// A reader that began earlier may still need pages that are free by now.
	l.reading.Lock()
	pageBytes := l.db.Info().PageSize
	l.reading.Unlock()

	n, err := file.ReadAt(buffer, offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	changed := false
	for at := 0; at+pageBytes <= n; at += pageBytes {
		page, position := buffer[at:at+pageBytes], offset+int64(at)
		info, err := tx.Page(int(position / int64(pageBytes)))
		if err != nil {
			return false, err
		}
		// A page without info follows the last one in use. An interrupted transaction may have written it.
		if info != nil && info.Type != "free" || allZero(page) {
			continue
		}
		clear(page)
		if _, err := file.WriteAt(page, position); err != nil {
			return false, err
		}
		changed = true
	}
	if changed { // or the next append would wait for the zeros of all steps
		return n == len(buffer), syncData(file)
	}
	return n == len(buffer), nil
}
