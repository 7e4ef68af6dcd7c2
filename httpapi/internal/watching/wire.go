package watching

import (
	"bytes"
	"net"
	"sync"
	"time"

	"tally/httpapi/internal/encode"
	"tally/internal/overload/connlimit"
	"tally/internal/system/nonblock"
)

// A wire is a connection that was taken from net/http, and is written without waiting. So the rounds
// of package live can write to thousands of them.
// Only while a client is too slow does a goroutine finish the write that did not fit.
type wire struct {
	server  *Server
	owner   wireOwner
	conn    net.Conn       // tcp, or TLS on top of it
	tcp     *nonblock.Conn // nil if the connection is of another kind; then finish writes everything
	release func()         // removes the connection from those that the server counts

	mu      sync.Mutex // also guards the owner. Nothing waits while it holds mu.
	closed  bool
	blocked bool   // finish is writing
	queue   []byte // what was written meanwhile
}

// A wireOwner is a stream or a socket.
type wireOwner interface {
	// closeLocked is called after a write has failed. It must call disconnectLocked.
	closeLocked()
	// catchUpLocked is called when a write that had to wait has ended.
	catchUpLocked()
}

// writeLocked writes data, or queues it. The owner must bound what it writes while the wire is blocked.
func (w *wire) writeLocked(data []byte) {
	if w.blocked {
		w.queue = append(w.queue, data...)
	} else if rest, err := w.send(data); err != nil {
		w.owner.closeLocked()
	} else if rest != nil {
		w.blocked = true
		go w.finish(rest)
	}
}

// send writes what fits at once, and returns the rest.
func (w *wire) send(data []byte) (rest []byte, err error) {
	if w.tcp == nil {
		return bytes.Clone(data), nil
	}
	if _, err := w.conn.Write(data); err != nil {
		return nil, err
	}
	return w.tcp.Unsent(), nil
}

// finish waits until the client has read the rest of a write. Then it writes the queue.
func (w *wire) finish(rest []byte) {
	err := w.sendRest(rest)
	w.server.countDropped(err)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.owner.closeLocked()
	}
	w.owner.catchUpLocked()
	queue := w.queue
	w.blocked, w.queue = false, nil
	if len(queue) > 0 && !w.closed {
		w.writeLocked(queue)
	}
}

func (w *wire) sendRest(rest []byte) error {
	bound := func() { _ = w.conn.SetWriteDeadline(time.Now().Add(encode.WriteTimeout)) } // fails only if the write does
	bound()
	if err := encode.WritePieces(w.below(), rest, bound); err != nil {
		return err
	}
	return w.conn.SetWriteDeadline(time.Time{})
}

// below returns where the rest of a send goes.
func (w *wire) below() net.Conn {
	if w.tcp == nil {
		return w.conn
	}
	return w.tcp.TCP
}

// disconnectLocked closes the connection. Unless abrupt is set, TLS says goodbye if that needs no wait.
func (w *wire) disconnectLocked(abrupt bool) {
	w.closed = true
	if w.tcp == nil { // TLS could wait to say goodbye
		(&connlimit.Conn{Conn: w.conn}).Abort()
	} else if abrupt || w.blocked {
		_ = w.tcp.Close() // ends finish, behind which TLS would wait to say goodbye
	}
	_ = w.conn.Close()
	w.release()
}
