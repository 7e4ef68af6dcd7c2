package await

import (
	"runtime"
	"runtime/debug"
	"sync/atomic"
)

// Rounds calls work(0) to work(n-1) in goroutines on one processor, and waits for them. It returns
// how often the scheduler ran the calling goroutine meanwhile. The test must not be parallel.
func Rounds(n int, work func(i int)) (rounds int) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var done atomic.Int64
	for i := range n {
		go func() {
			defer done.Add(1)
			work(i)
		}()
	}
	for ; done.Load() < int64(n); rounds++ {
		runtime.Gosched()
	}
	return rounds
}
