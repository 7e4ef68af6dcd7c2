package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// A scrub pauses for scrubPause after each scrubStepBytes, so it reads at most 1 MiB per second.
	scrubStepBytes = 256 << 10
	scrubPause     = 250 * time.Millisecond
	// scrubEntryBytesMin is what a small entry counts as, because much of the work is the same for any size.
	scrubEntryBytesMin = 1 << 10
)

// Scrub slowly reads the newest snapshot and the log from the disk, once. snapshotIndex is where
// Raft's snapshot ends. SnapshotUnreadable and CorruptEntry then report what is corrupt. So that the
// node can repair a bad sector, a failed read counts as corruption too, and does not stop the node.
// Scrub does nothing with a store from Assemble.
func (s *Store) Scrub(ctx context.Context, snapshotIndex uint64) {
	d, unpaid := s.backing.directory, 0
	if d == nil {
		return
	}
	// pace reports whether the scrub continues.
	pace := func(bytes int) bool {
		for unpaid += bytes; unpaid >= scrubStepBytes && ctx.Err() == nil; unpaid -= scrubStepBytes {
			select {
			case <-ctx.Done():
			case <-time.After(scrubPause):
			}
		}
		return ctx.Err() == nil
	}
	_ = filepath.WalkDir(d.path, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			releaseCached(path) // or the scrub would only check the kernel's copy
		}
		return nil
	})
	s.scrubSnapshot(snapshotIndex, pace)
	s.scrubLog(pace)
}

func (s *Store) scrubSnapshot(index uint64, pace func(int) bool) {
	list, err := s.Snapshots.List()
	switch {
	case err != nil || index == 0:
		return
	case len(list) == 0 || list[0].Index < index:
		s.guard.foundCorruptSnapshot(fmt.Errorf("the snapshot that ends at entry %d is missing, or its meta.json is corrupt", index))
		return
	}
	err = s.backing.directory.snapshots.scrub(list[0].ID, pace)
	if now, _ := s.Snapshots.List(); err != nil && !outOfDescriptors(err) && len(now) > 0 && now[0].ID == list[0].ID {
		s.guard.foundCorruptSnapshot(fmt.Errorf("snapshot %s: %w", list[0].ID, err))
	}
}

// scrub verifies the CRC-64 of a snapshot like Open, but slowly. It opens the file for each step, so
// that a deleted snapshot does not keep its disk space.
func (s *snapshotFiles) scrub(id string, pace func(int) bool) error {
	meta, err := s.readMeta(id)
	if err != nil {
		return err
	}
	sum, buffer := newContentChecksum(), make([]byte, snapshotReadBytes)
	for offset := int64(0); pace(scrubStepBytes); offset += scrubStepBytes {
		file, err := s.openContent(id)
		if err != nil {
			return err
		}
		n, err := io.CopyBuffer(sum, io.NewSectionReader(file, offset, scrubStepBytes), buffer)
		switch err = errors.Join(err, file.Close()); {
		case err != nil:
			return err
		case n == scrubStepBytes:
		case !bytes.Equal(sum.Sum(nil), meta.CRC):
			return errContentChecksum
		default:
			return nil
		}
	}
	return nil
}

func (s *Store) scrubLog(pace func(int) bool) {
	log, g := s.backing.Log, s.guard
	if wal, ok := log.(*walLog); ok {
		if corrupt, _ := guarded(g, OpDeleteRange, wal.checkList); corrupt {
			g.reportCorruption(partLog, errors.New("the list of segments cannot be read"))
		}
	}
	bounds, err := boundsOf(s.Log)
	var entry raft.Log
	for index := max(1, bounds[0]); err == nil && index <= bounds[1] && pace(max(len(entry.Data), scrubEntryBytesMin)); index++ {
		err = g.do(OpGetLog, func() error {
			err := readVerified(log, index, &entry, g.config.Verify)
			if errors.Is(err, raft.ErrLogNotFound) { // deleted meanwhile
				first, err := log.FirstIndex()
				index = max(index+1, first) - 1
				return err
			}
			if err != nil {
				g.foundCorruptEntry(index, err)
			}
			return nil
		})
	}
}
