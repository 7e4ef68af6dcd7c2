package storage

import (
	"errors"
	"syscall"
	"time"

	"github.com/hashicorp/raft-wal/types"
)

// descriptorWait is the time between two attempts to open a file.
const descriptorWait = 50 * time.Millisecond

// outOfDescriptors reports whether a file could not be opened because this process or the system
// has too many open files. This is not a disk failure, and it clears up as connections close.
func outOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// withDescriptor retries call for as long as it fails for lack of file descriptors. call must be
// safe to repeat.
func withDescriptor(call func() error) error {
	for {
		err := call()
		if !outOfDescriptors(err) {
			return err
		}
		time.Sleep(descriptorWait)
	}
}

// segmentFiles is a file system for raft-wal that retries when file descriptors run out. Otherwise
// raft-wal would lose its active segment.
type segmentFiles struct{ types.VFS }

// Create creates a segment and reopens it. The file that raft-wal creates would open its directory
// during the first sync. That fails without a free descriptor, and a sync cannot be retried.
func (f segmentFiles) Create(dir, name string, size uint64) (file types.WritableFile, err error) {
	err = withDescriptor(func() error { file, err = f.VFS.Create(dir, name, size); return err })
	if err == nil {
		err = file.Close()
	}
	if err != nil {
		return nil, err
	}
	return f.OpenWriter(dir, name)
}

func (f segmentFiles) OpenReader(dir, name string) (file types.ReadableFile, err error) {
	err = withDescriptor(func() error { file, err = f.VFS.OpenReader(dir, name); return err })
	return file, err
}

// OpenWriter opens a segment, and makes its content and its name durable. A killed process may have
// left unsynced entries, which Raft acknowledges without writing them again.
func (f segmentFiles) OpenWriter(dir, name string) (file types.WritableFile, err error) {
	err = withDescriptor(func() error { file, err = f.VFS.OpenWriter(dir, name); return err })
	if err != nil {
		return nil, err
	}
	if err := errors.Join(file.Sync(), withDescriptor(func() error { return syncPath(dir) })); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
