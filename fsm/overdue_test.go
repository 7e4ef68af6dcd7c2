package fsm_test

import (
	"fmt"
	"testing"

	"tally/counter"
	"tally/fsm"
)

// TestChangesAtADeadline applies each change just before and at the deadline of a hold of 2 and a
// contribution of 5, which no TypeExpire command has undone. Level 4 keeps its rules.
func TestChangesAtADeadline(t *testing.T) {
	atMost8 := with(increase("g", by("a", 8)), func(o *counter.Operation) { o.Bounds = counter.Bounds{}.WithMax(8) })
	for name, test := range map[string]struct {
		change        counter.Operation
		before, after string // the refusal, and the counter when all deadlines have passed
	}{
		"the same user":     {expiring(hour, give("ann", "g", by("a", 7))), " 12", " 7"},
		"a set":             {set("g", by("a", 3)), " -4", " 3"},
		"a bound":           {atMost8, "out_of_bounds 0", " 8"},
		"a confirmation":    {confirm("g", "h"), " 2", "hold_not_found 0"},
		"a condition":       {onlyIf(2, set("g", by("a", 3))), " -4", "revision_mismatch 0"},
		"a longer deadline": {expiring(hour, give("ann", "g", by("a", 0))), " 5", " 0"},
	} {
		for _, when := range []struct {
			level fsm.Level
			ms    int64
			want  string
		}{{5, 99, test.before}, {5, 100, test.after}, {4, 100, test.before}} {
			n := newNode(t, fsm.Config{})
			n.apply(raise(when.level))
			n.mutate(held("h", 100, increase("g", by("a", 2))), expiring(100, give("ann", "g", by("a", 5))))
			var code counter.Code
			if err := n.apply(at(n.time+when.ms, mutation(test.change))).Err; err != nil {
				code = err.Code
			}
			n.apply(at(n.time+200, expireUpTo(10)))
			if got := fmt.Sprintf("%s %d", string(code), n.Read("g", nil).Counters[0].Value); got != when.want {
				t.Errorf("%s after %d ms at level %d: got %q, want %q", name, when.ms, when.level, got, when.want)
			}
		}
	}
}

const hour = 60 * minute

func TestLaterOperationsDoNotSeePassedDeadlines(t *testing.T) {
	n := newestNode(t, fsm.Config{})
	n.mutate(expiringAt(1, set("g", by("a", 5))), increase("g", by("a", 7)),
		expiringAt(1, give("ann", "g", by("b", 5))), give("ann", "g", by("b", 7)))
	n.apply(expireUpTo(10))
	wantReading(t, n, "g", 2, by("a", 7), by("b", 7))
}

// A deadline that a transaction sets can pass on the way to the log. Its reply is already fixed, so its
// later operations must not create the counters anew, without an expiry.
func TestTransactionOutlivesItsOwnDeadline(t *testing.T) {
	n := newestNode(t, fsm.Config{})
	deadline := n.time + 100
	c := n.decided(counter.AspectValues, expiringAt(deadline, set("g", by("a", 5))), increase("g", by("a", 1)))
	if err := n.apply(at(deadline, c)).Err; err != nil {
		t.Fatal(err)
	}
	if found := n.Read("g", nil).Counters; len(found) > 0 {
		t.Errorf("got %v, want the counter to have expired", found)
	}
}

// A transaction that has read an overdue share fails, even if it changes only another group. One
// that has read with ReadAt succeeds.
func TestPremisesAtADeadline(t *testing.T) {
	for aspect, holds := range map[counter.Aspect]bool{counter.AspectShape: true, counter.AspectValues: false, counter.AspectRevision: false} {
		n := newestNode(t, fsm.Config{})
		n.mutate(expiring(100, give("ann", "g", by("a", 5))))
		if err := n.apply(at(n.time+100, n.decided(aspect, set("effect", by("a", 1))))).Err; holds != (err == nil) {
			t.Errorf("aspect %d: %v", aspect, err)
		}
	}
	n := newestNode(t, fsm.Config{})
	n.mutate(expiring(100, give("ann", "g", by("a", 5))), held("h", 99, decrease("g", by("a", 2), by("b", 1))), expiring(101, give("bob", "g", by("a", 1))))
	c, found := n.decided(counter.AspectValues), n.ReadAt("g", n.time+100)
	c.Mutation.Decision.Premises[0].Digest = found.Digest(counter.AspectValues)
	if err := n.apply(at(n.time+100, c)).Err; err != nil {
		t.Errorf("after reading %v: %v", found.Counters, err)
	}
	wantReading(t, n, "g", n.index, by("a", 1), by("b", 0))
}

// viewers adds contributions of 1 that expire at the given time.
func (n *node) viewers(group string, count int, ms int64) {
	var list []counter.Operation
	for i := range count {
		list = append(list, expiringAt(ms, contribute(fmt.Sprint("u", i), group, by("a", 1))))
	}
	n.mutate(list...)
}

// A mutation undoes at most OverdueMax shares in all its groups. With more it changes nothing, and its
// idempotency key stays unused.
func TestBacklogBoundsTheWork(t *testing.T) {
	n := newestNode(t, fsm.Config{})
	deadline := n.time + 100
	n.viewers("g", fsm.OverdueMax, deadline)
	n.viewers("h", 1, deadline)
	n.viewers("gone", 2*fsm.OverdueMax, deadline)
	n.mutate(expiringAt(deadline, increase("gone", by("a", 0))))
	plain := mutation(increase("g", by("a", 7)), increase("g", by("b", 1)), increase("h", by("a", 1)), increase("gone", by("a", 1)))
	if err := n.Backlog(&plain.Mutation, deadline-1); err != nil {
		t.Errorf("before the deadline: %v", err)
	}
	for _, c := range []fsm.Command{plain, under("k", plain), n.decided(counter.AspectShape, increase("h", by("a", 1)))} {
		foreseen := n.Backlog(&c.Mutation, deadline)
		if err := n.apply(at(deadline, c)).Err; err == nil || foreseen == nil || !fsm.IsBacklog(err) || err.Revision != 0 {
			t.Fatalf("got %v, and the leader foresaw %v", err, foreseen)
		}
		wantReading(t, n, "g", 2, by("a", fsm.OverdueMax))
	}
	n.apply(expireUpTo(1))
	if got := n.apply(under("k", plain)); got.Err != nil || got.Result.Replayed {
		t.Fatalf("with %d overdue shares: %+v", fsm.OverdueMax, got)
	}
	wantReading(t, n, "g", n.index, by("a", 7), by("b", 1))
	wantReading(t, n, "gone", n.index, by("a", 1))
}
