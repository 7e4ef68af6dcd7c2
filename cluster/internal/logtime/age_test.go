package logtime

import (
	"testing"
	"time"
)

// An ageWorld is an AgeClock with the clocks that it reads.
type ageWorld struct {
	AgeClock
	wall      time.Time
	monotonic time.Duration
	serves    bool
}

func newAgeWorld() *ageWorld {
	w := &ageWorld{wall: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)}
	w.Start, w.Delay, w.Serves = time.UnixMilli(0), time.Hour, func() bool { return w.serves }
	w.Monotonic, w.Time = func() time.Duration { return w.monotonic }, func() time.Time { return w.wall }
	return w
}

func (w *ageWorld) pass(d time.Duration) time.Time {
	w.wall, w.monotonic = w.wall.Add(d), w.monotonic+d
	return w.Now()
}

// The test tries every short sequence of serving, outages and steps of the clocks.
func TestDataAgesOnlyAfterAnHourOfService(t *testing.T) {
	const tick, length = 20 * time.Minute, 8
	const hour = int(time.Hour / tick)
	for sequence := range 1 << (2 * length) {
		w := newAgeWorld()
		var seen []time.Time // the cluster's time at each tick of service
		serve := func() time.Time {
			w.serves = true
			aged := w.pass(tick)
			seen = append(seen, w.wall)
			limit := w.Start
			if len(seen) > hour {
				limit = seen[len(seen)-1-hour].Add(time.Hour)
			}
			if aged.After(limit) || aged.After(w.wall) {
				t.Fatalf("sequence %#x: data has aged until %v at %v; the limit is %v", sequence, aged, w.wall, limit)
			}
			return aged
		}
		for i := range length {
			switch sequence >> (2 * i) & 3 {
			case 0:
				serve()
			case 1:
				w.serves = false
				w.pass(60 * time.Hour)
			case 2:
				w.wall = w.wall.Add(30 * time.Hour)
			case 3:
				w.wall = w.wall.Add(-30 * time.Hour)
			}
		}
		for range 2 * hour {
			serve()
		}
		if aged := serve(); !aged.Equal(w.wall) {
			t.Fatalf("sequence %#x: after two hours of service, data has aged until %v, want %v", sequence, aged, w.wall)
		}
	}
}

func TestAgeClockCatchesUp(t *testing.T) {
	w := newAgeWorld()
	w.wall = w.wall.Add(30 * time.Hour)
	w.CatchUp()
	w.serves = true
	if aged := w.pass(time.Second); !aged.Equal(w.wall) {
		t.Errorf("got %v, want %v", aged, w.wall)
	}
}
