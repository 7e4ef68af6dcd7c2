//go:build unix && !linux

package hangup

import "syscall"

// hasClosed sees the end only if no unread data precedes it, because only Linux has POLLRDHUP.
func hasClosed(fd uintptr) bool {
	n, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
	return n == 0 && err == nil || err == syscall.ECONNRESET
}
