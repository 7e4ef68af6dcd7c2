package quota

import (
	"context"
	"time"
)

const (
	// The pauses of a measurement, as multiples of the time for which it has worked.
	sweepPause     = 99 // 1% of one core
	remeasurePause = 19 // 5%
	// Shorter pauses than pauseMin are saved up, because waking costs more than a small step.
	pauseMin = time.Millisecond
	// pauseMax keeps an interrupted step, for example on a frozen machine, from causing a long pause.
	pauseMax = 50 * time.Millisecond
	// seekTimeMax is how much of the time before a step's first group counts as work. The rest was
	// spent waiting for the state's lock.
	seekTimeMax = 5 * time.Microsecond
)

// pacer limits the share of a core, and of the state's lock, that one goroutine's measurements use.
type pacer struct {
	factor time.Duration // 0: no pauses
	owed   time.Duration
}

// rest pauses after a step that was called at one time, and found its first group at another, or
// never. It reports false if ctx has ended.
func (p *pacer) rest(ctx context.Context, called, found time.Time) bool {
	if found.IsZero() {
		found = time.Now()
	}
	p.owed += p.factor * (min(found.Sub(called), seekTimeMax) + time.Since(found))
	if p.owed >= pauseMin {
		sleep(ctx, min(p.owed, pauseMax))
		p.owed = 0
	}
	return ctx.Err() == nil
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
