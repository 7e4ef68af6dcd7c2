package serve

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// paceInterval is short, because the percentage for a small heap is far too high for a large one.
	paceInterval = 100 * time.Millisecond
	// extraGarbageBytes makes the collector run less often on small heaps.
	extraGarbageBytes = 48 << 20
	// heapBytesMin is the heap size that the runtime assumes for smaller heaps.
	heapBytesMin = 4 << 20
)

// pacer adjusts GOGC, so that a node with a large state takes at most twice the state and baseBytes.
// A soft memory limit could do that too, but the collector would run all the time whenever watchers
// or a snapshot need more.
type pacer struct {
	stateBytes atomic.Pointer[func() uint64] // nil until the node is ready
	stop       func()
}

// startPacer starts a pacer, which does nothing if the environment sets GOGC.
func startPacer() *pacer {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	p := &pacer{stop: func() { cancel(); running.Wait() }}
	if os.Getenv("GOGC") == "" {
		running.Go(func() { p.run(ctx) })
	}
	return p
}

// follow tells the pacer that the node has loaded its state, and how to get the size.
func (p *pacer) follow(stateBytes func() uint64) { p.stateBytes.Store(&stateBytes) }

func (p *pacer) run(ctx context.Context) {
	ticker := time.NewTicker(paceInterval)
	defer ticker.Stop()
	percent, other := 100, int64(0)
	defer debug.SetGCPercent(debug.SetGCPercent(percent))
	var early earlyCollector
	defer early.wait()
	for {
		live := max(liveBytes(), heapBytesMin)
		garbage := loadingGarbageBytes(live)
		if stateBytes := p.stateBytes.Load(); stateBytes != nil {
			state := int64((*stateBytes)())
			other = otherBytes(other, live, state)
			garbage = garbageBytes(live, state, other)
		}
		if runtime.NumGoroutine() > crowdGoroutines {
			early.startWithin(garbage)
			garbage *= earlyGoalFactor
		}
		// Each change stops all goroutines briefly, so small ones are skipped.
		if want := int(100 * garbage / live); max(want-percent, percent-want) > percent/20 {
			percent = want
			debug.SetGCPercent(percent)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// liveBytes returns the memory of which GOGC is a percentage: what the last collection found in use.
func liveBytes() (bytes int64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"}}
	metrics.Read(samples)
	for _, s := range samples {
		bytes += int64(s.Value.Uint64())
	}
	return bytes
}

// otherBytes estimates the part of live that is not state, such as watchers, from the previous
// estimate. state is the size that the state machine reports. That is an estimate, too, so the
// result can be negative.
//
// The estimate rises slowly as far as a snapshot could explain it: changes then copy parts of the
// state, and these copies are soon garbage.
func otherBytes(previous, live, state int64) int64 {
	const riseBytes = 1 << 20 // in each paceInterval
	other := live - state
	return min(other, max(previous+riseBytes, other-state))
}

// garbageBytes returns how much a node may allocate between two collections.
func garbageBytes(live, state, other int64) int64 {
	usual := live + extraGarbageBytes
	// The program's code and the runtime's tables are outside the heap.
	fitting := 2*state + baseBytes - (baseBytes/2 + state/8) - live
	// Only the state gets less room than usual. With a third of live, the collector does at most
	// three times its default work.
	least := max(other+extraGarbageBytes, live/3)
	return min(usual, max(fitting, least))
}

// loadingGarbageBytes is garbageBytes for a node that is not ready. Nearly all of its heap is state,
// which the state machine reports only after it has loaded all of it.
func loadingGarbageBytes(live int64) int64 { return (live + extraGarbageBytes) * 2 / 5 }
