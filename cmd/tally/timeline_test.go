package main

import (
	"math/big"
	"testing"
	"time"

	"tally/counter"
)

// Only the events from below cluster level 10 leave a start unknown.
func TestTimelineDoesNotPrintAnUnknownPeakAsANumber(t *testing.T) {
	point := func(high int64) []counter.Point {
		return []counter.Point{{High: high, Added: new(big.Int), Removed: new(big.Int)}}
	}
	for want, c := range map[string]counter.CounterTimeline{
		"?":   {Points: point(0)},
		">=3": {Peak: 3, Points: point(3)},
		"0":   {Start: new(int64(0)), Points: point(0)},
	} {
		timeline := counter.Timeline{Step: time.Minute, Counters: map[string]counter.CounterTimeline{"n": c}}
		if got := timelineRow(&timeline, "n")[2]; got != want {
			t.Errorf("the peak of %+v is printed as %s, want %s", c, got, want)
		}
	}
}
