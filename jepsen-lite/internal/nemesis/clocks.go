//go:build linux

package nemesis

import (
	"errors"
	"fmt"
	"math"
	"time"

	"tally/jepsen-lite/internal/proc"
)

// clockKinds returns faults of one node's wall clock.
func clockKinds() []Kind {
	kinds := []Kind{
		{Name: "clock-forward", Does: "one node's wall clock is 10 s to 6 h ahead", Inject: func(i *Injection) error {
			return skew(i, randomSkew(i))
		}},
		{Name: "clock-back", Does: "one node's wall clock is 10 s to 6 h behind", Inject: func(i *Injection) error {
			return skew(i, -randomSkew(i))
		}},
		{Name: "clock-strobe", Does: "one node's wall clock jumps back and forth", Inject: strobe},
	}
	for k := range kinds {
		kinds[k].Affects = Clocks
		kinds[k].MachinesMin = 3 // with fewer clocks, the nodes cannot tell which is wrong
	}
	return kinds
}

// skewSlack is how far a node's reported skew may be from the true one. It is less than any
// injected skew, so neither a correct clock nor an earlier report counts as proof.
const skewSlack = 5 * time.Second

// showsSkew reports whether the skew that a node reports, in seconds, matches the injected offset.
func showsSkew(seconds float64, offset time.Duration) bool {
	return math.Abs(seconds-offset.Seconds()) < skewSlack.Seconds()
}

// randomSkew returns 10 s to 6 h, evenly distributed on a logarithmic scale.
func randomSkew(i *Injection) time.Duration {
	const least, most = 10, 6 * 3600
	seconds := least * math.Pow(most/least, i.Rand.Float64())
	return time.Duration(seconds) * time.Second
}

func skew(i *Injection, offset time.Duration) error {
	m := i.Some(1)[0]
	i.Begin([]*proc.Machine{m}, "its wall clock is wrong by %v", offset)
	i.Heal(func() error { return m.SetClock(0) })
	if err := m.SetClock(offset); err != nil {
		return err
	}
	if err := proveSkew(i, m, offset); err != nil {
		return err
	}
	return i.Hold()
}

// proveSkew waits until the node reports the wrong clock.
func proveSkew(i *Injection, m *proc.Machine, offset time.Duration) error {
	return i.Await("a node that reports a wrong clock", func() (bool, error) {
		metrics, err := m.Metrics(i.Context)
		seen := metrics["tally_cluster_clock_skew_seconds"]
		if !showsSkew(seen, offset) {
			return false, errors.Join(fmt.Errorf("it reports a skew of %v s, not of %v", seen, offset), err)
		}
		i.Prove("%s reports that its clock is wrong by %.1f s", m.Node(), seen)
		return true, nil
	})
}

func strobe(i *Injection) error {
	const jumps = 20
	m := i.Some(1)[0]
	offset := randomSkew(i)
	i.Begin([]*proc.Machine{m}, "its wall clock jumps %d times between %v ahead and as much behind", jumps, offset)
	i.Heal(func() error { return m.SetClock(0) })
	for range jumps {
		if err := errors.Join(m.SetClock(offset), i.Sleep(100*time.Millisecond)); err != nil {
			return err
		}
		offset = -offset
	}
	return proveSkew(i, m, -offset)
}
