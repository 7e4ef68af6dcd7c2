package fsm_test

import (
	"fmt"
	"maps"
	"math"
	"testing"

	"tally/counter"
	"tally/fsm"
)

func atLeast(limit int64, o counter.Operation) counter.Operation {
	o.Bounds = o.Bounds.WithMin(limit)
	return o
}

func atMost(limit int64, o counter.Operation) counter.Operation {
	o.Bounds = o.Bounds.WithMax(limit)
	return o
}

func clamped(o counter.Operation) counter.Operation {
	o.Bounds.Clamp = true
	return o
}

// TestBounds changes the counter a, which is 5, and the counter b, which is missing.
func TestBounds(t *testing.T) {
	for _, c := range []struct {
		name      string
		operation counter.Operation
		value     int64 // of the named counter afterwards
		applied   int64 // of a clamped operation
		refused   counter.Code
	}{
		{name: "down to min", operation: atLeast(3, decrease("g", by("a", 2))), value: 3},
		{name: "below min", operation: atLeast(4, decrease("g", by("a", 2))), refused: counter.OutOfBounds},
		{name: "up to max", operation: atMost(7, increase("g", by("a", 2))), value: 7},
		{name: "above max", operation: atMost(6, increase("g", by("a", 2))), refused: counter.OutOfBounds},
		{name: "below min by a negative increase", operation: atLeast(4, increase("g", by("a", -2))), refused: counter.OutOfBounds},
		{name: "above max by a negative decrease", operation: atMost(6, decrease("g", by("a", -2))), refused: counter.OutOfBounds},
		{name: "min is not for a rise", operation: atLeast(9, increase("g", by("a", 1))), value: 6},
		{name: "max is not for a fall", operation: atMost(1, decrease("g", by("a", 1))), value: 4},
		{name: "no change outside", operation: atMost(1, increase("g", by("a", 0))), value: 5},
		{name: "a missing counter is 0", operation: atLeast(0, decrease("g", by("b", 1))), refused: counter.OutOfBounds},
		{name: "over the top of an int64", operation: atMost(math.MaxInt64, increase("g", by("a", math.MaxInt64))), refused: counter.OutOfBounds},
		{name: "over the top without max", operation: atLeast(0, increase("g", by("a", math.MaxInt64))), refused: counter.OutOfRange},

		{name: "clamp what fits", operation: clamped(atLeast(0, decrease("g", by("a", 2)))), value: 3, applied: 2},
		{name: "clamp to min", operation: clamped(atLeast(4, decrease("g", by("a", 2)))), value: 4, applied: 1},
		{name: "clamp to max", operation: clamped(atMost(6, increase("g", by("a", 2)))), value: 6, applied: 1},
		{name: "clamp a negative increase", operation: clamped(atLeast(4, increase("g", by("a", -2)))), value: 4, applied: -1},
		{name: "clamp never goes back to max", operation: clamped(atMost(1, increase("g", by("a", 2)))), value: 5},
		{name: "clamp never goes back to min", operation: clamped(atLeast(9, decrease("g", by("a", 2)))), value: 5},
		{name: "clamp over the top of an int64", operation: clamped(atMost(math.MaxInt64, increase("g", by("a", math.MaxInt64)))), value: math.MaxInt64, applied: math.MaxInt64 - 5},
		{name: "clamp over the top without max", operation: clamped(atLeast(0, increase("g", by("a", math.MaxInt64)))), refused: counter.OutOfRange},
		{name: "clamp a missing counter", operation: clamped(atLeast(0, decrease("g", by("b", 1))))},
	} {
		t.Run(c.name, func(t *testing.T) {
			var p published
			n := newNode(t, fsm.Config{Publisher: &p})
			n.mutate(set("g", by("a", 5)))
			before := summary(n.Machine)
			named := c.operation.Counters[0]
			request := under("k", mutation(c.operation))
			applied := n.apply(request)
			if c.refused != "" {
				if applied.Err == nil || applied.Err.Code != c.refused || n.Read("g", nil).ModRevision != 1 {
					t.Fatalf("applied = %+v, want %s; the group was\n%s", applied, c.refused, before)
				}
				if want := map[string]int64{"a": 5}[named.Key]; c.refused == counter.OutOfBounds && (applied.Err.Key != named.Key || applied.Err.Value != want) {
					t.Errorf("the error names %q with %d, want %q with %d", applied.Err.Key, applied.Err.Value, named.Key, want)
				}
			} else {
				outcome := counter.Outcome{Group: "g", Counters: []counter.Counter{by(named.Key, c.value)}}
				delta := named.Value
				if c.operation.Bounds.Clamp {
					outcome.Applied, delta = map[string]int64{named.Key: c.applied}, c.applied
				}
				if applied.Err != nil || !equalOutcomes(applied.Result.Outcomes, []counter.Outcome{outcome}) {
					t.Fatalf("applied = %+v, want %+v", applied, outcome)
				}
				if event := p.events[len(p.events)-1]; event.Value != c.value || event.Delta != delta {
					t.Errorf("event %+v, want %d by %d", event, c.value, delta)
				}
			}
			wantApplied(t, "the retry", n.apply(request), replayOf(applied))
		})
	}
}

// TestBoundsInABatch: each operation has its own bounds, and a refusal undoes everything.
func TestBoundsInABatch(t *testing.T) {
	n := newNode(t, fsm.Config{})
	n.mutate(set("g", by("a", 5)))
	applied := n.mutate(decrease("g", by("a", 9)), atMost(0, increase("g", by("a", 4))), atLeast(0, decrease("g", by("a", 1))))
	if applied.Err == nil || applied.Err.Code != counter.OutOfBounds || *applied.Err.Operation != 2 || applied.Err.Value != 0 {
		t.Errorf("applied = %+v", applied.Err)
	}
	wantReading(t, n, "g", 1, by("a", 5))
	applied = n.mutate(clamped(atMost(6, increase("g", by("a", 1), by("b", 9)))))
	if want := map[string]int64{"a": 1, "b": 6}; applied.Err != nil || !maps.Equal(applied.Result.Outcomes[0].Applied, want) {
		t.Errorf("applied = %+v, want %v", applied, want)
	}
}

// TestRefusalHasTheExpiry: a limiter learns from its refusal when the window ends, also in a retry after
// a restore. Below level 8, older nodes could not store that time.
func TestRefusalHasTheExpiry(t *testing.T) {
	for level, wantMs := range map[fsm.Level]int64{7: 0, 8: 1000 + minute} {
		n := newNode(t, fsm.Config{})
		n.apply(at(500, raise(level)))
		n.apply(at(1000, mutation(expiring(minute, set("g", by("calls", 1))), set("g", by("total", 1)))))
		call := under("call", mutation(atMost(1, increase("g", by("calls", 1)))))
		first := n.apply(at(2000, call))
		if first.Err == nil || first.Err.ExpiresMs != wantMs {
			t.Fatalf("level %d: the refusal is %+v, want the expiry %d", level, first.Err, wantMs)
		}
		if level == 8 {
			golden(t, "snapshot-v8-refusal", persist(t, n.Machine))
		}
		for _, key := range []string{"total", "missing"} {
			if err := n.apply(at(2000, mutation(atMost(0, increase("g", by(key, 1)))))).Err; err == nil || err.ExpiresMs != 0 {
				t.Errorf("level %d: the refusal for %s is %+v, want no expiry", level, key, err)
			}
		}
		restored := newNode(t, fsm.Config{})
		restoreFrom(t, restored, n)
		restored.index = n.index
		restored.apply(at(3000, raise(8)))
		wantApplied(t, "a retry after the window", restored.apply(at(2*minute, call)), replayOf(first))
	}
}

// TestStaleDeadline: with a deadline that has long passed, a limit would admit every call.
func TestStaleDeadline(t *testing.T) {
	const nowMs = hour
	until := func(ageMs int64, ifNone bool, o counter.Operation) counter.Operation {
		o.Expiry = counter.Expiry{Rule: counter.ExpireAt, Ms: nowMs - ageMs, IfNone: ifNone}
		return o
	}
	call := increase("g", by("calls", 1))
	for _, c := range []struct {
		name      string
		operation counter.Operation
		want      counter.Code
	}{
		{"15 s old", until(15_000, true, atMost(9, call)), ""},
		{"ttlIfNone", until(15_001, true, call), counter.InvalidRequest},
		{"ttlIfNone of a set", until(15_001, true, set("g", by("calls", 1))), counter.InvalidRequest},
		{"max", until(15_001, false, atMost(9, call)), counter.InvalidRequest},
		{"min", until(15_001, false, atLeast(0, call)), counter.InvalidRequest},
		{"a hold", until(15_001, false, held("h", 1, atMost(9, call))), counter.InvalidRequest},
		{"a contribution", until(15_001, false, atMost(9, give("ann", "g", by("calls", 1)))), counter.InvalidRequest},
		{"no bound", until(minute, false, call), ""},
	} {
		for level, want := range map[fsm.Level]counter.Code{7: "", 8: c.want} {
			n := newNode(t, fsm.Config{})
			n.apply(at(500, raise(level)))
			n.apply(at(1000, mutation(set("g", by("calls", 7)))))
			request := under("k", mutation(c.operation))
			first := n.apply(at(nowMs, request))
			wantCode(t, fmt.Sprint(c.name, " at level ", level), first, want)
			if want != "" {
				wantReading(t, n, "g", 2, by("calls", 7))
			}
			if want != "" && c.name == "max" {
				golden(t, "snapshot-v8-stale-deadline", persist(t, n.Machine))
			}
			n.apply(at(nowMs, raise(8)))
			wantApplied(t, c.name+", a minute later", n.apply(at(nowMs+minute, request)), replayOf(first))
		}
	}
}
