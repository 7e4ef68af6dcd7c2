package watching

import (
	"bytes"
	"net"
	"time"

	"tally/httpapi/internal/encode"
	"tally/internal/connlimit"
	"tally/internal/nonblock"
)

// A wire is a connection that was taken from net/http, and is written without waiting. So the rounds
// of package live can write to thousands of them. Its owner calls one method at a time.
type wire struct {
	conn    net.Conn       // tcp, or TLS on top of it
	tcp     *nonblock.Conn // nil if the connection is of another kind; then finish writes everything
	release func()         // removes the connection from those that the server counts
}

// send writes what fits at once. It returns the rest, which the caller must pass to finish before it
// sends again.
func (w *wire) send(data []byte) (rest []byte, err error) {
	if w.tcp == nil {
		return bytes.Clone(data), nil
	}
	if _, err := w.conn.Write(data); err != nil {
		return nil, err
	}
	return w.tcp.Unsent(), nil
}

// finish waits until the client has read the rest of a send. Meanwhile close may be called.
func (w *wire) finish(rest []byte) error {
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
	return w.tcp.TCPConn
}

// close closes the connection. finishing says whether finish is running.
func (w *wire) close(finishing bool) {
	if w.tcp == nil { // TLS could wait to say goodbye
		(&connlimit.Conn{Conn: w.conn}).Abort()
	} else if finishing {
		_ = w.tcp.Close() // ends finish, behind which TLS would wait to say goodbye
	}
	_ = w.conn.Close()
	w.release()
}
