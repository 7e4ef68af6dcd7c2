package peer

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"time"

	"tally/internal/overload/connlimit"
)

// DefaultConnectionsMax is the default of Config.ConnectionsMax.
const DefaultConnectionsMax = 512

const (
	// One host may use a quarter of the slots for unfinished handshakes, but at least
	// unfinishedPerHostMin. The limit keeps a single host from locking out the others.
	unfinishedPerHostPart = 4
	unfinishedPerHostMin  = 16
)

// accept accepts connections until the port is closed. It runs in its own goroutine.
func (p *Port) accept() {
	if err := connlimit.Accept(p.listener, p.ctx.Done(), p.logger.Error, p.accepted); err != nil {
		p.logger.Error("cannot accept a connection on the peer port, so other nodes can no longer connect to this node; restart it", "error", err)
	}
}

// accepted starts the handshake on a new connection. If too many handshakes are pending, it closes
// the oldest. Real nodes finish in milliseconds, so the oldest is unlikely to be a node.
func (p *Port) accepted(raw net.Conn) {
	c, ok := p.track(raw, false)
	if !ok {
		raw.Close()
		return
	}
	unfinishedMax := p.config.ConnectionsMax / 2
	p.limit(max(unfinishedMax/unfinishedPerHostPart, unfinishedPerHostMin), func(other *conn) bool { return !other.greeted && other.host == c.host })
	p.limit(unfinishedMax, func(other *conn) bool { return !other.greeted })
	if !p.spawn(func() { p.serve(c) }) {
		_ = c.Close()
	}
}

// limit caps the number of inbound connections that satisfy match. If the cap is exceeded, it
// closes the connection that has been idle longest.
func (p *Port) limit(most int, match func(*conn) bool) {
	conns := p.connsWith(func(c *conn) bool { return !c.dialed && match(c) })
	if len(conns) > most {
		idlest := slices.MinFunc(conns, compareLastRead)
		idlest.evicted.Store(true)
		_ = idlest.Close()
	}
}

// serve exchanges hellos and then serves the connection until it ends.
func (p *Port) serve(c *conn) {
	h := handshake{conn: c, self: p.config.Self()}
	_ = c.SetDeadline(time.Now().Add(p.deadlines.Handshake())) // if it fails, so does the next read
	remote, err := h.server()
	if err != nil {
		p.reject(c, err)
		return
	}
	_ = c.SetDeadline(time.Time{})
	if h.kind == kindIdentify {
		_ = c.Close()
		return
	}
	c.established(h.kind, remote)
	p.limit(p.config.ConnectionsMax/2, func(other *conn) bool { return other.greeted })
	if h.kind == kindCalls {
		p.serveCalls(c, remote)
	} else {
		p.serveStream(c, remote, h.kind)
	}
}

// reject closes an accepted connection whose handshake has failed, and reports why.
func (p *Port) reject(c *conn, err error) {
	if c.evicted.Load() {
		err = &handshakeError{refusedBusy, errors.New("too many connections without a hello")}
	}
	p.handshakeFailed("in", c, err)
	_ = c.Close()
	if refused, ok := errors.AsType[*RefusedError](err); ok && refused.ByRemote && p.config.OnRefused != nil {
		p.config.OnRefused(refused)
	}
}

// serves reports whether this node accepts connections of a kind.
func (p *Port) serves(kind StreamKind) bool {
	_, handled := p.streams[kind]
	return handled || kind == kindCalls || kind == kindIdentify
}

func (p *Port) serveCalls(c *conn, remote Hello) {
	in := incoming{conn: c, from: remote, handlers: &p.handlers, out: newOutbox(c, p.metrics, p.deadlines.Write()), deadlines: p.deadlines}
	err := in.serve()
	p.logger.Debug("a connection for calls ended", "node", remote.NodeID, "address", c.RemoteAddr(), "error", err)
}

func hostOf(addr net.Addr) string {
	host, _, _ := net.SplitHostPort(addr.String())
	return cmp.Or(host, addr.String())
}
