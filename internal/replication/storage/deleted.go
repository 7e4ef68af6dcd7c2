package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// NoticeDeletions looks for files that somebody has deleted, and without which the node could not
// start again. snapshotIndex is where Raft's snapshot ends; if that is gone, SnapshotUnreadable reports
// it. Unlike Scrub it reads no file, so it can run often. It does nothing with a store from Assemble.
func (s *Store) NoticeDeletions(snapshotIndex uint64) {
	d := s.backing.directory
	if d == nil {
		return
	}
	if snapshotIndex > 0 && d.lacksSnapshot(snapshotIndex) {
		s.guard.foundCorruptSnapshot(fmt.Errorf("the snapshot that ends at entry %d was deleted from the data directory by something other than this node", snapshotIndex))
	}
	name := d.missingFile()
	if known := s.guard.metrics.fileMissing.Swap(name != ""); name != "" && !known {
		s.guard.config.Logger.Error("a file was deleted, and the node cannot start again without it; make a backup now, and replace this node", "path", filepath.Join(d.path, name))
	}
}

func (d *directory) lacksSnapshot(index uint64) bool {
	indexes, err := d.snapshots.indexes()
	for _, found := range indexes {
		if found >= index {
			return false
		}
	}
	return err == nil || errors.Is(err, fs.ErrNotExist)
}

// missingFile returns the name of a file that the node cannot replace, or "".
func (d *directory) missingFile() string {
	missing := func(name string) bool {
		found, err := exists(filepath.Join(d.path, name))
		return err == nil && !found
	}
	switch {
	case missing(identityFile):
		return identityFile
	case missing(stableFile):
		return stableFile
	case missing(walListPath(walLogDir)) && missing(boltLogFile):
		return d.logStore.name()
	}
	return ""
}
