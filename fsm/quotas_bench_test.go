package fsm_test

import (
	"fmt"
	"runtime"
	"testing"

	"tally/counter"
	"tally/fsm"
	"tally/internal/state/quota"
)

// BenchmarkQuotaMemory reports the heap memory that quotas add to a million groups, for
// docs/operating/sizing.md.
func BenchmarkQuotaMemory(b *testing.B) {
	for name, write := range map[string]func(i int) counter.Operation{
		"prefixes":     func(i int) counter.Operation { return set(fmt.Sprintf("user:%d:posts", i), by("count", 1)) },
		"sets of keys": func(i int) counter.Operation { return set(fmt.Sprint("user:ann:", i), by(fmt.Sprint("key", i), 1)) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				n := newestNode(b, fsm.Config{})
				for i := range 1_000_000 {
					n.mutate(write(i))
				}
				before := heapBytes()
				n.SetQuotas(quota.NewRules(map[string]uint64{"user:*:": 1 << 30}))
				b.ReportMetric(float64(heapBytes()-before)/(1<<20), "MiB")
				runtime.KeepAlive(n)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}
