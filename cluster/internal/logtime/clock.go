// Package logtime computes the time of commands. It is fed samples of clocks, and calls nobody.
package logtime

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
)

// clockSkewMax is how far this node's clock may be off before it logs a warning.
const clockSkewMax = 5 * time.Second

// Clock provides the agreed time, which is used to timestamp commands. The agreed time is the
// median of the voters' last reported wall clocks, advanced by this node's monotonic clock. With
// three or more voters, a single wrong clock has no effect, even on the leader.
//
// For each voter, Clock stores a distance: the voter's wall clock minus this node's monotonic time.
// The distance stays valid while the voter is unreachable.
type Clock struct {
	id      string // of this node
	logger  hclog.Logger
	wall    func() time.Time // this node's wall clock
	started time.Time        // origin of the monotonic time

	mu        sync.Mutex
	distances map[string]time.Duration // wall clock since 1970 minus monotonic time, by node ID

	median atomic.Int64 // the median distance, in nanoseconds
	skew   atomic.Int64 // this node's own distance minus the median distance, in nanoseconds

	slowMu sync.Mutex
	// aheadMs and since are the starting point of the half-speed clock in NowMs: a log time, and
	// Elapsed when that log time was seen. since uses monotonic time, because the agreed time
	// jumps when other nodes report their clocks.
	aheadMs int64
	since   time.Duration
}

func New(id string, wall func() time.Time, logger hclog.Logger) *Clock {
	c := &Clock{id: id, logger: logger, wall: wall, started: time.Now(), distances: map[string]time.Duration{}}
	c.setMedian([]string{id}, 0)
	return c
}

// Elapsed returns this node's monotonic time.
func (c *Clock) Elapsed() time.Duration { return time.Since(c.started) }

// AgreedMs returns the agreed time in Unix milliseconds.
func (c *Clock) AgreedMs() int64 {
	return (time.Duration(c.median.Load()) + c.Elapsed()).Milliseconds()
}

// NowMs returns the time used for mutations and expiry: the agreed time (see Clock) or log time,
// whichever is later.
//
// If most clocks were ahead and have been corrected, log time is ahead of the agreed time. Until
// the clocks catch up, NowMs runs at half speed. If it stood still, no call would leave the window
// meanwhile, and no counter would expire.
func (c *Clock) NowMs(logTime int64) int64 {
	elapsed := c.Elapsed()
	c.slowMu.Lock()
	defer c.slowMu.Unlock()
	slow := c.aheadMs + (elapsed-c.since).Milliseconds()/2
	if slow < logTime {
		c.aheadMs, c.since, slow = logTime, elapsed, logTime
	}
	return max(c.AgreedMs(), slow)
}

// Observe records the wall clock reported by another node. asked and answered are the local
// monotonic times of the request and the reply. The remote clock is assumed to have been read
// halfway between them.
func (c *Clock) Observe(id string, wallMs int64, asked, answered time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.distances[id] = time.Duration(wallMs)*time.Millisecond - (asked+answered)/2
}

// Known returns how many of the voters' clocks have been observed.
func (c *Clock) Known(voters []string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := 0
	for _, id := range voters {
		if _, ok := c.distances[id]; ok {
			known++
		}
	}
	return known
}

// Update recomputes the agreed time from the clocks observed so far. It logs a warning when this
// node's skew crosses clockSkewMax in either direction.
func (c *Clock) Update(voters []string, logTimeMs int64) {
	before := c.OwnSkew()
	c.setMedian(voters, logTimeMs)
	skew := c.OwnSkew()
	if isOff := skew.Abs() > clockSkewMax; isOff != (before.Abs() > clockSkewMax) {
		text := "this node's clock agrees with the voters' clocks again"
		if isOff {
			text = "this node's clock differs from the median of the voters' clocks; check the time synchronization (NTP)"
		}
		c.logger.Warn(text, "ahead_of_median", skew, "wrong", isOff)
	}
}

// setMedian reads this node's wall clock and recomputes the median of the voters' clocks.
//
// With an even number of clocks, it prefers the earlier of the middle two, because log time that is
// too late can never be corrected. If the earlier clock is far behind log time, it uses the later
// clock instead. Otherwise log time would stall, and new idempotency keys would appear to come from
// the future.
func (c *Clock) setMedian(voters []string, logTimeMs int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := time.Duration(c.wall().UnixNano()) - c.Elapsed()
	c.distances[c.id] = own
	var known []time.Duration
	for _, id := range voters {
		if distance, ok := c.distances[id]; ok {
			known = append(known, distance)
		}
	}
	median := own
	if len(known) > 0 {
		slices.Sort(known)
		median = known[(len(known)-1)/2]
		if behind := time.Duration(logTimeMs)*time.Millisecond - (median + c.Elapsed()); behind > clockSkewMax {
			median = known[len(known)/2]
		}
	}
	c.median.Store(int64(median))
	c.skew.Store(int64(own - median))
}

// OwnSkew returns how far this node's wall clock is ahead of the median.
func (c *Clock) OwnSkew() time.Duration { return time.Duration(c.skew.Load()) }

// Check returns the clock status for GET /readyz. A wrong clock does not make the node unready.
func (c *Clock) Check() counter.Check {
	skew := c.OwnSkew().Round(time.Millisecond)
	check := counter.Check{Name: "clock", OK: true, Detail: fmt.Sprintf("%v from the voters' median", skew)}
	if skew.Abs() > clockSkewMax {
		check.Detail += "; set it right"
	}
	return check
}
