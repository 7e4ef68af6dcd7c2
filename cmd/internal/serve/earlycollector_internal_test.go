package serve

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
)

func forcedCollections() uint32 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.NumForcedGC
}

func TestEarlyCollectorWaitsForGarbage(t *testing.T) {
	const garbageBytes = 16 << 20
	defer debug.SetGCPercent(debug.SetGCPercent(10_000)) // so that the goal is far away
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	var early earlyCollector
	collects := func() bool {
		before := forcedCollections()
		early.startWithin(garbageBytes)
		early.wait()
		return forcedCollections() > before
	}
	runtime.GC()
	for range 2 {
		allocated := make([]byte, garbageBytes*7/8) // a collection must begin before the room is used up
		if !collects() {
			t.Error("no collection followed a large allocation")
		}
		if collects() {
			t.Error("memory in use was counted as garbage")
		}
		runtime.KeepAlive(allocated)
	}
}
