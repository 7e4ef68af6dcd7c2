package storage

import (
	"runtime"
	runtimemetrics "runtime/metrics"
	"slices"
	"sync"
	"time"
)

const (
	// ticksPerTimeout is how often the watchdog checks the calls within one timeout, at least.
	ticksPerTimeout = 20
	// tickIntervalMax is the resolution of Store.Stall.
	tickIntervalMax = 100 * time.Millisecond
)

// turnsBeforeOverdue is the number of times that the watchdog yields the processor before it
// reports a call as hung. The I/O may have completed while the calling goroutine is still waiting
// to be scheduled. This can happen after each of a call's up to four disk operations.
//
// Yielding delays detection by microseconds in an idle process, and by 2 s with 400 busy goroutines
// on two processors.
const turnsBeforeOverdue = 5

// A process is overloaded while more than runnableMax goroutines per processor wait to run. A call
// can then wait for seconds in the garbage collector. So the watchdog counts only one tick in
// overloadFactor, which multiplies the timeout by that factor.
const (
	overloadFactor = 10
	runnableMax    = 2
)

// isProcessOverloaded reports whether too many goroutines wait for a processor.
func isProcessOverloaded() bool {
	runnable := []runtimemetrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	runtimemetrics.Read(runnable)
	return runnable[0].Value.Uint64() > uint64(runnableMax*runtime.GOMAXPROCS(0))
}

// watchdog finds calls that do not return. It counts its own ticks instead of reading a clock.
// While the process is paused (SIGSTOP, a suspended machine) there are no ticks, and time.Ticker
// does not make up for missed ticks. So a pause does not look like a slow disk.
type watchdog struct {
	overdue    func(Operation) // called at most once, without holding mu
	overloaded func() bool     // may be nil
	stop       chan struct{}   // closed by close
	done       chan struct{}   // closed when run has returned
	interval   time.Duration   // between two ticks
	timeout    uint64          // in ticks

	mu    sync.Mutex
	ticks uint64
	calls []watchedCall // unused slots have an empty operation
	free  []int         // unused slots in calls, reused to avoid allocation
}

type watchedCall struct {
	operation Operation
	firstTick uint64 // it may have come immediately, so it does not count
}

// startWatchdog starts the goroutine; close ends it.
func startWatchdog(timeout time.Duration, overloaded func() bool, overdue func(Operation)) *watchdog {
	w := newWatchdog(overdue)
	w.overloaded = overloaded
	w.interval = min(max(timeout/ticksPerTimeout, 1), tickIntervalMax)
	w.timeout = uint64(timeout / w.interval)
	go func() {
		defer close(w.done)
		ticker := time.NewTicker(w.interval)
		defer ticker.Stop()
		w.run(ticker.C)
	}()
	return w
}

func newWatchdog(overdue func(Operation)) *watchdog {
	return &watchdog{overdue: overdue, timeout: ticksPerTimeout, stop: make(chan struct{}), done: make(chan struct{})}
}

// run counts ticks until close, or until a call is overdue.
func (w *watchdog) run(ticks <-chan time.Time) {
	for n := 1; ; n++ {
		select {
		case <-w.stop:
			return
		case <-ticks:
			if n%overloadFactor != 0 && w.overloaded != nil && w.overloaded() {
				continue
			}
			w.tick()
			if op, found := w.hung(); found {
				w.overdue(op)
				return
			}
		}
	}
}

// hung returns a call that is overdue, and is still overdue after the watchdog has yielded the
// processor.
func (w *watchdog) hung() (Operation, bool) {
	for range turnsBeforeOverdue {
		if _, found := w.find(); !found {
			return "", false
		}
		runtime.Gosched()
	}
	return w.find()
}

func (w *watchdog) tick() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ticks++
}

// find returns a call that is overdue.
func (w *watchdog) find() (Operation, bool) {
	op, ticks := w.longest()
	return op, ticks >= w.timeout
}

// longest returns the call that is closest to its time limit, and for how many ticks it has run. A
// call with a multiple of the timeout ages more slowly by that factor.
func (w *watchdog) longest(except ...Operation) (op Operation, ticks uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, call := range w.calls {
		if call.operation == "" || w.ticks < call.firstTick || slices.Contains(except, call.operation) {
			continue
		}
		if age := (w.ticks - call.firstTick) / call.operation.timeouts(); age > ticks {
			op, ticks = call.operation, age
		}
	}
	return op, ticks
}

// begin starts to watch a call. When the call has returned, pass the result to end.
func (w *watchdog) begin(op Operation) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	call := watchedCall{operation: op, firstTick: w.ticks + 1}
	if len(w.free) == 0 {
		w.calls = append(w.calls, call)
		return len(w.calls) - 1
	}
	slot := w.free[len(w.free)-1]
	w.free = w.free[:len(w.free)-1]
	w.calls[slot] = call
	return slot
}

func (w *watchdog) end(slot int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls[slot] = watchedCall{}
	w.free = append(w.free, slot)
}

// close ends the goroutine and waits for it.
func (w *watchdog) close() {
	close(w.stop)
	<-w.done
}
