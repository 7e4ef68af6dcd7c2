package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// These two names are fixed in raft.FileSnapshotStore.
	snapshotContentFile = "state.bin"
	snapshotMetaFile    = "meta.json"
	// snapshotChecksumFile has the result of metaChecksum. Snapshots of release 0.9.0 lack it.
	snapshotChecksumFile = "meta.crc"

	// snapshotsRetained is how many snapshots are kept: the newest, and the previous one in case the
	// newest cannot be read.
	snapshotsRetained = 2
	// snapshotSyncBytes is how much of a snapshot is written between two syncs. A sync of the log
	// waits for everything that was written to the disk before it.
	snapshotSyncBytes = 1 << 20
)

// snapshotFiles stores snapshots in the format of raft.FileSnapshotStore. It uses the library only to
// write them, and works around these problems of the library:
//
//   - It creates a test file when it is opened, so a node could not start on a full disk.
//   - It reads a snapshot as quickly as the disk allows, which delays the syncs of the log.
//   - It does not delete the temporary directory of a snapshot that did not fit on the disk, so
//     that each further attempt needs more space.
//   - It does not sync the names of a snapshot's files.
//   - It syncs a snapshot only at its end. On a slow disk, the log then waits for seconds, and the
//     watchdog reports that the disk hangs.
//   - It has no checksum for the index, the term, the members and the size of a snapshot.
//   - It removes an old snapshot by the ID in its meta.json. If damage makes that ID empty, it
//     removes all snapshots.
type snapshotFiles struct {
	path   string
	logger hclog.Logger
	// logInUse reports whether the node has begun to write its log.
	logInUse func() bool

	mu      sync.Mutex
	library *raft.FileSnapshotStore // nil until openLibrary succeeds
	writing map[string]bool         // the temporary directories of unfinished snapshots
}

// openLibrary opens the store that writes snapshots, unless it is open. The caller holds s.mu, or is
// the only user of s.
func (s *snapshotFiles) openLibrary() (err error) {
	if s.library != nil {
		return nil
	}
	const retainAll = math.MaxInt // see removeOld
	s.library, err = raft.NewFileSnapshotStoreWithLogger(filepath.Dir(s.path), retainAll, snapshotsLogger{s.logger})
	// The library reports only the text of the cause, but Operation.harmless needs its value.
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE} {
		if err != nil && strings.HasSuffix(err.Error(), cause.Error()) {
			return fmt.Errorf("cannot create a file in %s: %w", s.path, cause)
		}
	}
	return err
}

// snapshotsLogger is the logger of raft.FileSnapshotStore.
type snapshotsLogger struct{ hclog.Logger }

// Warn implements hclog.Logger. It drops what the library says whenever it completes a snapshot while
// another one is being written. removeTemporary deletes real leftovers.
func (l snapshotsLogger) Warn(message string, fields ...any) {
	if message != "found temporary snapshot" {
		l.Logger.Warn(message, fields...)
	}
}

// verify compares a meta.json with the name of its snapshot and with its checksum.
func (s *snapshotFiles) verify(meta *raft.SnapshotMeta) error {
	if !strings.HasPrefix(meta.ID, fmt.Sprintf("%d-%d-", meta.Term, meta.Index)) {
		return damaged("the meta.json of snapshot %s has another term or index", meta.ID)
	}
	sum, err := os.ReadFile(filepath.Join(s.path, meta.ID, snapshotChecksumFile))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case outOfDescriptors(err):
		return err
	case err != nil || !bytes.Equal(sum, metaChecksum(meta.Configuration, meta.ConfigurationIndex)):
		return damaged("the members in the meta.json of snapshot %s do not match %s", meta.ID, snapshotChecksumFile)
	}
	return nil
}

// metaChecksum returns a line with 8 hexadecimal digits. They are the CRC-32C of a text that has a
// line with the index of the configuration, and a line with suffrage, ID and address of each member.
func metaChecksum(configuration raft.Configuration, index uint64) []byte {
	text := fmt.Appendf(nil, "%d\n", index)
	for _, member := range configuration.Servers {
		text = fmt.Appendf(text, "%d %s %s\n", member.Suffrage, member.ID, member.Address)
	}
	return fmt.Appendf(nil, "%08x\n", castagnoli(text))
}

// Create implements raft.SnapshotStore.
func (s *snapshotFiles) Create(version raft.SnapshotVersion, index, term uint64,
	configuration raft.Configuration, configurationIndex uint64, transport raft.Transport) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := makeDir(s.path); err != nil {
		return nil, err
	}
	// Remove leftovers of failed snapshots. Their own cleanup may have failed for lack of file
	// descriptors.
	if err := removeTemporary(s.path, s.writing, nil); err != nil {
		return nil, err
	}
	if err := s.openLibrary(); err != nil {
		return nil, err
	}
	sink, err := s.library.Create(version, index, term, configuration, configurationIndex, transport)
	if err != nil {
		return nil, errors.Join(err, removeTemporary(s.path, s.writing, nil))
	}
	temporary := sink.ID() + temporarySuffix
	if err := writeSynced(filepath.Join(s.path, temporary, snapshotChecksumFile), metaChecksum(configuration, configurationIndex)); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	// Raft has created the snapshot's files, but does not sync their directory
	// (hashicorp/raft#744).
	if err := syncPath(filepath.Join(s.path, temporary)); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	s.writing[temporary] = true
	return &snapshotFile{SnapshotSink: sink, store: s, temporary: temporary}, nil
}

// indexes returns the index of each complete snapshot by the name of its directory. It includes the
// snapshots that List omits.
func (s *snapshotFiles) indexes() (map[string]uint64, error) {
	entries, err := os.ReadDir(s.path)
	indexes := map[string]uint64{}
	for _, entry := range entries {
		var term, index uint64
		_, err := fmt.Sscanf(entry.Name(), "%d-%d-", &term, &index)
		if err == nil && entry.IsDir() && !strings.HasSuffix(entry.Name(), temporarySuffix) {
			indexes[entry.Name()] = index
		}
	}
	return indexes, err
}

// removeOld keeps the newest snapshotsRetained snapshots that List returns, and removes the others,
// including damaged ones. A damaged snapshot that is newer than all of them stays, so that
// checkUnlistedSnapshots finds it.
func (s *snapshotFiles) removeOld() error {
	indexes, dirErr := s.indexes() // before List, so that a snapshot that is completed meanwhile stays
	list, listErr := s.List()
	if err := errors.Join(dirErr, listErr); err != nil || len(list) < snapshotsRetained {
		return err
	}
	for _, retained := range list[:snapshotsRetained] {
		delete(indexes, retained.ID)
	}
	for name, index := range indexes {
		if index <= list[0].Index {
			if err := s.remove(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// remove deletes a complete snapshot. That takes long for a large one, and List would warn
// about its missing meta.json meanwhile. So the snapshot first gets a temporary name, if possible.
func (s *snapshotFiles) remove(name string) error {
	path := filepath.Join(s.path, name)
	if os.Rename(path, path+temporarySuffix) == nil {
		path += temporarySuffix
	}
	return os.RemoveAll(path)
}

// snapshotFile is a snapshot that is being written.
type snapshotFile struct {
	raft.SnapshotSink
	store     *snapshotFiles
	temporary string // the name of its directory until Close renames it
	unsynced  int    // bytes written since the last sync
}

// Write implements io.Writer.
func (s *snapshotFile) Write(p []byte) (int, error) {
	n, err := s.SnapshotSink.Write(p)
	if err != nil {
		// The library now fails all further calls, and never closes the file. Even after it is
		// deleted, the file would fill the disk until the next garbage collection.
		_ = os.Truncate(s.contentPath(), 0)
		return n, err
	}
	if s.unsynced += n; s.unsynced < snapshotSyncBytes {
		return n, nil
	}
	s.unsynced = 0
	return n, syncPath(s.contentPath())
}

func (s *snapshotFile) contentPath() string {
	return filepath.Join(s.store.path, s.temporary, snapshotContentFile)
}

// Close implements io.Closer.
func (s *snapshotFile) Close() error {
	if err := s.clean(s.SnapshotSink.Close()); err != nil {
		return err
	}
	return s.store.removeOld()
}

// Cancel implements raft.SnapshotSink.
func (s *snapshotFile) Cancel() error { return s.clean(s.SnapshotSink.Cancel()) }

// clean removes the temporary directory if the snapshot has failed.
func (s *snapshotFile) clean(err error) error {
	s.store.mu.Lock()
	delete(s.store.writing, s.temporary)
	s.store.mu.Unlock()
	if err == nil {
		return nil
	}
	return errors.Join(err, os.RemoveAll(filepath.Join(s.store.path, s.temporary)))
}

// removeTemporary removes unfinished files and directories from dir, except for those that are
// still being written. Raft may take one snapshot while it installs another.
func removeTemporary(dir string, writing map[string]bool, logger hclog.Logger) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), temporarySuffix) || writing[entry.Name()] {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, entry.Name())); err != nil {
			return err
		}
		if logger != nil {
			logger.Info("removed an unfinished file that an interrupted operation left behind; no action is needed", "path", filepath.Join(dir, entry.Name()))
		}
	}
	return nil
}
