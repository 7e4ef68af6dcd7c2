package storage

import (
	"errors"
	"os"
	"syscall"
)

// syncData is like file.Sync, but does not wait for the time of the last change to be written.
func syncData(file *os.File) error {
	for {
		switch err := syscall.Fdatasync(int(file.Fd())); {
		case err == nil:
			return nil
		case !errors.Is(err, syscall.EINTR):
			return &os.PathError{Op: "fdatasync", Path: file.Name(), Err: err}
		}
	}
}
