package storage

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// releaseMapped removes the pages of a mapped file from the resident memory of the process. They
// stay in the page cache, and are mapped again when they are read.
func releaseMapped(address, bytes uintptr) {
	_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, address, bytes, syscall.MADV_DONTNEED) // best effort
}

// releaseCached removes a file from the page cache, except for pages that are mapped or not written yet.
func releaseCached(path string) {
	if file, err := os.Open(path); err == nil {
		_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED) // best effort
		_ = file.Close()
	}
}

// disableReadahead makes the kernel read only the bytes of a file that the process asks for.
func disableReadahead(file *os.File) {
	_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_RANDOM) // best effort
}
