package quota

import (
	"context"
	"time"

	"tally/internal/inspect"
)

// A measurement holds the state's lock in short steps. After each step, it pauses for a multiple of
// the step's duration, which limits its share of one core and of the lock.
const (
	sweepPause     = 49 // 2%
	remeasurePause = 19 // 5%
	// pauseMax keeps a step that was interrupted, for example by a frozen machine, from causing a long pause.
	pauseMax = 50 * time.Millisecond
	// sweepInterval is the time between the end of one sweep and the start of the next.
	sweepInterval = time.Second
)

// Sweep measures all prefixes again and again until ctx ends, so that this node can take over as the
// leader. It waits while the state is unchanged, or is not current.
func (t *Tracker) Sweep(ctx context.Context, isCurrent func() bool) {
	var sweptIndex uint64
	for sleep(ctx, sweepInterval) {
		if index := t.state.AppliedIndex(); index != sweptIndex && isCurrent() {
			t.measureAll(ctx, sweepPause)
			sweptIndex = index
		}
	}
}

// MeasureNow measures all prefixes once, without pauses.
func (t *Tracker) MeasureNow(ctx context.Context) { t.measureAll(ctx, 0) }

// HasMeasured reports whether all prefixes have been measured at least once.
func (t *Tracker) HasMeasured() bool { return t.swept.Load() }

// Remeasure measures the prefixes that become due, until ctx ends.
func (t *Tracker) Remeasure(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.wake:
		}
		t.mu.Lock()
		due := t.due
		t.due = map[string]int{}
		t.mu.Unlock()
		for prefix, rule := range due {
			t.measure(ctx, rule, prefix, remeasurePause)
		}
	}
}

func (t *Tracker) measureAll(ctx context.Context, pause time.Duration) {
	t.mu.Lock()
	before := t.begun
	t.mu.Unlock()
	for i, r := range t.rules {
		if r.bytesMax != 0 {
			t.measure(ctx, i, r.head, pause)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for prefix, a := range t.accounts {
		if a.latest <= before { // the walk found no groups under this prefix
			t.makeDue(a.rule, prefix)
		}
	}
	t.swept.Store(true)
}

// measure walks the groups whose IDs begin with start, and records the prefixes that a rule limits.
func (t *Tracker) measure(ctx context.Context, rule int, start string, pause time.Duration) {
	prefix := t.limited(rule, start) // not "" if start is a whole prefix, which may have no groups
	a, m := t.begin(rule, prefix)
	for after := ""; ; {
		var began time.Time // excludes the wait for the state's lock
		after = t.state.MeasureGroups(start, after, func(id string, size inspect.Size) {
			if began.IsZero() {
				began = time.Now()
			}
			if next := t.limited(rule, id); next != prefix {
				t.record(prefix, a, m)
				prefix = next
				a, m = t.begin(rule, prefix)
			}
			m.bytes += size.Bytes
		})
		if after == "" {
			t.record(prefix, a, m)
		}
		if began.IsZero() || !sleep(ctx, min(pause*time.Since(began), pauseMax)) || after == "" {
			return
		}
	}
}

// begin starts a measurement. The prefix "" stands for groups without a quota, and has no account.
func (t *Tracker) begin(rule int, prefix string) (*account, measurement) {
	if prefix == "" {
		return nil, measurement{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.begun++
	a := t.account(rule, prefix)
	a.latest = t.begun
	return a, measurement{number: t.begun, written: a.written}
}

// record stores a measurement, unless one that began later has already finished.
func (t *Tracker) record(prefix string, a *account, m measurement) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a == nil || m.number < a.measured.number {
		return
	}
	a.measured = m
	isIdle := a.written == m.written && a.latest == m.number // no write and no measurement since m began
	if isIdle && m.bytes < t.rules[a.rule].bytesMax/2 {
		delete(t.accounts, prefix)
	}
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
