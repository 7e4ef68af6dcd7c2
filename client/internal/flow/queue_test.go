package flow

import (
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
