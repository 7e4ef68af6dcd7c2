//go:build linux

package proc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// RunPrefix is the prefix of all run folders.
const RunPrefix = "jepsen-lite-run-"

// binaryName is the name of the nodes' program in the folder of a run.
const binaryName = "node-under-test"

// RemoveLeftovers removes the disks that killed runs have left under parent, and returns their
// folders. The kernel has already cleaned up everything else. Runs in progress hold a lock on their
// folder and are skipped.
func RemoveLeftovers(parent string) (removed []string, err error) {
	disks, err := filepath.Glob(filepath.Join(parent, RunPrefix+"*", "disks"))
	for _, dir := range disks {
		if !locked(filepath.Dir(dir)) {
			removed = append(removed, dir)
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return removed, err
}

// BinaryPath returns the path of the program under test in the folder of a run.
func BinaryPath(dir string) string { return filepath.Join(dir, binaryName) }

// Lock marks a run as in progress until the process ends.
func Lock(dir string) (*os.File, error) {
	f, err := os.OpenFile(lockPath(dir), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("%s is in use by another run: %w", dir, err), f.Close())
	}
	return f, nil
}

// locked reports whether a run is in progress in a folder. It is also true if the lock file cannot
// be opened, for example because it belongs to another user.
func locked(dir string) bool {
	f, err := os.Open(lockPath(dir))
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	defer f.Close()
	return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil
}

func lockPath(dir string) string { return filepath.Join(dir, "lock") }
