//go:build linux

package shipped

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
)

// user is a client with its place in the run.
type user struct {
	name    string
	route   string
	library library
	// readsInARow is the length of each sequence of reads in a burst.
	readsInARow int
	hasTenants  bool // see addTenants
}

// task is one thing that an application does with its client, during the whole run.
type task struct {
	user
	suite  *Suite
	random *rand.Rand
	run    func(*task, context.Context)
	// pauses means that the task sometimes stops by itself. It must be current only at the end.
	pauses   bool
	consumes bool

	// current is the time up to which the task is current: its newest beat, or the start of its newest
	// change that was done.
	current atomic.Int64
}

func (t *task) report(r history.Report) {
	r.Client = t.name
	t.suite.config.Recorder.Report(r)
}

func (t *task) now() time.Duration { return t.suite.config.Recorder.Now() }

// rest waits for a random time of up to most.
func (t *task) rest(ctx context.Context, most time.Duration) bool {
	return proc.Sleep(ctx, time.Duration(t.random.Int64N(int64(most))))
}

const (
	// burstMax is how many calls a client makes at once. Clients can send these in one request.
	burstMax = 12
	// readsInARow makes a burst of reads last about as long as a change.
	readsInARow = 8
	// callRest is twice the average time between two bursts.
	callRest = 2 * time.Second
	// groupSize is how many changes share a group.
	groupSize = 16
)

// awaitBurst waits until the next burst of calls is due, and reports whether the run continues.
func (t *task) awaitBurst(ctx context.Context) bool {
	t.rest(ctx, callRest)
	t.library.awaitIdle(ctx)
	return ctx.Err() == nil
}

// change makes bursts of changes. A burst does not wait for the one before it, just as the requests
// of an application's users do not.
func (t *task) change(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for t.awaitBurst(ctx) {
		for range 1 + t.random.IntN(burstMax) {
			excessive := t.random.IntN(8) == 0
			calls.Go(func() { t.changeOnce(context.WithoutCancel(ctx), excessive) })
		}
	}
}

func (t *task) changeOnce(ctx context.Context, excessive bool) {
	number := t.suite.changes.Add(1)
	change := history.ReportedChange{Began: t.now(), Key: fmt.Sprint("c", number), Delta: number, Excessive: excessive}
	if t.hasTenants {
		change.Tenant = tenantOf(number)
	}
	t.library.increase(ctx, fmt.Sprint(prefix, number/groupSize), &change)
	t.report(history.Report{Change: &change})
	if change.Outcome == history.TypeOK {
		t.advance(change.Began)
	}
}

func (t *task) advance(to time.Duration) { raise(&t.current, to) }

// read makes bursts of reads while a beat is acknowledged. Clients can send these in one query. A read
// that used the answer to an earlier request would miss the beat.
func (t *task) read(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for t.awaitBurst(ctx) {
		calls.Go(func() { t.suite.beats.send(ctx) })
		for range 1 + t.random.IntN(burstMax) {
			calls.Go(func() {
				for range t.readsInARow {
					if !t.readOnce(ctx) {
						return
					}
				}
			})
		}
	}
}

func (t *task) readOnce(ctx context.Context) (answered bool) {
	read := history.ReportedRead{Least: t.suite.beats.acknowledged(), Began: t.now()}
	beat, err := t.library.read(ctx, beatGroup)
	if err != nil {
		return false
	}
	read.Beat = time.Duration(beat)
	t.report(history.Report{Read: &read})
	t.advance(read.Beat)
	return true
}

func (t *task) watch(ctx context.Context) {
	t.restarting(ctx, func() error { return t.library.watch(ctx, beatGroup, t.show) })
}

func (t *task) live(ctx context.Context) {
	t.restarting(ctx, func() error { return t.library.live(ctx, beatGroup, t.show) })
}

func (t *task) show(value int64) {
	beat := time.Duration(value)
	t.report(history.Report{Shown: &beat})
	t.advance(beat)
}

// restarting calls follow again whenever it has ended with an error.
func (t *task) restarting(ctx context.Context, follow func() error) {
	for {
		err := follow()
		if ctx.Err() != nil {
			return
		}
		t.report(history.Report{Ended: new(err.Error())})
		t.rest(ctx, time.Second)
	}
}

const (
	// pageRest is twice the average time that a consumer needs for a page.
	pageRest = time.Second
	// A consumer that pauses stops after about pagesPerPause pages, for up to pauseMax.
	pagesPerPause = 4
	pauseMax      = 8 * time.Second
)

// consume begins with the state of all groups, and again after each error.
func (t *task) consume(ctx context.Context) {
	t.restarting(ctx, func() error {
		cursor := ""
		for ctx.Err() == nil {
			err := t.library.consume(ctx, prefix, cursor, func(page history.ReportedPage) bool {
				cursor = page.Cursor
				return t.takePage(ctx, page)
			})
			if err != nil {
				return err
			}
			t.rest(ctx, pauseMax)
		}
		return ctx.Err()
	})
}

// takePage records a page, and reports whether the consumer continues without a pause.
func (t *task) takePage(ctx context.Context, page history.ReportedPage) bool {
	t.report(history.Report{Page: &page})
	for _, step := range page.Steps {
		if step.Key == history.BeatKey {
			t.advance(time.Duration(step.Value))
		}
	}
	if page.Cursor == "" {
		return true
	}
	t.rest(ctx, pageRest)
	return !t.pauses || t.suite.ending.Load() || t.random.IntN(pagesPerPause) > 0
}
