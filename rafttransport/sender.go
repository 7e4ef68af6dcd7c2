package rafttransport

import (
	"bufio"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"tally/peer"
)

const (
	// idleEntriesMax is how many idle AppendEntries connections are kept per node: one for
	// replication and one for heartbeats, which the library sends at the same time.
	idleEntriesMax = 2
	// keptRequestBytesMax is the largest buffer that is kept for the next request.
	keptRequestBytesMax = 1 << 20
	// replyBufferBytes is the read buffer size for replies, enough for a typical reply.
	replyBufferBytes = 512
)

// connections is a pool of outgoing AppendEntries connections.
type connections struct {
	connect func(peer.StreamKind, raft.ServerID, string) (net.Conn, error)
	timeout time.Duration // for a request of up to partBytesMax with its reply

	mu     sync.Mutex
	idle   map[raft.ServerID][]*connection // empty once closed
	closed bool
}

// connection carries entries to one node, one request at a time.
type connection struct {
	net.Conn
	id      raft.ServerID
	addr    string
	replies *bufio.Reader
	request []byte
}

// send sends a request to a node and reads its answer.
func (p *connections) send(id raft.ServerID, addr string, request *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) error {
	c, err := p.take(id, addr)
	if err != nil {
		return err
	}
	err = c.exchange(request, answer, p.timeout)
	if err != nil && !errors.As(err, new(*remoteError)) {
		_ = c.Close()
		return err
	}
	p.release(c)
	return err
}

func (p *connections) take(id raft.ServerID, addr string) (*connection, error) {
	if c := p.takeIdle(id, addr); c != nil {
		return c, nil
	}
	conn, err := p.connect(entriesStreams, id, addr)
	if err != nil {
		return nil, err
	}
	return &connection{Conn: conn, id: id, addr: addr, replies: bufio.NewReaderSize(conn, replyBufferBytes)}, nil
}

// takeIdle returns an idle connection to the node at addr, or nil. It closes connections to the
// node's previous addresses, which would otherwise leak.
func (p *connections) takeIdle(id raft.ServerID, addr string) *connection {
	p.mu.Lock()
	defer p.mu.Unlock()
	for idle := p.idle[id]; len(idle) > 0; idle = p.idle[id] {
		c := idle[len(idle)-1]
		p.idle[id] = idle[:len(idle)-1]
		if c.addr == addr {
			return c
		}
		_ = c.Close()
	}
	return nil
}

func (p *connections) release(c *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle[c.id]) >= idleEntriesMax {
		_ = c.Close()
		return
	}
	p.idle[c.id] = append(p.idle[c.id], c)
}

// close closes the idle connections. A connection in use is closed after its request.
func (p *connections) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, idle := range p.idle {
		for _, c := range idle {
			_ = c.Close()
		}
	}
	clear(p.idle)
}

func (c *connection) exchange(request *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse, timeout time.Duration) error {
	data, err := encodeRequest(c.request, request)
	if err != nil {
		return err
	}
	if c.request = data; cap(data) > keptRequestBytesMax {
		c.request = nil
	}
	if len(data) > partBytesMax { // a single large entry, which cannot be split
		timeout = timeout / partBytesMax * time.Duration(len(data))
	}
	if err := c.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := c.Write(data); err != nil {
		return err
	}
	reply, err := readMessage(c.replies)
	if err != nil {
		return err
	}
	return decodeReply(reply, answer)
}
