package client

import "time"

const (
	// connectionsMax limits the connections to all endpoints, so that a client stays below 1,024 open files.
	connectionsMax = 960
	// connectionsReserved are kept free for each endpoint, because any of them can become the leader.
	connectionsReserved = 64
	// nodeIdleTimeout is the time after which a node closes an idle connection.
	nodeIdleTimeout = 2 * time.Minute
)

// pool estimates the connections to an endpoint. A program's transport can keep one for each request
// that was in flight at the same time.
type pool struct {
	inFlight, peak int
	usedAt         time.Time
}

func (p *pool) size(now time.Time) int {
	if now.Sub(p.usedAt) > nodeIdleTimeout {
		return p.inFlight
	}
	return p.peak
}

// occupy counts a request, until release.
func (e *endpoints) occupy(to *endpoint, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := &to.pool
	p.inFlight++
	p.peak, p.usedAt = max(p.size(now), p.inFlight), now
}

// release ends a request. If it found no connection, none is idle.
func (e *endpoints) release(to *endpoint, failed *failure) {
	e.mu.Lock()
	defer e.mu.Unlock()
	to.pool.inFlight--
	if failed != nil && failed.unsent {
		to.pool.peak = to.pool.inFlight
	}
}

// room returns how many requests may be in flight, beside the connections to other endpoints.
func (e *endpoints) room() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	now, room := time.Now(), connectionsMax
	next := choose(e.view, now).call
	for _, one := range e.list {
		if one != next {
			room -= max(one.pool.size(now), connectionsReserved)
		}
	}
	return room
}
