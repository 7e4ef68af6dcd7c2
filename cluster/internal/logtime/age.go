package logtime

import (
	"sync"
	"time"
)

// An AgeClock gives the time by which a node decides that data is old enough to delete.
//
// Only time in which the cluster serves should count as age. The cluster's time also advances while
// the power is off or the quorum is lost, and it jumps if the clocks are wrong. An AgeClock follows such
// a step only after the node has served for at least Delay, and at most twice as long. Until then,
// consumers can catch up, and a clock can be corrected. After a start, the clock stands at Start for
// the first Delay.
//
// Its methods are safe for concurrent use.
type AgeClock struct {
	Delay     time.Duration
	Monotonic func() time.Duration
	Time      func() time.Time // of the cluster
	Serves    func() bool
	Start     time.Time // a result of Now from before the start, or the beginning of 1970

	mu     sync.Mutex
	read   time.Duration // Monotonic at the last call
	served time.Duration // in total
	// An origin is the cluster's time minus served, so a step makes it later. trusted is the earliest
	// origin of the last period of Delay, and earliest is that of the current period. Both are zero at first.
	trusted, earliest time.Time
	periodEnd         time.Duration // in served time
}

// Now returns the time by which data ages. It must be called every few seconds, because it samples Serves.
func (c *AgeClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, monotonic := c.Time(), c.Monotonic()
	if c.Serves() {
		c.served += monotonic - c.read
		c.observe(now.Add(-c.served))
	}
	c.read = monotonic
	aged := c.Start
	if !c.trusted.IsZero() {
		aged = c.trusted.Add(c.served)
	}
	if aged.Before(now) {
		return aged
	}
	return now
}

func (c *AgeClock) observe(origin time.Time) {
	switch {
	case c.earliest.IsZero() || c.served >= c.periodEnd:
		c.trusted, c.earliest, c.periodEnd = c.earliest, origin, c.served+c.Delay
	case origin.Before(c.earliest):
		c.earliest = origin
	}
}

// CatchUp makes the clock follow the cluster's time at once.
func (c *AgeClock) CatchUp() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read = c.Monotonic()
	c.trusted = c.Time().Add(-c.served)
	c.earliest = c.trusted
}
