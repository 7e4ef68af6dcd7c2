package rafttransport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"tally/peer"
)

// Votes, leadership transfers and snapshots are rare, so raft.NetworkTransport encodes,
// sends and decodes them. This file connects it to the port.
//
// It also limits how long a snapshot may stall. The library sends a whole snapshot with one
// deadline of several minutes. A follower that was unreachable and has come back gets
// nothing else until that deadline. The library receives a snapshot without any deadline, on
// Raft's main goroutine. If the leader is paused meanwhile, the follower could not vote for
// another one.

const (
	// idleConnectionsMax is how many idle connections the library keeps to one node. It
	// sends votes and leadership transfers one at a time.
	idleConnectionsMax = 1

	// snapshotWriteTimeout bounds the sending of one buffer of a snapshot. The follower
	// reads nothing while it writes to a busy disk, for as long as its watchdog allows.
	snapshotWriteTimeout = 15 * time.Second

	// The receiver aborts a snapshot after silentIntervalsMax intervals in a row without a
	// byte. Intervals are counted, not measured: after a pause of this process, only one has
	// passed.
	silentInterval     = time.Second
	silentIntervalsMax = 3

	// libraryRequestBytesMax bounds a request without the data of a snapshot: a
	// configuration and some names. The library reads up to 256 KiB at once, which may
	// include data after the request.
	libraryRequestBytesMax = 1 << 20
)

// route returns a name for a node and its address. The library keeps idle connections by
// this name, so it opens a new one when the address changes.
func (t *Transport) route(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(string(id) + "@" + t.address(id, configured))
}

// dialer is the raft.StreamLayer with which the library opens connections. It accepts
// none; see serveLibrary.
type dialer struct{ transport *Transport }

var _ raft.StreamLayer = dialer{}

// Dial connects to a route.
func (d dialer) Dial(route raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	at := strings.LastIndexByte(string(route), '@') // an address has no @
	conn, err := d.transport.connect(libraryStreams, raft.ServerID(route[:at]), string(route[at+1:]))
	if err != nil {
		return nil, err
	}
	return &sendingConn{Conn: conn}, nil
}

// Accept waits until the transport is closed.
func (d dialer) Accept() (net.Conn, error) {
	<-d.transport.closed
	return nil, raft.ErrTransportShutdown
}

// Close implements raft.StreamLayer. Transport.Close does the work.
func (d dialer) Close() error { return nil }

// Addr returns the address that Raft uses for this node.
func (d dialer) Addr() net.Addr { return localAddr(d.transport.config.LocalAddr) }

type localAddr string

func (localAddr) Network() string  { return "tcp" }
func (a localAddr) String() string { return string(a) }

// sendingConn is a connection that the library sends on. It ends at the library's deadline,
// and also when one write takes longer than snapshotWriteTimeout.
type sendingConn struct {
	net.Conn
	deadline time.Time // the library's
}

func (c *sendingConn) SetDeadline(t time.Time) error {
	c.deadline = t
	return c.Conn.SetDeadline(t)
}

func (c *sendingConn) Write(p []byte) (int, error) {
	limit := time.Now().Add(snapshotWriteTimeout)
	if !c.deadline.IsZero() && c.deadline.Before(limit) {
		limit = c.deadline
	}
	if err := c.SetWriteDeadline(limit); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// serveLibrary hands the requests of one connection to Raft. The library decodes them and
// sends the replies. Each connection has a library transport of its own, because a decoded
// request does not say over which connection it came. It must be in the name of the node at
// the other end.
func (t *Transport) serveLibrary(raw net.Conn, from peer.Hello) error {
	conn := &receivingConn{Conn: raw, transport: t, closed: make(chan struct{})}
	decoder := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:                  &singleListener{conn: conn},
		Logger:                  t.config.Logger,
		MsgpackUseNewTimeFormat: true,
	})
	defer func() { _ = decoder.Close() }()
	for {
		select {
		case rpc := <-decoder.Consumer():
			conn.endRequest()
			if _, ok := rpc.Command.(*raft.AppendEntriesRequest); ok {
				return errors.New("entries on a connection that is not for them")
			}
			if err := t.check(rpc.Command, from.NodeID); err != nil {
				return err
			}
			t.admitCandidate(rpc.Command)
			if t.skipOldSnapshot(rpc) {
				continue
			}
			select {
			case t.requests <- rpc:
			case <-t.closed:
				return nil
			}
		case <-conn.closed:
			return nil
		case <-t.closed:
			return nil
		}
	}
}

// singleListener is a raft.StreamLayer that accepts one connection and opens none.
type singleListener struct {
	conn     *receivingConn
	accepted bool
}

var _ raft.StreamLayer = (*singleListener)(nil)

// Accept returns the connection. Further calls wait until it is closed.
func (l *singleListener) Accept() (net.Conn, error) {
	if !l.accepted {
		l.accepted = true
		return l.conn, nil
	}
	<-l.conn.closed
	return nil, raft.ErrTransportShutdown
}

// Close closes the connection.
func (l *singleListener) Close() error { return l.conn.Close() }

// Addr is this node's end of the connection.
func (l *singleListener) Addr() net.Addr { return l.conn.LocalAddr() }

// Dial implements raft.StreamLayer.
func (l *singleListener) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, errors.New("this connection is for receiving only")
}

// receivingConn is a connection that the library reads requests from. It may be idle for any
// time between two requests. A request must arrive within requestReadTimeout. The data of a
// snapshot may follow; it may take any time, but must not stall. The library sends one reply
// for each request.
//
// It is used by the library's goroutine for the connection, and by Raft's main goroutine
// while the former waits for the reply.
type receivingConn struct {
	net.Conn
	transport *Transport
	closed    chan struct{}
	once      sync.Once

	bytes      int       // received of the request
	deadline   time.Time // of the request; zero before its first byte
	inSnapshot bool      // the request is complete, and data may follow
}

// endRequest is called when the library has decoded a request.
func (c *receivingConn) endRequest() { c.inSnapshot = true }

func (c *receivingConn) Read(p []byte) (n int, err error) {
	if c.inSnapshot {
		n, err = c.readSnapshot(p)
	} else {
		n, err = c.readRequest(p)
	}
	if err != nil {
		_ = c.Close() // the library reads on after an error, and would wait again
		if c.transport.isClosed() {
			err = io.EOF // the only error that the library does not log
		}
	}
	return n, err
}

func (c *receivingConn) readRequest(p []byte) (int, error) {
	if err := c.SetReadDeadline(c.deadline); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	if c.deadline.IsZero() {
		c.deadline = time.Now().Add(requestReadTimeout)
	}
	if c.bytes += n; c.bytes > libraryRequestBytesMax {
		return n, fmt.Errorf("a request of more than %d bytes", libraryRequestBytesMax)
	}
	return n, err
}

func (c *receivingConn) readSnapshot(p []byte) (n int, err error) {
	for range silentIntervalsMax {
		if err := c.SetReadDeadline(time.Now().Add(silentInterval)); err != nil {
			return 0, err
		}
		if n, err = c.Conn.Read(p); n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	return n, err
}

// Write sends a reply, which ends a request.
func (c *receivingConn) Write(p []byte) (int, error) {
	c.bytes, c.deadline, c.inSnapshot = 0, time.Time{}, false
	return c.Conn.Write(p)
}

func (c *receivingConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
