package surge

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"tally/bench/internal/offer"
	"tally/bench/internal/proc"
)

// score counts the requests of a bystander during the surge. They are not sent by the driver, where
// they would wait behind the crowd.
type score struct{ passed, sent int }

// count returns a task that sends a request in each slot, to the surviving nodes in turn. It also
// sends before and after the surge, because gifts end long polls.
func (s *score) count(plan offer.Plan, c *cluster, method, path string) task {
	return func(ctx context.Context, start time.Time) error {
		var passed atomic.Int64
		var requests sync.WaitGroup
		for slot := 0; awaitSlot(ctx, start, slot); slot++ {
			requests.Go(func() {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), offer.Timeout)
				defer cancel()
				_, err := c.Call(ctx, c.survivors[slot%len(c.survivors)], method, path)
				if err == nil && plan.From <= slot && slot < plan.To {
					passed.Add(1)
				}
			})
		}
		requests.Wait()
		*s = score{int(passed.Load()), plan.To - plan.From}
		return nil
	}
}

// usage is what some processes have used.
type usage struct {
	cpu    time.Duration // of all together, during the surge
	memory int64         // peak of the largest, in bytes
	files  int           // most of any one
}

// sampleSlots is the interval at which memory and open files are read.
const sampleSlots = 5

// sample returns a task that measures the listed processes. PostgreSQL replaces some in a surge.
func (u *usage) sample(plan offer.Plan, list func() []int) task {
	return func(ctx context.Context, start time.Time) error {
		pids := list()
		var before time.Duration
		for slot := 0; awaitSlot(ctx, start, slot); slot++ {
			switch slot {
			case plan.From:
				before = proc.CPUTime(list()...)
			case plan.To:
				u.cpu = proc.CPUTime(list()...) - before
			}
			if slot%sampleSlots == 0 {
				_, peak := proc.Memory(pids...)
				u.memory = max(u.memory, peak)
				u.files = max(u.files, proc.OpenFiles(pids...))
			}
		}
		return nil
	}
}
