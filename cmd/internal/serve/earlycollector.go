package serve

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
)

const (
	// crowdGoroutines is the number of goroutines from which collections are started early.
	crowdGoroutines = 1500
	// earlyGoalFactor moves the heap's goal away meanwhile. The heap does not grow by it, because each
	// collection starts before the place where the goal was.
	earlyGoalFactor = 4
)

// An earlyCollector starts garbage collections well before the heap reaches its goal.
//
// The runtime starts one as late as it can, and then makes each goroutine that allocates help. With
// the stacks and requests of a crowd to scan, that stops Raft's goroutines for longer than a lease.
// After an early start, the collector's own workers are fast enough.
type earlyCollector struct {
	collecting atomic.Bool
	running    sync.WaitGroup
}

// startWithin starts a collection if two thirds of garbageBytes were allocated since the last one. The
// rest is for the allocations during the collection.
func (c *earlyCollector) startWithin(garbageBytes int64) {
	allocated, allowed := sinceCollection()
	room := min(garbageBytes, allowed) // a memory limit can keep the goal close
	if c.collecting.Load() || allocated < max(heapBytesMin, room*2/3) {
		return
	}
	c.collecting.Store(true)
	c.running.Go(func() {
		defer c.collecting.Store(false)
		runtime.GC()
	})
}

func (c *earlyCollector) wait() { c.running.Wait() }

// sinceCollection returns the bytes that the heap has, and may have, beyond those that the last
// collection found in use.
func sinceCollection() (allocated, allowed int64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/goal:bytes"}}
	metrics.Read(samples)
	live := int64(samples[0].Value.Uint64())
	return int64(samples[1].Value.Uint64()) - live, int64(samples[2].Value.Uint64()) - live
}
