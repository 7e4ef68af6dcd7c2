//go:build unix

package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
)

// cpuTimeOf returns the CPU time that the process uses during f. It includes the garbage collector,
// and depends little on other processes.
func cpuTimeOf(b *testing.B, f func()) time.Duration {
	used := func() time.Duration {
		var usage syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
			b.Fatal(err)
		}
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	before := used()
	f()
	return used() - before
}

// BenchmarkLastingLoad measures the work of a follower whose idempotency table is full. Run it with
// -benchtime 1x.
func BenchmarkLastingLoad(b *testing.B) {
	for _, groups := range []int{200, 1_000_000} {
		b.Run(fmt.Sprint("groups=", groups), func(b *testing.B) {
			const changes = 1 << 19
			n := newNode(b, fsm.Config{Publisher: nobody{}})
			for first := 0; first < groups; first += 100 {
				var operations []counter.Operation
				for i := range 100 {
					operations = append(operations, set(benchGroup(first+i), by("likes", 1), by("views", 1)))
				}
				n.mutate(operations...)
			}
			applyLoad(b, n, groups, fsm.IdempotencyEntriesMax)
			for b.Loop() {
				cpu, allocations := applyLoad(b, n, groups, changes)
				b.ReportMetric(float64(cpu)/changes, "cpu-ns/change")
				b.ReportMetric(float64(allocations)/changes, "allocs/change")
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(heapBytes())/(1<<20), "heap-MiB")
			report := func(unit string, f func()) { b.ReportMetric(cpuTimeOf(b, f).Seconds()*1000, unit) }
			report("cpu-ms/collection", runtime.GC)
			report("cpu-ms/snapshot", func() { discard(b, n.Machine) })
			data := persist(b, n.Machine)
			report("cpu-ms/restore", func() {
				if err := restore(n.Machine, data); err != nil {
					b.Fatal(err)
				}
			})
		})
	}
}

// applyLoad increases random groups, 32 in each millisecond of log time. The idempotency keys are
// up to 4 ms old.
func applyLoad(b *testing.B, n *node, groups, changes int) (cpu time.Duration, allocations uint64) {
	batch := make([]*raft.Log, 1024)
	for range changes / len(batch) {
		start := n.time
		for i := range batch {
			n.time = start + int64(i/32)
			key := uuidv7(n.time-rand.Int64N(4), rand.Uint32())
			batch[i] = n.entry(under(key, mutation(increase(benchGroup(rand.IntN(groups)), by("likes", 1)))))
		}
		allocations += allocationsOf(func() {
			cpu += cpuTimeOf(b, func() { n.ApplyBatch(batch) })
		})
	}
	return cpu, allocations
}
