package fsm_test

import (
	"slices"
	"testing"
	"time"

	"tally/fsm"
)

// BenchmarkIDsExpire reports the memory of millions of IDs, and how long their removal delays a change.
// A change waits for at most one expire command. Run it with -benchtime 1x.
func BenchmarkIDsExpire(b *testing.B) {
	b.Run("together", func(b *testing.B) { expireIDs(b, 10_000_000, 1) })
	// Each command then removes IDs from a thousand different pages, which is the most work.
	b.Run("scattered", func(b *testing.B) { expireIDs(b, 2_000_000, 2000) })
}

// expireIDs lets the IDs expire within spreadMs.
func expireIDs(b *testing.B, count int, spreadMs int64) {
	for b.Loop() {
		n := newNodeWithIDs(b, fsm.Config{})
		before := heapBytes()
		recordIDs(n, 0, count, func(i int) int64 { return hour + int64(i)%spreadMs })
		b.ReportMetric(float64(heapBytes()-before)/float64(count), "bytes/ID")
		b.ReportMetric(float64(n.Bytes())/float64(count), "counted-bytes/ID")

		var delays []time.Duration
		for n.time += hour; n.NextDeadline() <= n.time+1; {
			start := time.Now()
			n.apply(at(n.time, expireUpTo(1)))
			n.mutate(once("g", "new", hour), increase("g", by("a", 1))) // a millisecond passes
			delays = append(delays, time.Since(start))
		}
		if left := n.Contents().IDs; left != 1 {
			b.Fatalf("%d IDs are left", left)
		}
		slices.Sort(delays)
		b.ReportMetric(delays[len(delays)/2].Seconds()*1000, "median-delay-ms")
		b.ReportMetric(delays[len(delays)-1].Seconds()*1000, "longest-delay-ms")
	}
}
