package storage

import "syscall"

// releaseMapped removes the pages of a mapped file from the resident memory of the process. They
// stay in the page cache, and are mapped again when they are read.
func releaseMapped(address, bytes uintptr) {
	_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, address, bytes, syscall.MADV_DONTNEED) // best effort
}
