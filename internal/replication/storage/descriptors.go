package storage

import (
	"errors"
	"syscall"
	"time"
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
