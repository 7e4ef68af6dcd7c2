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

// ticksPerTurn is after how many ticks the watchdog yields the processor. The I/O of a call may have
// completed while its goroutine still waits to be scheduled, after each of up to four disk operations.
// The watchdog waits in the same queue, so such a call does not look older than it is.
const ticksPerTurn = 4

// A process is overloaded while more than runnableMax goroutines per processor wait to run. A call
// can then wait for seconds in the garbage collector. So only one tick in overloadFactor counts towards
// the timeout, which multiplies it by that factor. Store.Stall counts all ticks.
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
	now   watchTime
	calls []watchedCall // unused slots have an empty operation
	free  []int         // unused slots in calls, reused to avoid allocation
}

// watchTime is a time or a duration, in the ticks of a watchdog.
type watchTime struct {
	ticks        uint64
	timeoutTicks uint64 // those that count towards the timeout; see overloadFactor
}

type watchedCall struct {
	operation Operation
	began     watchTime
}

// age returns how long the call has run. Its first tick may have come immediately, so it does not
// count. A call with a multiple of the timeout ages more slowly by that factor.
func (c watchedCall) age(now watchTime) watchTime {
	since := func(began, now uint64) uint64 { return (max(now-began, 1) - 1) / c.operation.timeouts() }
	return watchTime{since(c.began.ticks, now.ticks), since(c.began.timeoutTicks, now.timeoutTicks)}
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
		}
		if n%ticksPerTurn == 0 {
			runtime.Gosched()
		}
		w.tick(n%overloadFactor == 0 || w.overloaded == nil || !w.overloaded())
		if op, found := w.findOverdue(); found {
			w.overdue(op)
			return
		}
	}
}

func (w *watchdog) tick(towardsTimeout bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now.ticks++
	if towardsTimeout {
		w.now.timeoutTicks++
	}
}

func (w *watchdog) findOverdue() (Operation, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, call := range w.calls {
		if call.operation != "" && call.age(w.now).timeoutTicks >= w.timeout {
			return call.operation, true
		}
	}
	return "", false
}

// longest returns the oldest call, and for how many ticks it has run.
func (w *watchdog) longest(except ...Operation) (op Operation, ticks uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, call := range w.calls {
		if call.operation == "" || slices.Contains(except, call.operation) {
			continue
		}
		if age := call.age(w.now).ticks; age > ticks {
			op, ticks = call.operation, age
		}
	}
	return op, ticks
}

// begin starts to watch a call. When the call has returned, pass the result to end.
func (w *watchdog) begin(op Operation) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	call := watchedCall{operation: op, began: w.now}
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
