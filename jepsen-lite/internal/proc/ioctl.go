//go:build linux

package proc

import (
	"fmt"
	"os"
	"syscall"
	"unsafe"
)

// ioctl requests from linux/fs.h and fs/ext4/ext4.h.
const (
	fifreeze        = 0xC0045877
	fithaw          = 0xC0045878
	ext4Shutdown    = 0x8004587D
	shutdownNoFlush = 2 // EXT4_GOING_FLAGS_NOLOGFLUSH: unsynced data is lost
)

func ioctl(f *os.File, request uintptr, argument uint32) error {
	if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(&argument))); errno != 0 {
		return fmt.Errorf("ioctl %#x on %s: %w", request, f.Name(), errno)
	}
	return nil
}

// shutDownFileSystem makes an ext4 file system lose all unsynced data and fail every operation, as
// in a power failure.
func shutDownFileSystem(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return ioctl(f, ext4Shutdown, shutdownNoFlush)
}
