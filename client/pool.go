package client

import (
	"context"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

const (
	// connectionsMax limits the connections to all endpoints. It is well below 1,024 open files, because
	// net/http also finishes the dials of requests that have found another connection.
	connectionsMax = 768
	// requestsMin can be in flight whatever the connections to other endpoints.
	requestsMin = 64
	// nodeIdleTimeout is the time after which a node closes an idle connection.
	nodeIdleTimeout = 2 * time.Minute
)

// pool estimates the connections that a program's transport has to an endpoint.
type pool struct {
	inFlight, open int
	neededAt       time.Time // when at least half of the open ones were in use
}

func (p *pool) size(now time.Time) int {
	if now.Sub(p.neededAt) > nodeIdleTimeout {
		return p.inFlight
	}
	return p.open
}

// occupy counts the connection of a request, which must use the returned context and then call release.
func (e *endpoints) occupy(ctx context.Context, to *endpoint) (_ context.Context, release func(*failure)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p, now := &to.pool, time.Now()
	p.inFlight++
	p.open = max(p.size(now), p.inFlight)
	if p.inFlight >= p.open/2 {
		p.neededAt = now
	}
	var discarded atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		ConnectStart: func(_, _ string) { e.dials.Add(1) },
		ConnectDone:  func(_, _ string, _ error) { e.dials.Add(-1) },
		GotConn:      func(httptrace.GotConnInfo) { discarded.Store(true) },
		PutIdleConn:  func(err error) { discarded.Store(err != nil) },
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
	now, room := time.Now(), connectionsMax-int(e.dials.Load())
	next := choose(e.view, now).call
	for _, one := range e.list {
		if one != next {
			room -= one.pool.size(now)
		}
	}
	if c.config.hasTransport() && c.config.discovery && e.leader == "" && len(e.list) > 1 {
		return min(room, requestsMax/2)
	}
	return room
}
