package workload

import (
	"context"
	"sync"
	"time"
)

// pace spreads the requests of all clients evenly over time. If clients send fewer requests during
// a fault, they do not catch up later.
type pace struct {
	mu       sync.Mutex
	interval time.Duration // 0 means no limit
	next     time.Time
}

func newPace(rate float64) *pace {
	p := &pace{}
	p.set(rate)
	return p
}

// set changes the rate from the next request on.
func (p *pace) set(rate float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.interval = 0
	if rate > 0 {
		p.interval = time.Duration(float64(time.Second) / rate)
	}
}

// wait returns when the caller may send the next request, or with the error of ctx.
func (p *pace) wait(ctx context.Context) error {
	p.mu.Lock()
	if p.interval == 0 {
		p.mu.Unlock()
		return ctx.Err()
	}
	now := time.Now()
	if p.next.Before(now) {
		p.next = now
	}
	turn := p.next.Sub(now)
	p.next = p.next.Add(p.interval)
	p.mu.Unlock()
	if turn > 0 {
		sleep(ctx, turn)
	}
	return ctx.Err()
}
