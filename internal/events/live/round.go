package live

import (
	"cmp"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// roundViewersMax is how many viewers each goroutine wakes in one round. The others keep their places
// in the queue, and get the values of a later round.
const roundViewersMax = 500

// run makes rounds until the engine is closed.
func (e *Engine) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var tick time.Time // when the sinks get the next one
	var queue []*Viewer
	workers := max(1, cmp.Or(e.config.CPUs, runtime.GOMAXPROCS(0))/2)
	for {
		select {
		case <-e.work:
		case <-timer.C:
		case <-e.ctx.Done():
			wake(e.allViewers())
			return
		}
		began, used := time.Now(), cpuTime()
		queue = e.refresh(began, queue)
		woken := queue[:min(len(queue), workers*roundViewersMax)]
		for _, v := range woken {
			v.queued = false
		}
		elsewhere := wake(woken)
		if queue = queue[len(woken):]; len(woken) > 0 {
			e.recordDelay(time.Since(woken[0].since))
			clear(woken)
		}
		if !began.Before(tick) {
			tick = began.Add(tickInterval)
			for _, v := range e.allViewers() {
				v.sink.Tick()
			}
		}
		// The engine rests for as long as it has worked. Meanwhile changes get the CPU, and each message
		// covers more of them. Time in which the process did not run counts as rest.
		took := time.Since(began)
		work := min(took, cpuTime()-used) + elsewhere
		timer.Reset(max(2*work-took, restMin))
		select {
		case <-timer.C:
		case <-e.ctx.Done():
		}
		if beat, waiting := e.topics.nextBeat(); len(queue) > 0 {
			signal(e.work)
		} else if waiting && beat.Before(tick) {
			timer.Reset(time.Until(beat))
		} else if waiting || e.hasViewers() {
			timer.Reset(time.Until(tick))
		}
	}
}

func (e *Engine) recordDelay(delay time.Duration) {
	e.delays.Observe(delay.Seconds())
	if delay >= LateAfter {
		e.lastLate.SetToCurrentTime()
	}
}

// cpuTime returns the CPU time that the process has used.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for wrong arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func (e *Engine) allViewers() []*Viewer {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Keys(e.viewers))
}

func (e *Engine) hasViewers() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.viewers) > 0
}

// wake wakes the sinks of the viewers, and returns the time that they have left to other goroutines,
// divided by the number of its own.
func wake(viewers []*Viewer) time.Duration {
	var elsewhere atomic.Int64
	var working sync.WaitGroup
	for some := range slices.Chunk(viewers, roundViewersMax) {
		working.Go(func() {
			for _, v := range some {
				elsewhere.Add(int64(v.sink.Wake()))
			}
		})
	}
	working.Wait()
	return time.Duration(elsewhere.Load() / int64(1+max(0, len(viewers)-1)/roundViewersMax))
}
