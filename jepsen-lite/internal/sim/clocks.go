package sim

import (
	"math"
	"sync"
	"time"

	"tally/internal/testkit/clustertest"
)

// clock is the wall clock of one machine, which can be wrong.
type clock struct {
	mu     sync.Mutex
	offset time.Duration
	drift  float64   // seconds that it gains per second
	since  time.Time // virtual time
}

// now returns the time without a monotonic reading, because only the wall clock is wrong.
func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	gained := time.Duration(c.drift * float64(now.Sub(c.since)))
	return now.Round(0).Add(c.offset + gained)
}

// set changes the clock by an offset. With a drift, the error grows from now on.
func (c *clock) set(offset time.Duration, drift float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset, c.drift, c.since = offset, drift, time.Now()
}

func clockKinds() []kind {
	kinds := []kind{
		{name: "clock-forward", inject: func(f *fault) error { return skew(f, randomSkew(f), 0) }},
		{name: "clock-back", inject: func(f *fault) error { return skew(f, -randomSkew(f), 0) }},
		{name: "clock-drift", inject: func(f *fault) error {
			return skew(f, 0, (1+4*f.random.Float64())*float64(1-2*f.random.IntN(2)))
		}},
		{name: "clock-strobe", inject: strobe},
	}
	for i := range kinds {
		kinds[i].affects, kinds[i].membersMin = clocks, 3
	}
	return kinds
}

// randomSkew returns 10 s to 6 h, evenly distributed on a logarithmic scale.
func randomSkew(f *fault) time.Duration {
	const least, most = 10, 6 * 3600
	return time.Duration(least*math.Pow(most/least, f.random.Float64())) * time.Second
}

// skewSeen is the smallest reported skew that proves a clock fault had an effect.
const skewSeen = 5 * time.Second

// skew changes a clock, or makes it drift, until its node reports the skew.
func skew(f *fault, offset time.Duration, drift float64) error {
	n := f.pickUnaffected(1)[0]
	f.begin(nodes{n}, "its clock is wrong by %v and gains %.1f s per second", offset, drift)
	c := f.world.clock(n.ID)
	f.heal(func() { c.set(0, 0) })
	c.set(offset, drift)
	if err := proveSkew(f, n); err != nil {
		return err
	}
	f.hold()
	return nil
}

func proveSkew(f *fault, n *clustertest.Node) error {
	return f.await("it reports a wrong clock", func() bool {
		process := n.Process()
		if process == nil || process.Cluster().ClockSkew().Abs() < skewSeen {
			return false
		}
		f.prove("it reports that it is %v ahead of the others", process.Cluster().ClockSkew())
		return true
	})
}

func strobe(f *fault) error {
	n := f.pickUnaffected(1)[0]
	offset := randomSkew(f)
	f.begin(nodes{n}, "its clock jumps between right and wrong by %v", offset)
	c := f.world.clock(n.ID)
	f.heal(func() { c.set(0, 0) })
	for i := range 10 {
		c.set(offset*time.Duration(1-2*(i%2)), 0)
		time.Sleep(100 * time.Millisecond)
	}
	return proveSkew(f, n)
}
