package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// OldFilesDir is the directory inside a data directory in which Convert keeps the old files.
const OldFilesDir = "before-migration"

var (
	// ErrOldFormat means that the data directory is from before the cluster levels, and needs Convert.
	ErrOldFormat = errors.New("the data directory has the format of a version before 0.9.0")
	// ErrCurrentFormat means that Convert has nothing left to do.
	ErrCurrentFormat = errors.New("the data directory already has the current format")
)

// Convert replaces a data directory of the old format, which this package cannot read. It locks the
// directory and calls read, which reads the old files and returns the configuration of the new
// ones. Then fill writes the new data, and the old files move to OldFilesDir.
//
// Convert can be repeated after an interruption. While the old node.json is in place, all old files
// are, and it begins again. After that it moves the remaining files and returns ErrCurrentFormat.
func Convert(dir string, read func() (Config, error), fill func(*Store) error) (err error) {
	if _, _, err := Owner(dir); !errors.Is(err, ErrOldFormat) {
		return cmp.Or(err, ErrCurrentFormat)
	}
	d := newDirectory(Config{Dir: dir})
	defer func() { err = inDirectory(Config{Dir: dir}, errors.Join(err, d.close())) }()
	lockPath, kept := filepath.Join(dir, lockFile), filepath.Join(dir, OldFilesDir)
	if err := cmp.Or(checkUser(lockPath), checkUser(filepath.Join(dir, identityFile))); err != nil {
		return err
	}
	if d.lock, err = lock(lockPath); err != nil {
		return err
	}
	if err := d.check(); !errors.Is(err, ErrOldFormat) { // another process may have converted it
		return cmp.Or(err, fmt.Errorf("%w by another migration; repeat the command", ErrInUse))
	}
	if found, err := exists(kept); err != nil || found {
		return cmp.Or(err, fmt.Errorf("%s exists; move it away", kept))
	}
	config, err := read()
	if err != nil {
		return err
	}
	if err := discardReplacement(dir); err != nil {
		return err
	}
	config.Dir = dir
	return replace(config, func(store *Store) error {
		if err := makeDir(filepath.Join(dir, replacementDir+temporarySuffix, OldFilesDir)); err != nil {
			return err
		}
		return fill(store)
	})
}

// discardReplacement marks the replacement of an interrupted Convert as incomplete, if there is
// one. It may be out of date, because the old build can have run since.
func discardReplacement(dir string) error {
	path := filepath.Join(dir, replacementDir)
	if err := os.RemoveAll(path + temporarySuffix); err != nil {
		return err
	}
	if err := os.Rename(path, path+temporarySuffix); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, syncPath(dir))
	}
	return nil
}

// retire moves path into the directory kept, or removes it if there is no such directory.
func retire(path, kept string) error {
	switch keep, err := exists(kept); {
	case err != nil:
		return err
	case !keep:
		return os.RemoveAll(path)
	}
	if err := os.Rename(path, filepath.Join(kept, filepath.Base(path))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return syncPath(kept)
}
