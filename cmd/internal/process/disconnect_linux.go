package process

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// disconnect shuts down the listeners and network connections that this process has opened. It does
// not close them, because other goroutines still use the descriptors, and a closed descriptor's number
// could be given to a data file. Errors are ignored, because the process ends in any case.
func disconnect() {
	// Listeners go first, so that the second list contains every connection that they have accepted.
	for _, fd := range ownSockets() {
		if listens, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN); listens != 0 {
			_ = unix.Shutdown(fd, unix.SHUT_RDWR)
		}
	}
	for _, fd := range ownSockets() {
		_ = unix.Shutdown(fd, unix.SHUT_RDWR)
	}
}

// ownSockets returns the descriptors of IP sockets. It omits inherited ones, such as an output that
// goes to a log server, because a shutdown would affect the other processes that share them. Only
// those lack the flag close-on-exec.
func ownSockets() (sockets []int) {
	entries, _ := os.ReadDir("/proc/self/fd")
	for _, entry := range entries {
		fd, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		domain, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
		if err != nil || domain != unix.AF_INET && domain != unix.AF_INET6 {
			continue
		}
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC != 0 {
			sockets = append(sockets, fd)
		}
	}
	return sockets
}
