package storage

import (
	"os"
	"syscall"
)

// keepSize is FALLOC_FL_KEEP_SIZE of fallocate(2).
const keepSize = 1

// reserveDisk preallocates disk space for a file, up to the given length. Otherwise a node could
// not write a vote to a full disk, and would stop. Errors are ignored: without the reservation, the
// node works until the disk is full.
func reserveDisk(path string, bytes int64) {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return
	}
	_ = syscall.Fallocate(int(file.Fd()), keepSize, 0, bytes)
	_ = file.Close()
}
