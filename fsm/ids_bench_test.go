package fsm_test

import (
	"runtime"
	"slices"
	"testing"
	"time"

	"tally/fsm"
)

// BenchmarkIDsExpireTogether lets ten million IDs expire in the same millisecond. A change waits for at
// most one expire command, so the longest of those is its delay. Run it with -benchtime 1x.
func BenchmarkIDsExpireTogether(b *testing.B) {
	const (
		count     = 10_000_000
		expireMax = 1024 // the most that a leader asks for
	)
	for b.Loop() {
		n := newNodeWithIDs(b, fsm.Config{})
		before := heapBytes()
		recordIDs(n, 0, count, func(int) int64 { return hour })
		b.ReportMetric(float64(heapBytes()-before)/count, "bytes/ID")
		b.ReportMetric(float64(n.Bytes())/count, "counted-bytes/ID")

		n.time += hour
		var steps []time.Duration
		for n.NextDeadline() <= n.time {
			start := time.Now()
			n.apply(expireUpTo(expireMax))
			n.mutate(once("g", "new", hour), increase("g", by("a", 1)))
			steps = append(steps, time.Since(start))
		}
		slices.Sort(steps)
		b.ReportMetric(steps[len(steps)/2].Seconds()*1000, "median-delay-ms")
		b.ReportMetric(steps[len(steps)-1].Seconds()*1000, "longest-delay-ms")
		runtime.KeepAlive(n)
	}
}
