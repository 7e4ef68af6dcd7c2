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

	"tally/internal/replication/peer"
)

// Votes, leadership transfers and snapshots are rare, so raft.NetworkTransport encodes,
// sends and decodes them. This file connects it to the port.
//
// This file also limits how long a snapshot transfer may stall. The library sends a snapshot under
// a single deadline of several minutes, and a follower that reconnects gets nothing else until
// then. The library receives a snapshot on Raft's main goroutine with no deadline. A leader that
// pauses mid-transfer would therefore keep the follower from voting.

const (
	// idleConnectionsMax is how many idle connections the library keeps to one node. It
	// sends votes and leadership transfers one at a time.
	idleConnectionsMax = 1

	// snapshotWriteTimeout limits each network write of snapshot data. A follower stops reading while
	// it waits for its disk. After a longer stall, the transfer begins again.
	snapshotWriteTimeout = 15 * time.Second

	// The receiver aborts a snapshot after several consecutive intervals without data.
	// Intervals are counted rather than timed, so that pausing this process uses up only one.
	silentInterval = time.Second

	// libraryRequestBytesMax limits the size of a request, excluding snapshot data. Requests are
	// small, but the library reads ahead by up to 256 KiB, which also counts towards the limit.
	libraryRequestBytesMax = 1 << 20
)

// route returns "id@address" for a node. The library pools connections by this string, so it opens
// a new connection when the node's address changes.
func (t *Transport) route(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(string(id) + "@" + t.address(id, configured))
}

// dialer is the raft.StreamLayer with which the library opens connections. It accepts
// none; see serveLibrary.
type dialer struct {
	transport *Transport
	closed    chan struct{}
}

var _ raft.StreamLayer = dialer{}

// Dial connects to an "id@address" string returned by Transport.route.
func (d dialer) Dial(route raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	at := strings.LastIndexByte(string(route), '@') // an address has no @
	conn, err := d.transport.connect(libraryStreams, raft.ServerID(route[:at]), string(route[at+1:]))
	if err != nil {
		return nil, err
	}
	return &sendingConn{Conn: conn, voteTimeout: d.transport.config.VoteTimeout}, nil
}

// Accept waits for Close. If it returned earlier, the library would log an error.
func (d dialer) Accept() (net.Conn, error) {
	<-d.closed
	return nil, raft.ErrTransportShutdown
}

// Close implements raft.StreamLayer. The library calls it once.
func (d dialer) Close() error {
	close(d.closed)
	return nil
}

// Addr returns the address that Raft uses for this node.
func (d dialer) Addr() net.Addr { return localAddr(d.transport.config.LocalAddr) }

type localAddr string

func (localAddr) Network() string  { return "tcp" }
func (a localAddr) String() string { return string(a) }

// sendingConn is an outgoing connection used by the library. Each write restarts the library's
// timeout, so that a snapshot can cross a thin link. A write takes at most snapshotWriteTimeout.
type sendingConn struct {
	net.Conn
	voteTimeout func() time.Duration // see Config.VoteTimeout
	timeout     time.Duration        // set by the library before each request
}

func (c *sendingConn) SetDeadline(t time.Time) error {
	c.timeout = time.Until(t)
	if c.voteTimeout != nil {
		c.timeout = max(c.timeout, c.voteTimeout())
	}
	return nil
}

func (c *sendingConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(min(c.timeout, snapshotWriteTimeout))); err != nil {
		return 0, err
	}
	n, err := c.Conn.Write(p)
	if err != nil {
		return n, err
	}
	return n, c.SetReadDeadline(time.Now().Add(c.timeout))
}

// serveLibrary passes the requests on one connection to Raft. The library decodes them and sends
// the replies. A request's sender ID must match the peer, but a decoded request does not identify
// its connection. Each connection therefore gets its own raft.NetworkTransport.
func (t *Transport) serveLibrary(raw net.Conn, from peer.Hello) error {
	conn := &receivingConn{Conn: raw, transport: t, closed: make(chan struct{})}
	decoder := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:                  &singleListener{conn: conn, closed: make(chan struct{})},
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
			if request, ok := rpc.Command.(*raft.InstallSnapshotRequest); ok {
				t.install(rpc, request)
				continue
			}
			select {
			case t.requests <- rpc:
			case <-t.ctx.Done():
				return nil
			}
		case <-conn.closed:
			return nil
		case <-t.ctx.Done():
			return nil
		}
	}
}

// singleListener is a raft.StreamLayer that accepts one connection and opens none.
type singleListener struct {
	conn     *receivingConn
	accepted bool
	closed   chan struct{}
}

var _ raft.StreamLayer = (*singleListener)(nil)

// Accept returns the connection. Further calls wait for Close, as dialer.Accept does.
func (l *singleListener) Accept() (net.Conn, error) {
	if !l.accepted {
		l.accepted = true
		return l.conn, nil
	}
	<-l.closed
	return nil, raft.ErrTransportShutdown
}

// Close closes the connection. The library calls it once.
func (l *singleListener) Close() error {
	close(l.closed)
	return l.conn.Close()
}

// Addr is this node's end of the connection.
func (l *singleListener) Addr() net.Addr { return l.conn.LocalAddr() }

// Dial implements raft.StreamLayer.
func (l *singleListener) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, errors.New("this connection is for receiving only")
}

// receivingConn is a connection that the library reads requests from. It may be idle for any
// time between two requests. A request must arrive within a deadline. The data of a
// snapshot may follow; it may take any time, but must not stall. The library sends one reply
// for each request.
//
// Two goroutines take turns using a receivingConn. Raft's main goroutine reads snapshot data only
// while the library's connection goroutine is waiting for the reply.
type receivingConn struct {
	net.Conn
	transport *Transport
	closed    chan struct{}
	once      sync.Once

	bytes      int       // bytes of the current request received so far
	deadline   time.Time // deadline for the current request; zero before its first byte
	inSnapshot bool      // the request is complete, and snapshot data may follow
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
		_ = c.Close() // otherwise the library would read again and block
		wasIdle := !c.inSnapshot && c.bytes == 0
		if wasIdle || c.transport.ctx.Err() != nil {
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
		c.deadline = time.Now().Add(c.transport.deadlines.Receive())
	}
	if c.bytes += n; c.bytes > libraryRequestBytesMax {
		return n, fmt.Errorf("a request of more than %d bytes", libraryRequestBytesMax)
	}
	return n, err
}

func (c *receivingConn) readSnapshot(p []byte) (n int, err error) {
	for range c.transport.deadlines.Silence() / silentInterval {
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
