package serve

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
)

// crowdGoroutines is the number of goroutines from which collections are started early.
const crowdGoroutines = 1500

// An earlyCollector starts garbage collections well before the heap reaches its goal.
//
// The runtime starts one as late as it can, and then makes each goroutine that allocates help. With
// the stacks and requests of a crowd to scan, that stops Raft's goroutines for longer than a lease.
// After an early start, the collector's own workers are fast enough.
type earlyCollector struct {
	collecting atomic.Bool
	running    sync.WaitGroup
}

// startAfter starts a collection if so many bytes were allocated since the last one.
func (c *earlyCollector) startAfter(garbageBytes int64) {
	if c.collecting.Load() || unmarkedBytes() < garbageBytes {
		return
	}
	c.collecting.Store(true)
	c.running.Go(func() {
		defer c.collecting.Store(false)
		runtime.GC()
	})
}

func (c *earlyCollector) wait() { c.running.Wait() }

// unmarkedBytes returns the size of the objects that the last collection did not find in use.
func unmarkedBytes() int64 {
	samples := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64()) - int64(samples[1].Value.Uint64())
}
