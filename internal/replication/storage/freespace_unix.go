//go:build linux || darwin

package storage

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// inodesMin is the number of free inodes below which a disk counts as full. It leaves room for a few
// snapshots, which need four inodes each, and for new segments of the log.
const inodesMin = 16

// freeBytes returns the free space for this user on the file system of dir.
func freeBytes(dir string) (uint64, error) {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(dir, &stat); err != nil {
		return 0, fmt.Errorf("storage: free space of %s: %w", dir, err)
	}
	return usableBytes(&stat, func() error { return tryNewFile(dir) })
}

// usableBytes returns 0 for a file system that has run out of inodes, because its space is useless
// without new files.
func usableBytes(stat *syscall.Statfs_t, tryNewFile func() error) (uint64, error) {
	free := uint64(stat.Bavail) * uint64(stat.Bsize)
	if stat.Files == 0 || stat.Ffree >= inodesMin { // Btrfs has no limit, and reports a total of 0
		return free, nil
	}
	if stat.Ffree > 0 { // a trial could take the last inode just when the log needs it
		return 0, nil
	}
	// Some file systems create inodes on demand, and always report that none is free.
	switch err := tryNewFile(); {
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT):
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("storage: the disk reports no free inodes, and a trial file has failed: %w", err)
	}
	return free, nil
}

// tryNewFile creates an empty file in dir, and removes it. If the process is killed in between, its next
// start removes the file because of the suffix.
func tryNewFile(dir string) error {
	file, err := os.CreateTemp(dir, "inode-*"+temporarySuffix)
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), os.Remove(file.Name()))
}
