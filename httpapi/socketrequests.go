package httpapi

import (
	"context"
	"sync"

	"tally/counter"
	"tally/internal/access/identity"
)

// A request on a socket takes the same route as over HTTP. Package watching has its messages.

// fitsSocket reports whether the route reads or changes counters.
func (rt *route) fitsSocket() bool {
	return rt.action == identity.ReadCounters || rt.action == identity.WriteCounters || rt.action == identity.UseIDs || rt.action == identity.ListGroups
}

// admitTransport refuses a request that its socket cannot carry.
func (c *call) admitTransport() *counter.Error {
	switch {
	case c.exchange == nil:
		return nil
	case c.exchange.Refusal != nil:
		return c.exchange.Refusal
	case c.route.method == "" || c.route.fitsSocket(): // an unknown route has its own error
		return nil
	}
	return counter.Errorf(counter.InvalidRequest, "a socket carries only requests that read or change counters; use HTTP for this one").WithParam("path")
}

// setBusy says whether the request protects its connection from eviction.
func (c *call) setBusy(busy bool) {
	if c.exchange != nil {
		c.exchange.SetBusy(busy)
	} else {
		c.conn.setBusy(busy)
	}
}

// A gate counts the requests on a server's sockets, which net/http does not know.
type gate struct {
	mu      sync.Mutex
	running int
	empty   chan struct{} // nil while the gate is open; closed when the last request has left
}

// Enter implements watching.Gate.
func (g *gate) Enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.empty != nil {
		return false
	}
	g.running++
	return true
}

// Leave implements watching.Gate.
func (g *gate) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running--
	if g.empty != nil && g.running == 0 {
		close(g.empty)
	}
}

// shut refuses further requests, and waits until the others are answered, or until ctx ends.
func (g *gate) shut(ctx context.Context) error {
	g.mu.Lock()
	if g.empty == nil {
		g.empty = make(chan struct{})
	}
	running := g.running
	g.mu.Unlock()
	if running == 0 {
		return nil
	}
	select {
	case <-g.empty:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
