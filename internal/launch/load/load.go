// Package load sends requests and measures how long they take.
//
// In a closed loop, each worker sends its next request when the last one is
// answered. That measures the maximum throughput. It hides pauses, because a
// server that stalls for a second gets no requests in that second.
//
// In an open loop, requests become due at a fixed rate, whether or not earlier ones
// were answered. Latency counts from when a request was due. That measures what
// independent clients experience, including pauses: it avoids coordinated omission
// (G. Tene, "How NOT to Measure Latency").
package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Config describes a run.
type Config struct {
	// Rate is how many requests become due per second; 0 is a closed loop.
	Rate float64
	// Even makes requests due at equal intervals. By default the intervals are
	// random (a Poisson process), like requests of independent clients.
	Even bool
	// Seed of the random intervals.
	Seed uint64
	// Workers is the maximum number of requests in flight, at least 1.
	Workers int
	// Warmup is how long to send requests before the measurement starts.
	Warmup time.Duration
	// Duration of the measurement.
	Duration time.Duration
	// Drain is how long, after Duration, to wait for answers and, in an open loop,
	// to send requests that are already due.
	Drain time.Duration
	// Call sends a request and waits for its answer. The requests of all workers are
	// numbered from 0. Workers call it concurrently.
	Call func(ctx context.Context, number int) error
	// Classify maps an error to its key in Report.Failures. If it is nil, the key is "error".
	Classify func(error) string
	// Progress, if not nil, is called several times per second by one goroutine.
	Progress func(Progress)
}

// Progress is the state of a run.
type Progress struct {
	Elapsed, Total time.Duration // including the warm-up
	Acknowledged   uint64        // since the warm-up
	Failed         uint64        // since the warm-up
	PerSecond      float64       // acknowledged since the last call
}

const progressInterval = 200 * time.Millisecond

func (c *Config) check() error {
	switch {
	case c.Workers < 1:
		return errors.New("at least 1 request must be in flight")
	case !(c.Rate >= 0 && c.Rate <= 1e6): // also refuses NaN
		return fmt.Errorf("the rate is %g requests per second; use 0 to 1,000,000", c.Rate)
	case c.Duration <= 0 || c.Warmup < 0 || c.Drain < 0:
		return errors.New("the duration must be more than 0; warm-up and drain must not be negative")
	}
	return nil
}

// Run sends the requests and returns the measurement. If ctx ends first, it returns
// what it has measured until then, with Report.Interrupted set.
func Run(ctx context.Context, c Config) (Report, error) {
	if err := c.check(); err != nil {
		return Report{}, err
	}
	start := time.Now()
	measuredFrom := start.Add(c.Warmup)
	end := measuredFrom.Add(c.Duration)
	calls, cancel := context.WithDeadline(ctx, end.Add(c.Drain))
	defer cancel()

	r := &run{config: c, start: start, measuredFrom: measuredFrom, end: end, results: newResults(c.Classify)}
	if c.Rate > 0 {
		r.schedule = newSchedule(c, start)
	}
	var workers sync.WaitGroup
	for range c.Workers {
		workers.Go(func() { r.work(calls) })
	}
	stopProgress := r.reportProgress()
	workers.Wait()
	stopProgress()
	return r.report(ctx), nil
}

type run struct {
	config                   Config
	start, measuredFrom, end time.Time
	schedule                 *schedule // nil in a closed loop
	results                  *results
	sent                     atomic.Int64
}

// work sends requests until the end of the run.
func (r *run) work(ctx context.Context) {
	for {
		due, ok := r.next(ctx)
		if !ok {
			return
		}
		err := r.config.Call(ctx, int(r.sent.Add(1)-1))
		if due.Before(r.measuredFrom) {
			continue
		}
		// If the run is interrupted, open requests count as abandoned. Requests that are still open
		// at the end of the drain count as failed.
		if err != nil && errors.Is(ctx.Err(), context.Canceled) {
			r.results.addAbandoned()
			return
		}
		r.results.add(time.Since(due), err)
	}
}

// next waits until the next request is due. It returns the time from which its
// latency counts, or false at the end of the run.
func (r *run) next(ctx context.Context) (due time.Time, ok bool) {
	if r.schedule == nil {
		now := time.Now()
		return now, ctx.Err() == nil && now.Before(r.end)
	}
	due, ok = r.schedule.next(r.end)
	if !ok {
		return due, false
	}
	if wait := time.Until(due); wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		r.countNotSent(due)
		return due, false
	}
	return due, true
}

// countNotSent counts the requests that are due but will not be sent, because the
// run has ended. It begins with the one that was due at the given time.
func (r *run) countNotSent(due time.Time) {
	now := time.Now()
	for ok := true; ok && !due.After(now); due, ok = r.schedule.next(r.end) {
		if !due.Before(r.measuredFrom) {
			r.results.addNotSent()
		}
	}
}

// reportProgress calls Config.Progress until stop is called.
func (r *run) reportProgress() (stop func()) {
	if r.config.Progress == nil {
		return func() {}
	}
	ended, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()
		var before uint64
		last := r.start
		for {
			select {
			case <-ended:
				return
			case now := <-ticker.C:
				acknowledged, failed := r.results.counts()
				r.config.Progress(Progress{
					Elapsed:      min(now.Sub(r.start), r.end.Sub(r.start)),
					Total:        r.end.Sub(r.start),
					Acknowledged: acknowledged,
					Failed:       failed,
					PerSecond:    float64(acknowledged-before) / now.Sub(last).Seconds(),
				})
				before, last = acknowledged, now
			}
		}
	}()
	return func() {
		close(ended)
		<-stopped
	}
}
