package quota

import (
	"context"
	"time"

	"tally/internal/inspect"
)

// sweepInterval is the time between the end of one sweep and the start of the next.
const sweepInterval = time.Second

// Sweep measures all prefixes again and again until ctx ends, so that this node can take over as the
// leader. It waits while the state is unchanged, or is not current.
func (t *Tracker) Sweep(ctx context.Context, isCurrent func() bool) {
	var sweptIndex uint64
	for sleep(ctx, sweepInterval) {
		if index := t.state.AppliedIndex(); index != sweptIndex && isCurrent() {
			t.measureAll(ctx, &pacer{factor: sweepPause})
			sweptIndex = index
		}
	}
}

// MeasureNow measures all prefixes once, without pauses.
func (t *Tracker) MeasureNow(ctx context.Context) { t.measureAll(ctx, &pacer{}) }

// HasMeasured reports whether all prefixes have been measured at least once.
func (t *Tracker) HasMeasured() bool { return t.swept.Load() }

// Remeasure measures the prefixes that become due, until ctx ends.
func (t *Tracker) Remeasure(ctx context.Context) {
	pace := &pacer{factor: remeasurePause}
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
			t.measure(ctx, rule, prefix, pace)
		}
	}
}

func (t *Tracker) measureAll(ctx context.Context, pace *pacer) {
	t.mu.Lock()
	before := t.begun
	t.mu.Unlock()
	for i, r := range t.rules {
		if r.bytesMax != 0 {
			t.measure(ctx, i, r.head, pace)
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
func (t *Tracker) measure(ctx context.Context, rule int, start string, pace *pacer) {
	prefix := t.limited(rule, start) // not "" if start is a whole prefix, which may have no groups
	a, m := t.begin(rule, prefix)
	for after := ""; ; {
		called := time.Now()
		var found time.Time
		after = t.state.MeasureGroups(start, after, func(id string, size inspect.Size) {
			if found.IsZero() {
				found = time.Now()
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
		if !pace.rest(ctx, called, found) || after == "" {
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
