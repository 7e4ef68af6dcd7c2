package offer

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func taking(latency time.Duration) Call {
	return func(int) (Outcome, error) {
		time.Sleep(latency)
		return Done, nil
	}
}

func TestRun(t *testing.T) {
	open := Plan{Due: slices.Repeat([]int{10}, 20)}
	for name, c := range map[string]struct {
		plan Plan
		call Call
		want Slot
	}{
		"slow calls do not slow the load": {open, taking(1500 * time.Millisecond), Slot{Offered: 200, Done: 200, Prompt: 200, Answered: 50}},
		"late calls are not prompt":       {open, taking(Timeout + SlotTime), Slot{Offered: 200, Done: 200}},
		"calls that hang are unknown":     {open, taking(time.Minute), Slot{Offered: 200}},
		"each outcome": {
			open, func(number int) (Outcome, error) { return Outcome(number % 4), nil },
			Slot{Offered: 150, Done: 50, Refused: 50, Prompt: 50, Answered: 50},
		},
		"closed loop": {
			Plan{Due: make([]int, 10), Callers: 3}, taking(300 * time.Millisecond),
			Slot{Offered: 12, Done: 12, Prompt: 12, Answered: 9},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := Sum(Run(t.Context(), c.plan, c.call).Slots); got != c.want {
				t.Errorf("%s: %+v, want %+v", name, got, c.want)
			}
			time.Sleep(time.Hour) // until all calls have ended
		})
	}
}

func TestSlowDriverDoesNotProlongTheSurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		pace(t.Context(), start, slices.Repeat([]int{100}, 10), func(time.Time) { time.Sleep(10 * time.Millisecond) })
		if took := time.Since(start); took != time.Second+lateMax {
			t.Errorf("a plan of 1s took %v", took)
		}
	})
}
