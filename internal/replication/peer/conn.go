package peer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// conn is a connection that the port tracks, so that it can be closed at shutdown or to enforce a
// limit. After the handshake, conn also counts bytes for metrics.
type conn struct {
	net.Conn // tls if TLS is enabled, otherwise raw
	raw      net.Conn
	tls      *tls.Conn // nil without TLS
	port     *Port

	host        string           // remote host
	dialed      bool             // this node opened the connection
	number      uint64           // sequence number, in order of creation
	lastRead    atomic.Int64     // Unix nanoseconds
	evicted     atomic.Bool      // closed because there were too many connections
	remoteUsage x509.ExtKeyUsage // what the other node's certificate must allow

	// Set by established, before the connection is used.
	received, sent prometheus.Counter

	// Guarded by port.mu.
	chain   []*x509.Certificate // the peer's certificate chain; set once
	greeted bool                // the handshake is complete
	remote  Hello               // empty until greeted
	open    prometheus.Gauge    // counts the connection while it is open
}

// compareLastRead orders connections by the time of their last byte, the idlest first.
func compareLastRead(a, b *conn) int {
	return cmp.Or(cmp.Compare(a.lastRead.Load(), b.lastRead.Load()), cmp.Compare(a.number, b.number))
}

// connsWith returns the open connections that satisfy match, which is called with p.mu held.
func (p *Port) connsWith(match func(*conn) bool) []*conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Collect(maps.Keys(p.conns)), func(c *conn) bool { return !match(c) })
}

// track wraps a new connection. It reports false if the port is closed.
func (p *Port) track(raw net.Conn, dialed bool) (*conn, bool) {
	c := &conn{Conn: raw, raw: raw, port: p, host: hostOf(raw.RemoteAddr()), dialed: dialed}
	c.lastRead.Store(time.Now().UnixNano())
	if p.keyring != nil {
		c.encrypt(p.keyring)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, false
	}
	p.lastConn++
	c.number = p.lastConn
	p.conns[c] = struct{}{}
	return c, true
}

// established is called when the handshake completes. A node runs as one process, so established
// closes connections to an earlier process of the same node.
func (c *conn) established(kind StreamKind, remote Hello) {
	m, name := c.port.metrics, c.port.kindName(kind)
	c.received = m.bytes.WithLabelValues(name, "in")
	c.sent = m.bytes.WithLabelValues(name, "out")

	if !c.dialed {
		c.port.names.heard(remote.PeerAddr, c.RemoteAddr())
	}

	c.port.mu.Lock()
	c.greeted = true
	if _, open := c.port.conns[c]; open {
		c.remote = remote
		c.open = m.connections.WithLabelValues(name)
		c.open.Inc()
	}
	c.port.mu.Unlock()
	isEarlier := func(other *conn) bool {
		return other.remote.NodeID == remote.NodeID && other.remote.StartID != remote.StartID
	}
	for _, other := range c.port.connsWith(isEarlier) {
		_ = other.Close()
	}
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.received != nil {
		c.received.Add(float64(n))
		c.lastRead.Store(time.Now().UnixNano())
	}
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if c.sent != nil {
		c.sent.Add(float64(n))
	}
	return n, err
}

// Close closes the connection and may be called more than once. It skips the TLS close_notify
// alert, which could block. Truncation is still detected, because messages carry their lengths.
func (c *conn) Close() error {
	err := c.raw.Close()
	c.port.mu.Lock()
	defer c.port.mu.Unlock()
	if _, open := c.port.conns[c]; open && c.open != nil {
		c.open.Dec()
	}
	delete(c.port.conns, c)
	return err
}

// dial opens a connection and exchanges hellos. If nodeID is not empty, the peer must have that ID.
// An error means that no request was sent. If the other node's hello was received, it is returned
// even with an error.
//
// The addresses of a name are tried in turn. The name may be that of all nodes, so without a nodeID
// another node with a cluster is preferred.
func (p *Port) dial(ctx context.Context, addr string, kind StreamKind, nodeID string, claim Claim) (best *conn, hello Hello, failure error) {
	ctx, cancel := context.WithTimeout(ctx, p.deadlines.Handshake())
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	addresses, err := p.names.addresses(ctx, addr)
	if err != nil {
		return nil, Hello{}, err
	}
	for i, address := range addresses {
		c, remote, err := p.dialOne(ctx, address, len(addresses)-i, kind, nodeID, claim)
		if err == nil && (nodeID != "" || remote.ClusterID != "" && remote.StartID != p.config.Self().StartID) {
			if best != nil {
				_ = best.Close()
			}
			return c, remote, nil
		}
		p.names.failed(addr, address)
		switch {
		case best != nil && err == nil:
			_ = c.Close()
		case best == nil && (err == nil || !errors.As(failure, new(*handshakeError))): // an answer says more than silence
			best, hello, failure = c, remote, err
		}
		if ctx.Err() != nil {
			break
		}
	}
	return best, hello, failure
}

// dialOne is dial for one address. It shares the time of ctx among the addresses that are left.
func (p *Port) dialOne(ctx context.Context, address string, left int, kind StreamKind, nodeID string, claim Claim) (*conn, Hello, error) {
	connecting := ctx
	if deadline, _ := ctx.Deadline(); left > 1 {
		var cancel context.CancelFunc
		connecting, cancel = context.WithTimeout(ctx, max(p.deadlines.Accept(), time.Until(deadline)/time.Duration(left)))
		defer cancel()
	}
	raw, err := p.config.Network.Dial(connecting, address)
	if err != nil {
		return nil, Hello{}, err
	}
	c, ok := p.track(raw, true)
	if !ok {
		raw.Close()
		return nil, Hello{}, errClosed
	}
	h := handshake{conn: c, self: p.config.Self(), kind: kind}
	h.self.Claim = claim
	// A deadline in the past ends blocked reads and writes.
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	remote, err := h.client(nodeID)
	if !stop() && err == nil {
		err = ctx.Err() // the AfterFunc has started, so the connection is unusable
	}
	if err != nil {
		p.handshakeFailed("out", c, err)
		_ = c.Close()
		return nil, remote, err
	}
	if kind != kindIdentify {
		c.established(kind, remote)
	}
	return c, remote, nil
}

// Identify returns the hello of the node at an address. Both nodes skip their admission checks, but
// with TLS the hello must match the certificate.
func (p *Port) Identify(ctx context.Context, addr string) (Hello, error) {
	return p.IdentifyWith(ctx, addr, Claim{})
}

// IdentifyWith is Identify with a claim in this node's own hello.
func (p *Port) IdentifyWith(ctx context.Context, addr string, claim Claim) (Hello, error) {
	c, remote, err := p.dial(ctx, addr, kindIdentify, "", claim)
	if err != nil {
		return Hello{}, err
	}
	return remote, c.Close()
}

// AnswersHTTP reports whether an HTTP server, such as a node's client port, listens at addr. It
// also detects HTTPS servers, which answer a plaintext request with an HTTP error.
func (p *Port) AnswersHTTP(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, p.deadlines.Dial())
	defer cancel()
	conn, err := p.config.Network.Dial(ctx, addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	const version = "HTTP/"
	reply := make([]byte, len(version))
	if _, err = io.WriteString(conn, "GET /livez HTTP/1.0\r\n\r\n"); err == nil {
		_, err = io.ReadFull(conn, reply)
	}
	return err == nil && string(reply) == version
}

// handshakeFailed counts and logs a failed exchange of hellos.
func (p *Port) handshakeFailed(direction string, c *conn, err error) {
	var failed *handshakeError
	if !errors.As(err, &failed) || p.ctx.Err() != nil {
		return
	}
	p.metrics.refused.WithLabelValues(direction, string(failed.class)).Inc()
	if skipped, ok := p.logLimit.allow(direction + " " + string(failed.class)); ok {
		p.logger.Warn("a connection between nodes was refused during its handshake; if the address is one of your nodes, check its certificate, node ID and cluster; otherwise find out what else calls the peer port (docs/operating/troubleshooting.md explains the reasons)", "direction", direction, "reason", string(failed.class),
			"address", c.RemoteAddr(), "error", err, "skipped", skipped)
	}
}
