package report

import (
	"time"

	"tally/internal/launch/load"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
)

// series has the data of each interval of a run.
type series struct {
	step  time.Duration
	slots []slot
}

// slot is one interval. Operations belong to the interval in which they were sent.
type slot struct {
	ok, fail, info int
	latency        load.Latency // of served operations
}

// slotsMax is the maximum number of intervals in a picture.
const slotsMax = 240

func newSeries(h *history.History) series {
	s := series{step: stepFor(h.Duration, slotsMax)}
	s.slots = make([]slot, int(h.Duration/s.step)+1)
	latencies := make([][]time.Duration, len(s.slots))
	for i := range h.Operations {
		o := &h.Operations[i]
		at := int(o.Invoked / s.step)
		switch {
		case checker.WasServed(o):
			s.slots[at].ok++
			latencies[at] = append(latencies[at], o.Returned-o.Invoked)
		case o.Unknown():
			s.slots[at].info++
		default:
			s.slots[at].fail++
		}
	}
	for i := range s.slots {
		s.slots[i].latency = summary(latencies[i])
	}
	return s
}

// stepFor returns a round duration that divides d into at most `most` steps.
func stepFor(d time.Duration, most time.Duration) time.Duration {
	for _, step := range []time.Duration{
		100 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond,
		time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second,
		time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute, 30 * time.Minute, time.Hour,
	} {
		if d/step < most {
			return step
		}
	}
	return d/most + 1
}

// perSecond converts a count in one interval into a rate.
func (s *series) perSecond(n int) float64 { return float64(n) / s.step.Seconds() }
