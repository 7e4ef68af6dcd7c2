package flow

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// No response and no new call wakes the queue here.
func TestCallsLeaveWhenAHardLimitEnds(t *testing.T) {
	for _, attemptTime := range []time.Duration{3 * time.Second, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			const calls = 50
			q := NewQueue[int, int](&Cap{Room: func() int { return RequestsMax }}, nil)
			wait := func() (*Request[int, int], Status) {
				return q.Wait(t.Context(), &Call[int, int]{Deadline: time.Now().Add(10 * time.Second), AttemptTime: attemptTime})
			}
			slow := Result{Outcome: Served, Delay: attemptTime / 2}
			q.limit.record(sample{Result: slow, calls: 10, load: 10, attemptTime: attemptTime}, 10)
			var sent atomic.Int64
			var callers sync.WaitGroup
			for range calls {
				callers.Go(func() {
					if _, status := wait(); status == Alone {
						sent.Add(1)
					}
				})
			}
			time.Sleep(busyTime - time.Millisecond)
			before := sent.Load()
			time.Sleep(2 * time.Millisecond)
			after := sent.Load()
			callers.Wait()
			if before == calls || after != calls {
				t.Errorf("attempts of %v: %d calls were sent under the hard limit, %d at its end, and %d in all", attemptTime, before, after, sent.Load())
			}
		})
	}
}

// sharedCall returns a call that can share a request with others of this function.
func sharedCall() *Call[int, int] {
	return &Call[int, int]{CallsMax: 500, Deadline: time.Now().Add(10 * time.Second), AttemptTime: 3 * time.Second}
}

// slowQueue returns a queue whose requests take a millisecond, and a function that makes one call. That
// returns the request of the call.
func slowQueue(t *testing.T) (q *Queue[int, int], call func() *Request[int, int]) {
	send := func(context.Context, *Request[int, int]) Result {
		time.Sleep(time.Millisecond)
		return Result{Outcome: Served}
	}
	q = NewQueue(&Cap{Room: func() int { return RequestsMax }}, send)
	return q, func() *Request[int, int] {
		r, status := q.Wait(t.Context(), sharedCall())
		if status == Alone {
			q.Finish(r, send(t.Context(), r))
		}
		return r
	}
}

func TestCallersOfOneReplyShareTheNextRequest(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // other CPUs would send requests at random times
	synctest.Test(t, func(t *testing.T) {
		const callers, rounds = 400, 20
		_, call := slowQueue(t)
		var sizes atomic.Int64
		var running sync.WaitGroup
		for range callers {
			running.Go(func() {
				for range rounds {
					sizes.Add(int64(len(call().Calls)))
				}
			})
		}
		running.Wait()
		if mean := sizes.Load() / (callers * rounds); mean < callers/2 {
			t.Errorf("a call shares its request with %d of %d callers", mean, callers)
		}
	})
}

func TestCallersOfAReplyDelayOthersOnlyBriefly(t *testing.T) {
	for name, c := range map[string]struct {
		caller func(*Queue[int, int], func() *Request[int, int])
		delay  time.Duration
	}{
		"one is busy for long after its call": {func(_ *Queue[int, int], call func() *Request[int, int]) { call(); time.Sleep(time.Minute) }, 0},
		"one gets no CPU":                     {func(q *Queue[int, int], _ func() *Request[int, int]) { q.join(sharedCall()) }, wakeTimeMax},
		"one has given up": {func(q *Queue[int, int], _ func() *Request[int, int]) {
			ctx, cancel := context.WithTimeout(context.Background(), time.Microsecond)
			defer cancel()
			q.Wait(ctx, sharedCall())
		}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			q, call := slowQueue(t)
			first, _ := q.Wait(t.Context(), sharedCall()) // stays in flight, so the next calls are collected
			gate := make(chan struct{})
			q.waking.Store(&gate)
			var running sync.WaitGroup
			running.Go(func() { c.caller(q, call) })
			running.Go(func() {
				if shared := call(); len(shared.Calls) != 2 {
					t.Errorf("%s: the request has %d calls", name, len(shared.Calls))
				}
				began := time.Now()
				if delay := call().Sent.Sub(began); delay != c.delay {
					t.Errorf("%s: the next call has waited %v, want %v", name, delay, c.delay)
				}
			})
			synctest.Wait()
			close(gate)
			running.Wait()
			q.Finish(first, Result{Outcome: Served})
		})
	}
}
