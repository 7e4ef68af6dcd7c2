package surge

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"tally/bench/internal/offer"
	"tally/bench/internal/proc"
	"tally/bench/internal/rig"
)

// score counts the requests of a bystander during the surge. They are not sent by the driver, where
// they would wait behind the crowd.
type score struct {
	passed, sent int
	all          offer.Slot // also before and after the surge
}

// scoredMax is how many requests a bystander spreads over a surge. A short one has one in each slot.
const scoredMax = 150

// count returns a task that calls the surviving nodes in turn, each time on a new connection. It also
// calls before and after the surge, because gifts end long polls.
func (s *score) count(plan offer.Plan, c *cluster, method, path string) task {
	return func(ctx context.Context, start time.Time) error {
		var passed, offered, done atomic.Int64
		var requests sync.WaitGroup
		scored := min(scoredMax, plan.To-plan.From)
		interval := timeOf(plan.To-plan.From) / time.Duration(scored)
		first := int(timeOf(plan.From) / interval)
		for i := 0; ; i++ {
			due := timeOf(plan.From) + time.Duration(i-first)*interval
			if rig.Sleep(ctx, due-time.Since(start)) != nil {
				break
			}
			requests.Go(func() {
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), offer.Timeout)
				defer cancel()
				_, err := c.Call(ctx, c.survivors[i%len(c.survivors)], method, path)
				offered.Add(1)
				if err != nil {
					return
				}
				done.Add(1)
				if first <= i && i < first+scored {
					passed.Add(1)
				}
			})
		}
		requests.Wait()
		*s = score{int(passed.Load()), scored, offer.Slot{Offered: int(offered.Load()), Done: int(done.Load())}}
		return nil
	}
}

// speed is how many iterations the busy loops made in a second of CPU time during the surge, or 0
// without loops. On a shared machine, it can halve between two runs.
type speed float64

// measure returns a task that observes the busy loops.
func (s *speed) measure(plan offer.Plan, loops []int) task {
	return func(ctx context.Context, start time.Time) error {
		awaitSlot(ctx, start, plan.From)
		reads, cpu := proc.Reads(loops...), proc.CPUTime(loops...)
		awaitSlot(ctx, start, plan.To)
		if used := proc.CPUTime(loops...) - cpu; used > 0 {
			*s = speed(float64(proc.Reads(loops...)-reads) / used.Seconds())
		}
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
