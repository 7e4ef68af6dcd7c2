// Package hangup notices that a client has left while its request is waiting, on a connection that
// nobody reads meanwhile. Such a client may have sent the request again, so it must not be applied.
package hangup

import (
	"context"
	"net"
)

type checkKey struct{}

// WithCheck returns a context for the requests of one connection. It is cancelled when Abandoned finds
// that isGone reports true, or by cancel.
func WithCheck(parent context.Context, isGone func() bool) (_ context.Context, cancel context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	return context.WithValue(ctx, checkKey{}, func() bool {
		gone := isGone()
		if gone {
			cancel()
		}
		return gone
	}), cancel
}

// Abandoned runs the check of WithCheck, and reports whether the client has gone. It returns false for
// a context without a check.
func Abandoned(ctx context.Context) bool {
	check, ok := ctx.Value(checkKey{}).(func() bool)
	return ok && check()
}

// HasClosed reports whether the client has closed at least its sending side. It neither waits nor
// consumes data.
func HasClosed(conn *net.TCPConn) (closed bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) { closed = hasClosed(fd) })
	return closed || err != nil // Control fails if the node has closed the connection itself
}
