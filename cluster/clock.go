package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
)

const (
	// clockSkewMax is how far this node's clock may be off before it logs a warning.
	clockSkewMax = 5 * time.Second
	// clockWait is how long a new leader waits for the remaining voters to report their time after
	// a majority has done so.
	clockWait = 5 * time.Millisecond
)

// clock provides the agreed time, which is used to timestamp commands. The agreed time is the
// median of the voters' last reported wall clocks, advanced by this node's monotonic clock. With
// three or more voters, a single wrong clock has no effect, even on the leader.
//
// For each voter, clock stores a distance: the voter's wall clock minus this node's monotonic time.
// The distance stays valid while the voter is unreachable.
type clock struct {
	raft    *raftNode
	logger  hclog.Logger
	wall    func() time.Time // this node's wall clock
	started time.Time        // origin of the monotonic time

	mu        sync.Mutex
	distances map[string]time.Duration // wall clock since 1970 minus monotonic time, by node ID

	median atomic.Int64 // the median distance, in nanoseconds
	skew   atomic.Int64 // this node's own distance minus the median distance, in nanoseconds
}

func newClock(raft *raftNode, wall func() time.Time, logger hclog.Logger) *clock {
	c := &clock{raft: raft, logger: logger, wall: wall, started: time.Now(), distances: map[string]time.Duration{}}
	c.setMedian([]string{raft.id}, 0)
	return c
}

// elapsed returns this node's monotonic time.
func (c *clock) elapsed() time.Duration { return time.Since(c.started) }

// nowMs returns the agreed time in Unix milliseconds.
func (c *clock) nowMs() int64 {
	return (time.Duration(c.median.Load()) + c.elapsed()).Milliseconds()
}

// observe records the wall clock reported by another node. asked and answered are the local
// monotonic times of the request and the reply. The remote clock is assumed to have been read
// halfway between them.
func (c *clock) observe(id string, wallMs int64, asked, answered time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.distances[id] = time.Duration(wallMs)*time.Millisecond - (asked+answered)/2
}

// known returns how many of the voters' clocks have been observed.
func (c *clock) known(voters []string) int {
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

// update recomputes the agreed time from the clocks observed so far. It logs a warning when this
// node's skew crosses clockSkewMax in either direction.
func (c *clock) update() {
	before := c.ownSkew()
	c.setMedian(c.raft.voters(), c.raft.machine.TimeMs())
	skew := c.ownSkew()
	if isOff := skew.Abs() > clockSkewMax; isOff != (before.Abs() > clockSkewMax) {
		c.logger.Warn("this node's clock", "ahead_of_median", skew, "wrong", isOff)
	}
}

// setMedian reads this node's wall clock and recomputes the median of the voters' clocks.
//
// With an even number of clocks, it prefers the earlier of the middle two, because log time that is
// too late can never be corrected. If the earlier clock is far behind log time, it uses the later
// clock instead. Otherwise log time would stall, and new idempotency keys would appear to come from
// the future.
func (c *clock) setMedian(voters []string, logTimeMs int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := time.Duration(c.wall().UnixNano()) - c.elapsed()
	c.distances[c.raft.id] = own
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
		if behind := time.Duration(logTimeMs)*time.Millisecond - (median + c.elapsed()); behind > clockSkewMax {
			median = known[len(known)/2]
		}
	}
	c.median.Store(int64(median))
	c.skew.Store(int64(own - median))
}

// agree makes sure that a new leader knows the clocks of a majority of the voters, or
// returns an error. The leader's own clock alone could put a time far in the future into
// the log. Log time never goes back, so all new idempotency keys would be too old until
// that time.
func (c *clock) agree(ctx context.Context, exchange *exchange) error {
	voters := c.raft.voters()
	if c.known(voters) < len(voters) {
		c.askVoters(ctx, exchange, voters)
	}
	known := c.known(voters) // count first, so that the median includes every counted clock
	c.update()
	if known < len(voters)/2+1 {
		return fmt.Errorf("%d of %d voters have reported their time", known, len(voters))
	}
	return nil
}

// askVoters asks the voters for their clocks and waits until a majority has answered. It
// waits for the others no longer than clockWait, because the cluster accepts no changes
// meanwhile.
func (c *clock) askVoters(ctx context.Context, exchange *exchange, voters []string) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	answers := exchange.ask(ctx, voters)
	for c.known(voters) <= len(voters)/2 {
		if _, more := <-answers; !more {
			return
		}
	}
	defer time.AfterFunc(clockWait, cancel).Stop()
	for range answers { // until all have answered or ctx has ended
	}
}

// ownSkew returns how far this node's wall clock is ahead of the median.
func (c *clock) ownSkew() time.Duration { return time.Duration(c.skew.Load()) }

// check returns the clock status for GET /readyz. A wrong clock does not make the node unready.
func (c *clock) check() counter.Check {
	skew := c.ownSkew().Round(time.Millisecond)
	check := counter.Check{Name: "clock", OK: true, Detail: fmt.Sprintf("%v from the voters' median", skew)}
	if skew.Abs() > clockSkewMax {
		check.Detail += "; set it right"
	}
	return check
}
