package hangup

import "golang.org/x/sys/unix"

// hasClosed also sees an end that follows unread data, such as the alert with which TLS closes.
func hasClosed(fd uintptr) bool {
	for {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		if err != unix.EINTR {
			return ready > 0
		}
	}
}
