package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// checkInnerVolumes returns an error if a new data directory has nothing but empty directories in
// the place of Raft's files. An operator has then mounted a volume there, and nothing is corrupt.
// The node cannot use such a volume, because a restore, a recovery and the conversion of a log all
// rename these directories.
func (d *directory) checkInnerVolumes() error {
	mounted := ""
	for _, name := range []string{identityFile, boltLogFile, stableFile, snapshotsDir, walLogDir} {
		entries, err := os.ReadDir(filepath.Join(d.path, name))
		switch {
		case os.IsNotExist(err):
		case err == nil && !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != lostAndFound }):
			mounted = name
		default: // data, which loadOrCreateIdentity examines
			return nil
		}
	}
	if mounted == "" {
		return nil
	}
	return fmt.Errorf("a new data directory must be empty, but this one contains the empty directory %s; remove it, "+
		"or if it is a volume, mount that volume at the data directory itself, because all files of a node must be on one file system", mounted)
}
