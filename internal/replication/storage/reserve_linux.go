package storage

import (
	"errors"
	"os"
	"syscall"
)

// keepSize is FALLOC_FL_KEEP_SIZE of fallocate(2).
const keepSize = 1

// reserveStepBytes is the unit in which the rest of a nearly full disk is reserved.
const reserveStepBytes = 64 << 10

// reserveDisk preallocates disk space for a file, up to the given length. Otherwise a node could
// not write a vote to a full disk, and would stop. Errors are ignored: without the reservation, the
// node works until the disk is full.
func reserveDisk(path string, bytes int64) {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return
	}
	allocate := func(offset, length int64) error { return syscall.Fallocate(int(file.Fd()), keepSize, offset, length) }
	if errors.Is(allocate(0, bytes), syscall.ENOSPC) { // some file systems then reserve nothing
		for offset := int64(0); offset < bytes && allocate(offset, reserveStepBytes) == nil; {
			offset += reserveStepBytes
		}
	}
	_ = file.Close()
}
