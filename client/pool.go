package client

import (
	"context"
	"crypto/tls"
	"maps"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"tally/client/internal/flow"
)

const (
	// connectionsMax limits the connections to all endpoints. It is well below 1,024 open files, because
	// net/http also finishes the dials of requests that have found another connection.
	connectionsMax = 768
	// requestsMin can be in flight whatever the idle connections to other endpoints.
	requestsMin = 64
	// nodeIdleTimeout is the time after which a node closes an idle connection.
	nodeIdleTimeout = 2 * time.Minute
	// sweepInterval is how long a closed socket can still count.
	sweepInterval = 100 * time.Millisecond
)

// pool estimates the connections that a program's transport has to an endpoint.
type pool struct {
	inFlight, open int
	neededAt       time.Time // when at least half of the open ones were in use
	// sockets is nil if the transport does not show them.
	sockets map[*net.TCPConn]bool
	sweptAt time.Time
}

func (p *pool) add(conn net.Conn) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	socket, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	if p.sockets == nil {
		p.sockets = map[*net.TCPConn]bool{}
	}
	p.sockets[socket] = true
}

// sweep subtracts the sockets that the transport has closed, which no trace reports.
func (p *pool) sweep(now time.Time) {
	if p.sockets == nil || now.Sub(p.sweptAt) < sweepInterval {
		return
	}
	maps.DeleteFunc(p.sockets, func(socket *net.TCPConn, _ bool) bool {
		raw, err := socket.SyscallConn()
		return err != nil || raw.Control(func(uintptr) {}) != nil
	})
	p.open, p.sweptAt = min(p.open, max(len(p.sockets), p.inFlight)), now
}

func (p *pool) size(now time.Time) int {
	if now.Sub(p.neededAt) > nodeIdleTimeout {
		return p.inFlight
	}
	return p.open
}

// countDials returns a context whose dials and handshakes count, because they can outlast their request.
func (e *endpoints) countDials(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectStart:      func(_, _ string) { e.dials.Add(1) },
		ConnectDone:       func(_, _ string, _ error) { e.dials.Add(-1) },
		TLSHandshakeStart: func() { e.dials.Add(1) },
		TLSHandshakeDone:  func(tls.ConnectionState, error) { e.dials.Add(-1) },
	})
}

// occupy counts the connection of a request, which must use the returned context and then call release.
func (e *endpoints) occupy(ctx context.Context, to *endpoint) (_ context.Context, release func(*failure)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p, now := &to.pool, time.Now()
	p.sweep(now)
	p.inFlight++
	p.open = max(p.size(now), p.inFlight)
	if p.inFlight >= p.open/2 {
		p.neededAt = now
	}
	var discarded atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(got httptrace.GotConnInfo) {
			discarded.Store(true)
			e.mu.Lock()
			defer e.mu.Unlock()
			p.add(got.Conn)
		},
		PutIdleConn: func(err error) { discarded.Store(err != nil) },
	})
	return ctx, func(failed *failure) {
		e.mu.Lock()
		defer e.mu.Unlock()
		p.inFlight--
		switch {
		case failed != nil && failed.unsent: // it has found no idle connection
			p.open = p.inFlight
		case discarded.Load():
			p.open = max(p.open-1, p.inFlight)
		}
	}
}

// room returns how many requests may be in flight, beside the connections to other endpoints. An
// endpoint that may soon be left for the leader gets only half.
func (c *Client) room() int {
	e := c.endpoints
	e.mu.Lock()
	defer e.mu.Unlock()
	now, dials := time.Now(), int(e.dials.Load())
	room := connectionsMax - dials
	next := choose(e.view, now).call
	for _, one := range e.list {
		if one != next {
			one.pool.sweep(now)
			room -= one.pool.size(now)
		}
	}
	if dials > requestsMin && room < -requestsMin { // each request would leave another dial behind
		return 1
	}
	seeksLeader := c.config.discovery && e.leader == "" && !c.prober.refused.Load()
	if c.config.hasTransport() && seeksLeader && len(e.list) > 1 {
		room = min(room, flow.RequestsMax/2)
	}
	return max(room, requestsMin)
}
