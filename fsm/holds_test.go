package fsm_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"tally/counter"
	"tally/fsm"
)

// held returns the operation with a hold that ends after a duration.
func held(id string, afterMs int64, o counter.Operation) counter.Operation {
	o.Hold, o.Expiry = id, counter.Expiry{Rule: counter.ExpireAfter, Ms: afterMs}
	return o
}

func confirm(group, id string, used ...counter.Counter) counter.Operation {
	return counter.Operation{Kind: counter.Confirm, Group: group, Hold: id, Counters: used}
}

func release(group, id string) counter.Operation {
	return counter.Operation{Kind: counter.Release, Group: group, Hold: id}
}

// TestSettle begins with a hold that has taken 40 of 100 tokens, and added 3 to the calls. Each case
// has the error, the counters, the number of holds, and the events with value, delta and amount.
func TestSettle(t *testing.T) {
	const untouched = "[{calls 3} {free 0} {tokens 60}] 2"
	settle := func(used ...counter.Counter) counter.Operation { return confirm("g", "h", used...) }
	for _, c := range []struct {
		operations []counter.Operation
		want       string
	}{
		{[]counter.Operation{settle(by("tokens", 12))}, "[{calls 3} {free 0} {tokens 88}] 0; confirm 3 0 3; increase 88 28 0; confirm 88 0 -12"},
		{[]counter.Operation{settle(by("tokens", 40), by("calls", 1))}, "[{calls 1} {free 0} {tokens 60}] 0; decrease 1 2 0; confirm 1 0 1; confirm 60 0 -40"},
		{[]counter.Operation{settle(by("tokens", 0))}, "[{calls 3} {free 0} {tokens 100}] 0; confirm 3 0 3; increase 100 40 0; confirm 100 0 0"},
		{[]counter.Operation{held("h", 9, decrease("g", by("tokens", 41))), settle(by("tokens", 41))}, "[{calls 3} {free 0} {tokens 59}] 0; decrease 59 1 0; confirm 3 0 3; confirm 59 0 -41"},
		{[]counter.Operation{settle(by("calls", 0), by("tokens", 41))}, "out_of_bounds tokens=40 " + untouched},
		{[]counter.Operation{settle(by("tokens", 1), by("free", 0))}, "counter_not_found =0 " + untouched},
		{[]counter.Operation{settle(by("tokns", 0))}, "counter_not_found =0 " + untouched},
		{[]counter.Operation{settle(by("tokens", 1)), settle(by("tokens", 1))}, "hold_not_found =0 " + untouched},
	} {
		var p published
		n := newestNode(t, fsm.Config{Publisher: &p})
		n.mutate(set("g", by("tokens", 100), by("free", 0)), held("h", 1000, decrease("g", by("tokens", 40))), held("h", 1000, increase("g", by("calls", 3))))
		p.events = nil
		request := under("k", mutation(c.operations...))
		applied, got := n.apply(request), ""
		wantApplied(t, "the retry", n.apply(request), replayOf(applied))
		if err := applied.Err; err != nil {
			got = fmt.Sprintf("%s %s=%d ", string(err.Code), err.Key, err.Value)
		}
		got += fmt.Sprint(n.Read("g", nil).Counters, len(n.Holds("g", "", 10).Holds))
		for _, e := range p.events {
			got += fmt.Sprintf("; %s %d %d %d", e.Kind, e.Value, e.Delta, e.Amount)
		}
		if got != c.want {
			t.Errorf("%+v:\ngot  %s\nwant %s", c.operations, got, c.want)
		}
		if gone := confirm("g", "gone", by("tokens", 1)); !n.HasAll(&counter.Mutation{Operations: []counter.Operation{gone}}, 0) {
			t.Error("a full state would refuse to settle")
		}
	}
}

// TestHolds begins with 5 seats, of which order-1 holds 2 until log time 2000, so that 3 are left.
func TestHolds(t *testing.T) {
	const noHold = -100
	take := func(count int64) counter.Operation { return atLeast(0, decrease("g", by("seats", count))) }
	for _, c := range []struct {
		name       string
		timeMs     int64
		operations []counter.Operation
		expire     bool // then remove what has expired
		value      int64
		held       int64 // by order-1 afterwards, or noHold
		code       counter.Code
		events     []string // type, value, delta and hold
	}{
		{name: "it is undone", timeMs: 2000, expire: true, value: 5, held: noHold, events: []string{"increase 5 2 order-1"}},
		{name: "not too early", timeMs: 1999, expire: true, value: 3, held: 2},
		{name: "a retry counts once", operations: []counter.Operation{held("order-1", 1000, take(2))}, value: 3, held: 2},
		{name: "it is renewed", operations: []counter.Operation{held("order-1", 5000, take(2))}, timeMs: 2000, expire: true, value: 3, held: 2},
		{name: "more", operations: []counter.Operation{held("order-1", 1000, take(4))}, value: 1, held: 4, events: []string{"decrease 1 2 order-1"}},
		{name: "fewer", operations: []counter.Operation{held("order-1", 1000, take(1))}, value: 4, held: 1, events: []string{"decrease 4 -1 order-1"}},
		{name: "as many as there are", operations: []counter.Operation{held("order-1", 1000, take(5))}, value: 0, held: 5, events: []string{"decrease 0 3 order-1"}},
		{name: "one too many", operations: []counter.Operation{held("order-1", 1000, take(6))}, value: 3, held: 2, code: counter.OutOfBounds},
		{name: "as many as fit", operations: []counter.Operation{clamped(held("order-1", 1000, take(9)))}, value: 0, held: 5, events: []string{"decrease 0 3 order-1"}},
		{name: "another hold", operations: []counter.Operation{held("order-2", 1000, take(3))}, value: 0, held: 2, events: []string{"decrease 0 3 order-2"}},
		{name: "the same hold of an increase", operations: []counter.Operation{held("order-1", 1000, increase("g", by("seats", 1)))}, value: 6, held: -1, events: []string{"increase 6 3 order-1"}},
		{name: "confirmed", operations: []counter.Operation{confirm("g", "order-1")}, timeMs: 9000, expire: true, value: 3, held: noHold, events: []string{"confirm 3 0 order-1"}},
		{name: "released", operations: []counter.Operation{release("g", "order-1")}, value: 5, held: noHold, events: []string{"increase 5 2 order-1"}},
		{name: "released twice", operations: []counter.Operation{release("g", "order-1"), release("g", "order-1")}, value: 5, held: noHold, events: []string{"increase 5 2 order-1"}},
		{name: "confirmed after it was released", operations: []counter.Operation{release("g", "order-1"), confirm("g", "order-1")}, value: 3, held: 2, code: counter.HoldNotFound},
		{name: "no such hold", operations: []counter.Operation{confirm("g", "order-2")}, value: 3, held: 2, code: counter.HoldNotFound},
		{name: "no such group", operations: []counter.Operation{confirm("h", "order-1")}, value: 3, held: 2, code: counter.HoldNotFound},
		{name: "set leaves it", operations: []counter.Operation{set("g", by("seats", 100))}, timeMs: 2000, expire: true, value: 102, held: noHold,
			events: []string{"set 100 0 ", "increase 102 2 order-1"}},
		{name: "a new counter has none", operations: []counter.Operation{remove("g", "seats"), set("g", by("seats", 100))}, timeMs: 2000, expire: true, value: 100, held: noHold,
			events: []string{"delete 0 0 ", "set 100 0 "}},
		{name: "a refusal brings all back", operations: []counter.Operation{held("order-1", 9000, take(1)), release("g", "order-1"), held("order-1", 9000, take(1)), remove("g"), onlyIf(7, set("g", by("seats", 1)))},
			value: 3, held: 2, code: counter.RevisionMismatch},
	} {
		t.Run(c.name, func(t *testing.T) {
			var p published
			n := newNode(t, fsm.Config{Publisher: &p})
			n.apply(at(1000, mutation(set("g", by("seats", 5)))))
			n.apply(at(1000, mutation(held("order-1", 1000, take(2)))))
			p.events = nil
			if len(c.operations) > 0 {
				request := at(1000, under("k", mutation(c.operations...)))
				applied := n.apply(request)
				if got := codeOf(applied); got != c.code {
					t.Errorf("applied = %+v, %v, want %q", applied.Result, applied.Err, c.code)
				}
				wantApplied(t, "the retry", n.apply(request), replayOf(applied))
			}
			if c.expire {
				n.apply(at(c.timeMs, expireUpTo(100)))
			}
			if got := n.Read("g", []string{"seats"}).Counters; len(got) != 1 || got[0].Value != c.value {
				t.Errorf("the seats are %v, want %d", got, c.value)
			}
			holder := int64(noHold)
			for _, h := range n.Holds("g", "", 10).Holds {
				if h.ID == "order-1" {
					holder = -h.Amount
				}
			}
			if holder != c.held {
				t.Errorf("order-1 holds %d, want %d", holder, c.held)
			}
			var events []string
			for _, e := range p.events {
				events = append(events, fmt.Sprint(e.Kind, " ", e.Value, " ", e.Delta, " ", e.Hold))
			}
			if !slices.Equal(events, c.events) {
				t.Errorf("events %q, want %q", events, c.events)
			}
		})
	}
}

func codeOf(applied *fsm.Applied) counter.Code {
	if applied.Err != nil {
		return applied.Err.Code
	}
	return ""
}

// TestHeartbeatsChangeNothing: renewing a hold has no events, and conditions on the group stay
// true.
func TestHeartbeatsChangeNothing(t *testing.T) {
	var p published
	n := newNode(t, fsm.Config{Publisher: &p})
	beat := held("browser", 45_000, increase("room", by("viewers", 1)))
	n.mutate(beat)
	for range 10 {
		n.time += 30_000
		n.mutate(beat)
		n.apply(expireUpTo(100))
	}
	if len(p.events) != 1 {
		t.Errorf("events %+v", p.events)
	}
	wantReading(t, n, "room", 1, by("viewers", 1))
	n.time += 45_000
	n.apply(expireUpTo(100))
	wantReading(t, n, "room", n.index, by("viewers", 0))
}

// TestUndoingNeverFails: a hold can be undone even if the counter is at the limit of an int64.
func TestUndoingNeverFails(t *testing.T) {
	n := newNode(t, fsm.Config{})
	n.mutate(held("h", 1000, increase("g", by("a", 5))), held("h", 1000, decrease("g", by("b", 5))))
	n.mutate(set("g", by("a", math.MinInt64+1), by("b", math.MaxInt64-1)))
	n.time += 1000
	n.apply(expireUpTo(100))
	wantReading(t, n, "g", n.index, by("a", math.MinInt64), by("b", math.MaxInt64))
	if applied := n.mutate(held("h", 1000, decrease("g", by("a", math.MinInt64)))); codeOf(applied) != counter.OutOfRange {
		t.Errorf("a hold that cannot be undone: %+v", applied)
	}
}

// TestHoldsEndWithTheirCounter: deleting a counter ends its holds, and those of other counters
// stay.
func TestHoldsEndWithTheirCounter(t *testing.T) {
	n := newNode(t, fsm.Config{})
	before := n.Bytes()
	hold := func() {
		n.mutate(held("h", 60_000, increase("g", by("a", 1), by("b", 1))))
		for i := range 500 {
			n.mutate(held(fmt.Sprint("h", i), 60_000, increase("g", by("a", 1))))
		}
	}
	wantHolds := func(want int) {
		t.Helper()
		if got := n.Holds("g", "", 1000); len(got.Holds) != want {
			t.Errorf("%d holds, want %d", len(got.Holds), want)
		}
	}
	hold()
	wantHolds(502)
	n.mutate(remove("g", "a"))
	wantHolds(1)
	hold()
	n.mutate(expiring(1000, set("g", by("a", 1))))
	n.time += 1000
	n.apply(expireUpTo(1))
	wantHolds(1)
	n.mutate(remove("g"))
	wantHolds(0)
	if n.Bytes() != before || n.NextDeadline() != math.MaxInt64 {
		t.Errorf("%d bytes are left, want %d; the next deadline is %d", n.Bytes(), before, n.NextDeadline())
	}
}

// TestNewHoldsNeedMemory: renewing a hold needs no memory, so it still works when the state is
// full.
func TestNewHoldsNeedMemory(t *testing.T) {
	n := newNode(t, fsm.Config{})
	n.mutate(held("known", 1000, increase("g", by("a", 1))))
	for id, want := range map[string]bool{"known": true, "new": false} {
		m := mutation(held(id, 1000, increase("g", by("a", 1)))).Mutation
		if got := n.HasAll(&m, 0); got != want {
			t.Errorf("%s: %t, want %t", id, got, want)
		}
	}
}

// TestHoldsInPages reads all holds of a group in pages, and those of no other group.
func TestHoldsInPages(t *testing.T) {
	n := newNode(t, fsm.Config{})
	for i := range 50 {
		n.mutate(held(fmt.Sprint("hold ", i), 60_000, decrease("g", by(fmt.Sprint("k", i%3), int64(i)))))
		n.mutate(held(fmt.Sprint("hold ", i), 60_000, increase(fmt.Sprint("g", i), by("k", 1))))
	}
	seen := map[string]counter.Hold{}
	cursor := ""
	for pages := 1; ; pages++ {
		page := n.Holds("g", cursor, 7)
		for _, h := range page.Holds {
			seen[h.ID] = h
		}
		if cursor = page.Cursor; !page.More {
			if pages != 8 || len(page.Holds) != 1 || page.Revision != n.index {
				t.Errorf("page %d has %d holds at revision %d", pages, len(page.Holds), page.Revision)
			}
			break
		}
	}
	if len(seen) != 50 || seen["hold 49"] != (counter.Hold{ID: "hold 49", Key: "k1", Amount: -49, ExpiresMs: n.time - 1 + 60_000}) {
		t.Errorf("%d holds, the last is %+v", len(seen), seen["hold 49"])
	}
	if page := n.Holds("none", "", 7); len(page.Holds) != 0 || page.More {
		t.Errorf("holds of no group: %+v", page)
	}
}

// TestHoldsInSnapshot compares a snapshot with a golden file, and checks that a restored node
// continues in the same way.
func TestHoldsInSnapshot(t *testing.T) {
	n := newNode(t, fsm.Config{})
	n.apply(at(500, raise(2)))
	n.apply(at(1000, mutation(held("order-1", 1000, decrease("show", by("seats", 2))), held("order-2", 2000, decrease("show", by("seats", 3))))))
	n.apply(at(1000, under("k", mutation(held("browser-7", 3000, increase("room", by("viewers", 1)))))))
	data := persist(t, n.Machine)
	golden(t, "snapshot-v2-holds", data)
	restored := newNode(t, fsm.Config{})
	if err := restore(restored.Machine, data); err != nil {
		t.Fatal(err)
	}
	restored.index = n.index
	for _, m := range []*node{n, restored} {
		m.apply(at(2000, expireUpTo(1)))
		m.apply(at(2000, mutation(confirm("show", "order-2"))))
		m.apply(at(4000, expireUpTo(9)))
		wantReading(t, m, "show", 4, by("seats", -3))
		wantReading(t, m, "room", 6, by("viewers", 0))
	}
	wantEqualMachines(t, restored.Machine, n.Machine)
}

// TestSaturatedUndoReportsItsDelta: an event says by how much the counter really changed.
func TestSaturatedUndoReportsItsDelta(t *testing.T) {
	var p published
	n := newNode(t, fsm.Config{Publisher: &p})
	n.mutate(held("h", 1000, increase("g", by("a", 5))), held("h", 1000, decrease("g", by("b", 5))))
	n.mutate(set("g", by("a", math.MinInt64+1), by("b", math.MaxInt64-2)))
	p.events = nil
	n.mutate(release("g", "h"))
	if len(p.events) != 2 || p.events[0].Delta != 1 || p.events[1].Delta != 2 {
		t.Errorf("events %+v, want the deltas 1 and 2", p.events)
	}
}

// TestRefusedSmallerHoldNamesItsBound: a smaller hold of a decrease raises the counter.
func TestRefusedSmallerHoldNamesItsBound(t *testing.T) {
	n := newNode(t, fsm.Config{})
	n.mutate(held("h", 60_000, decrease("g", by("seats", 5))), set("g", by("seats", 9)))
	smaller := held("h", 60_000, atMost(10, decrease("g", by("seats", 1))))
	for want, o := range map[string]counter.Operation{"the bound 10,": smaller, "the bound 2 or 10,": atLeast(2, smaller)} {
		if err := n.mutate(o).Err; err == nil || !strings.Contains(err.Detail, want) || strings.Contains(err.Detail, "smaller") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// TestRefusedBatchesDoNotRestoreManyHolds: the cost of a batch that deletes a counter and is then
// refused does not depend on the number of holds. A user could repeat it to keep all nodes busy.
func TestRefusedBatchesDoNotRestoreManyHolds(t *testing.T) {
	const holds = 1000
	n := newNode(t, fsm.Config{})
	for i := range holds {
		n.mutate(held(fmt.Sprint(i), 60_000, increase("g", by("a", 1))))
	}
	again := held("7", 60_000, increase("g", by("a", 5)))
	allocations := testing.AllocsPerRun(5, func() {
		if applied := n.mutate(remove("g"), again, confirm("g", "8")); codeOf(applied) != counter.HoldNotFound {
			t.Errorf("a hold of the deleted counter is confirmed: %+v", applied)
		}
	})
	if left := len(n.Holds("g", "", holds).Holds); allocations > holds/5 || left != holds {
		t.Errorf("%v allocations, and %d holds are left", allocations, left)
	}
	n.mutate(remove("g"), held("new", 60_000, increase("g", by("a", 1))), remove("g"), again, again, release("g", "9"))
	wantReading(t, n, "g", n.index, by("a", 5))
	if left := n.Holds("g", "", holds).Holds; len(left) != 1 || left[0].ID != "7" || left[0].Amount != 5 {
		t.Errorf("the holds of the new counter are %+v", left)
	}
}

// TestHoldExpiresOnAllCountersAtOnce: if many holds are due, they need several commands. Between
// two of them, a client must not be able to confirm a hold that is undone on some counters.
func TestHoldExpiresOnAllCountersAtOnce(t *testing.T) {
	// begin makes three holds on two counters, and lets the first of several commands undo them.
	begin := func(level fsm.Level) *node {
		n := newNode(t, fsm.Config{})
		n.apply(raise(level))
		both := decrease("g", by("seats", 1), by("snacks", 1))
		n.mutate(held("h1", 1000, both), held("h2", 1000, both), held("h3", 1000, both), held("h1", 9000, decrease("g", by("later", 1))))
		n.time += 1000
		n.apply(expireUpTo(3))
		return n
	}
	n := begin(3)
	wantReading(t, n, "g", n.index, by("later", -1), by("seats", -1), by("snacks", -1))
	if applied := n.mutate(confirm("g", "h2")); codeOf(applied) != counter.HoldNotFound {
		t.Errorf("a hold that was undone is confirmed: %+v", applied.Result)
	}
	if applied := n.mutate(confirm("g", "h3")); applied.Err != nil || applied.Result.Outcomes[0].EndedHolds != 2 {
		t.Errorf("the last hold is not confirmed on both counters: %+v", applied)
	}

	// Entries of level 2 keep their meaning, or nodes with different builds would diverge.
	n = begin(2)
	wantReading(t, n, "g", n.index, by("later", -1), by("seats", 0), by("snacks", -3))
}
