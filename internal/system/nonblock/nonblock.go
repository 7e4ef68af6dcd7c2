// Package nonblock writes to sockets without waiting, so that one goroutine can serve thousands.
package nonblock

import (
	"net"
	"runtime"
	"sync"
	"syscall"
	"time"
)

const (
	// sendBufferBytes is small, so that the kernel keeps few old messages for a slow client.
	sendBufferBytes = 32 << 10
	// After unacknowledgedMax without an acknowledgement, Linux closes the connection. Its default is
	// about 15 minutes.
	unacknowledgedMax = 25 * time.Second
	tcpUserTimeout    = 18 // TCP_USER_TIMEOUT
)

// Conn is an ordinary TCP connection until Take is called. Then Write never waits, and keeps what
// the kernel does not accept. TLS cannot continue a write that was cut short, so Conn is below it.
type Conn struct {
	net.Conn
	// TCP is the connection below. Write to it only after Take.
	TCP      *net.TCPConn
	deadline writeDeadline
	raw      syscall.RawConn // nil until Take
	write    func(fd uintptr) bool

	mu     sync.Mutex
	unsent []byte
	err    error // of the last call of write
}

// Listener returns a listener whose connections can be taken even if TLS is put on top of them.
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok {
		return &Conn{Conn: tcp, TCP: tcp}, err
	}
	return conn, err
}

// Under returns the Conn that conn is or writes to, nil if there is none.
func Under(conn net.Conn) *Conn {
	if wrapper, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return Under(wrapper.NetConn())
	}
	c, _ := conn.(*Conn)
	return c
}

// Take turns the connection into one that only sends, without waiting. Nobody may be using it.
func (c *Conn) Take() (err error) {
	if err := c.deadline.makeExact(c.Conn); err != nil {
		return err
	}
	if c.raw, err = c.TCP.SyscallConn(); err != nil {
		return err
	}
	c.write = func(fd uintptr) bool {
		var n int
		if n, c.err = syscall.Write(int(fd), c.unsent); c.err == syscall.EAGAIN || c.err == syscall.EINTR {
			c.err = nil
		}
		c.unsent = c.unsent[max(n, 0):]
		return true
	}
	// Both options only improve what happens to bad connections.
	_ = c.TCP.SetWriteBuffer(sendBufferBytes)
	return c.raw.Control(func(fd uintptr) {
		if runtime.GOOS == "linux" {
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(unacknowledgedMax.Milliseconds()))
		}
	})
}

// Write implements io.Writer.
func (c *Conn) Write(data []byte) (int, error) {
	if c.raw == nil {
		return c.writeAll(data)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unsent != nil {
		c.unsent = append(c.unsent, data...)
		return len(data), nil
	}
	c.unsent = data
	err := c.raw.Write(c.write)
	if c.unsent = append([]byte(nil), c.unsent...); err == nil { // the caller reuses data
		err = c.err
	}
	if err != nil {
		return 0, err
	}
	return len(data), nil
}

// CloseWrite ends the sending side.
func (c *Conn) CloseWrite() error { return c.TCP.CloseWrite() }

// Unsent returns and forgets what Write has kept, nil if nothing. The caller must write it to
// TCP before it calls Write again.
func (c *Conn) Unsent() (unsent []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	unsent, c.unsent = c.unsent, nil
	return unsent
}

// Connected reports whether the client has kept the connection open. It discards what the client
// has sent, such as the alert with which TLS ends.
func (c *Conn) Connected() bool {
	const readsMax = 4
	connected := true
	err := c.raw.Control(func(fd uintptr) {
		var discarded [256]byte
		for range readsMax {
			if n, err := syscall.Read(int(fd), discarded[:]); n <= 0 {
				connected = err == syscall.EAGAIN || err == syscall.EINTR
				return
			}
		}
	})
	return connected && err == nil
}
