// Package offer makes the calls of a surge, in a driver: a process that has only the callers.
//
// A driver prints "ready", reads a Plan, prints a Result, and exits when its input ends. Each is a
// line of JSON. Unlike internal/launch/load, it has no limit on the calls in flight, and keeps a timeline.
// driver/service.mjs does the same in Node.js.
package offer

import (
	"context"
	"encoding/json"
	"io"
	"sync"
	"time"
)

const (
	// SlotTime is the resolution of plans and results.
	SlotTime = 100 * time.Millisecond
	// Timeout is the time that a service gives each call.
	Timeout = 2 * time.Second

	// A driver that is short of CPU skips calls that are later than lateMax. Otherwise it would
	// prolong the surge.
	lateMax = 500 * time.Millisecond
	// drainTime is how long calls may continue after the last slot.
	drainTime = Timeout + lateMax
)

// Plan is the load that a driver offers.
type Plan struct {
	// Due is the number of calls that become due in each slot, at equal intervals.
	Due []int
	// Callers, if not 0, call in a closed loop instead, for as many slots.
	Callers int
	// Latencies are those of the calls that become due in the slots from From to before To.
	From, To int
}

// Outcome is how a call ended.
type Outcome int

const (
	Done    Outcome = iota
	Refused         // it failed, and certainly changed nothing
	Unknown         // it failed in any other way
	Skipped         // it was not made, so it does not count as offered
)

// Call makes one call. Unless that succeeds or is skipped, the error says why.
type Call func(number int) (Outcome, error)

// Serve is the main function of a driver that is ready.
func Serve(ctx context.Context, in io.Reader, out io.Writer, call Call) error {
	lines := json.NewEncoder(out)
	if err := lines.Encode("ready"); err != nil {
		return err
	}
	var plan Plan
	if err := json.NewDecoder(in).Decode(&plan); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, in) // an error ends the driver, too
	}()
	err := lines.Encode(Run(ctx, plan, call))
	<-ctx.Done() // the parent reads /proc meanwhile
	return err
}

// Run makes the calls of a plan.
func Run(ctx context.Context, plan Plan, call Call) Result {
	r := newRecorder(plan)
	end := r.start.Add(time.Duration(len(plan.Due)) * SlotTime)
	ctx, cancel := context.WithDeadline(ctx, end.Add(drainTime))
	var calls sync.WaitGroup
	for range plan.Callers {
		calls.Go(func() {
			for now := time.Now(); now.Before(end) && ctx.Err() == nil; now = time.Now() {
				if r.record(now, call) != Done {
					time.Sleep(SlotTime) // a failure can be immediate
				}
			}
		})
	}
	pace(ctx, r.start, plan.Due, func(due time.Time) {
		calls.Go(func() { r.record(due, call) })
	})
	go func() {
		defer cancel()
		calls.Wait()
	}()
	<-ctx.Done()
	return r.result()
}

// pace calls begin whenever a call becomes due.
func pace(ctx context.Context, start time.Time, counts []int, begin func(due time.Time)) {
	for slot, count := range counts {
		for i := 0; i < count && ctx.Err() == nil; i++ {
			due := start.Add(SlotTime * time.Duration(slot*count+i) / time.Duration(count))
			late := time.Since(due)
			if late < 0 {
				time.Sleep(max(-late, time.Millisecond)) // shorter sleeps cost too much CPU
			}
			if late <= lateMax {
				begin(due)
			}
		}
	}
}
