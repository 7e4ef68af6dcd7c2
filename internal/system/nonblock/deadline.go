package nonblock

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// writeDeadline spares a connection two changes of a timer for each response. The socket keeps its
// deadline while that is earlier than the wanted one, and a write that reaches it continues.
type writeDeadline struct {
	mu          sync.Mutex
	wanted, set time.Time // zero means none
	exact       bool      // some writes bypass Conn.Write, so the socket always has the wanted deadline
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	d := &c.deadline
	d.mu.Lock()
	defer d.mu.Unlock()
	d.wanted = t
	isEarlier := !t.IsZero() && (d.set.IsZero() || t.Before(d.set))
	if !isEarlier && !d.exact {
		return nil
	}
	return d.applyLocked(c.Conn)
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

// writeAll writes until the wanted deadline.
func (c *Conn) writeAll(data []byte) (written int, err error) {
	for {
		n, err := c.Conn.Write(data[written:])
		written += n
		if !errors.Is(err, os.ErrDeadlineExceeded) || !c.deadline.extend(c.Conn) {
			return written, err
		}
	}
}

// extend gives the socket its next deadline, and reports whether time is left.
func (d *writeDeadline) extend(socket net.Conn) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	hasTime := d.wanted.IsZero() || time.Now().Before(d.wanted)
	return hasTime && d.applyLocked(socket) == nil
}

// makeExact gives the socket the wanted deadline, now and after each change.
func (d *writeDeadline) makeExact(socket net.Conn) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.exact = true
	return d.applyLocked(socket)
}

// retryTimeMin is the time that a blocked write must have left to be tried again.
const retryTimeMin = time.Second

// applyLocked makes a blocked write try again after half of its time. Linux wakes it only when a third
// of the send buffer is free. That can be over a megabyte, so a slow reader would seem to have stopped.
func (d *writeDeadline) applyLocked(socket net.Conn) error {
	d.set = d.wanted
	if left := time.Until(d.wanted); !d.exact && left > retryTimeMin {
		d.set = d.wanted.Add(-left / 2)
	}
	return socket.SetWriteDeadline(d.set)
}
