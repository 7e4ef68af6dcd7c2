package fsm_test

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"testing"

	"tally/counter"
	"tally/fsm"
)

// TestLawsForShares applies each log at level 8 and at level 9.
func TestLawsForShares(t *testing.T) {
	do := func(timeMs int64, operations ...counter.Operation) fsm.Command {
		return at(1000+timeMs, mutation(operations...))
	}
	type log = []fsm.Command
	const tenMinutes = 600 * second
	up := func(amount int64) counter.Operation { return increase("g", by("a", amount)) }
	down := func(amount int64) counter.Operation { return decrease("g", by("a", amount)) }
	to := func(value int64) counter.Operation { return set("g", by("a", value)) }
	vote := func(user string, amount int64) counter.Operation { return contribute(user, "g", by("a", amount)) }
	ann, paid, freed := held("ann", 100, up(3)), confirm("g", "ann"), release("g", "ann")
	cart := held("ann", hour, increase("g", by("a", 3), by("b", 3)))
	midnight, settled := expiring(10, increase("g", by("b", 0))), confirm("g", "ann", by("a", 1), by("b", 1))
	for _, c := range []struct {
		name           string
		log            log
		level8, level9 string // level9 is "" if it is the same
	}{
		{"a set to the shown value", log{do(0, ann), do(1, to(3))}, "ok ok [{a 3}]", "ok counter_in_use [{a 3}]"},
		{"a best value that a hold hides", log{do(0, ann), do(1, keeping(counter.KeepHighest, to(2)))}, "ok ok [{a 3}]", "ok counter_in_use [{a 3}]"},
		{"a worse value beside votes", log{do(0, vote("ann", 1)), do(1, keeping(counter.KeepHighest, to(0)))}, "ok ok [{a 1}]", ""},
		{"a reset of votes that cancel out", log{do(0, vote("ann", 1), vote("bob", -1)), do(1, to(0))}, "ok ok [{a 0}]", "ok counter_in_use [{a 0}]"},
		{"a total below its votes", log{do(0, vote("ann", 3), up(2)), do(1, to(2)), do(2, to(3))}, "ok ok ok [{a 3}]", "ok counter_in_use ok [{a 3}]"},
		{"a total that rises below its votes", log{do(0, vote("ann", 3), down(2)), do(1, to(2))}, "ok ok [{a 2}]", ""},
		{"a negative total", log{do(0, vote("ann", 3)), do(1, to(-1))}, "ok ok [{a -1}]", ""},
		{"a delete of half a cart", log{do(0, cart), do(1, remove("g", "a"))}, "ok ok [{b 3}]", "ok counter_in_use [{a 3} {b 3}]"},
		{"a delete of a whole cart", log{do(0, cart, increase("g", by("c", 1))), do(1, remove("g", "a", "b"))}, "ok ok [{c 1}]", ""},
		{"a delete beside a hold", log{do(0, ann, increase("g", by("c", 1))), do(1, remove("g", "c"))}, "ok ok [{a 3}]", ""},

		{"a repeated confirm", log{do(0, ann, paid), do(1, paid)}, "ok hold_not_found [{a 3}]", "ok hold_confirmed [{a 3}]"},
		{"a release and a bill", log{do(0, ann, paid), do(1, freed, up(3))}, "ok ok [{a 6}]", "ok hold_confirmed [{a 3}]"},
		{"ten minutes after a short hold", log{do(0, ann, paid), do(tenMinutes-1, ann), do(tenMinutes, freed)}, "ok ok ok [{a 3}]", "ok hold_confirmed ok [{a 3}]"},
		{"a settlement after midnight", log{do(0, cart, midnight), do(10, settled)}, "ok counter_not_found [{a 3}]", "ok ok [{a 1}]"},
		{"midnight within the batch", log{do(0, cart), do(1, expiringAt(1, increase("g", by("b", 0))), settled)}, "ok counter_not_found [{a 3} {b 3}]", "ok ok [{a 1}]"},
		{"a renewal after midnight", log{do(0, cart, midnight), do(10, held("ann", 3*hour, up(3))), do(2*hour, settled)}, "ok ok counter_not_found [{a 3}]", "ok ok ok [{a 1}]"},
		{"a day after the old deadline", log{do(0, cart, midnight), do(10, held("ann", 48*hour, up(3))), do(25*hour, settled)}, "ok ok counter_not_found [{a 3}]", ""},
		{"a misspelt key after midnight", log{do(0, cart, midnight), do(10, confirm("g", "ann", by("aa", 1)))}, "ok counter_not_found [{a 3}]", ""},

		{"a held delivery", log{do(0, ann), do(1, atLeast(0, down(1))), do(2, paid), do(3, atLeast(0, down(1)))}, "ok ok ok ok [{a 1}]", "ok out_of_bounds ok ok [{a 2}]"},
		{"room that a hold has made", log{do(0, to(2), held("ann", 100, down(1))), do(1, atMost(2, up(1)))}, "ok ok [{a 2}]", "ok out_of_bounds [{a 1}]"},
		{"a clamp", log{do(0, to(2), ann), do(1, clamped(atLeast(0, down(9))))}, "ok ok [{a 0}]", "ok ok [{a 3}]"},
		{"a contribution", log{do(0, ann), do(1, atLeast(0, vote("bob", -1)))}, "ok ok [{a 2}]", "ok out_of_bounds [{a 3}]"},
		{"holds that cancel out", log{do(0, to(1), ann, held("bob", 100, down(1))), do(1, atLeast(0, down(1)))}, "ok ok [{a 2}]", "ok out_of_bounds [{a 3}]"},
		{"a hold that shrinks", log{do(0, ann), do(1, held("ann", 100, atLeast(0, up(1))))}, "ok ok [{a 1}]", ""},
		{"holds beyond an int64", log{do(0, to(-math.MaxInt64), held("ann", 100, up(math.MaxInt64)), held("bob", 100, up(math.MaxInt64))), do(1, atLeast(0, down(1)))},
			fmt.Sprintf("ok ok [{a %d}]", math.MaxInt64-1), fmt.Sprintf("ok out_of_bounds [{a %d}]", math.MaxInt64)},
	} {
		for level, want := range map[fsm.Level]string{8: c.level8, 9: cmp.Or(c.level9, c.level8)} {
			if got := resultsOf(t, level, c.log); got != want {
				t.Errorf("%s at level %d: got %s, want %s", c.name, level, got, want)
			}
		}
	}
}

// TestSumsOfManyShares lets a counter grow beyond the size from which its sums are kept, and shrink again.
// A refused delete and a snapshot come after each step.
func TestSumsOfManyShares(t *testing.T) {
	n := newestNode(t, fsm.Config{})
	n.mutate(set("g", by("a", 5), by("votes", 1000)))
	step := func(shares int64, operations ...counter.Operation) {
		t.Helper()
		n.mutate(operations...)
		wantCode(t, "the delete", n.apply(mutation(remove("g"), confirm("g", "none"))), counter.HoldNotFound)
		if shares%7 == 0 {
			restoreFrom(t, n, n)
		}
		sale := n.apply(mutation(clamped(atLeast(0, decrease("g", by("a", 1000)))), increase("g", by("a", 5))))
		if got := sale.Result.Outcomes[0].Applied["a"]; got != 5 {
			t.Fatalf("beside %d holds, %d of 5 are sold", shares, got)
		}
		if shares > 0 {
			wantCode(t, "below the sum", n.apply(mutation(set("g", by("votes", 2*shares-1)))), counter.CounterInUse)
			wantCode(t, "at the sum", n.apply(mutation(set("g", by("votes", 2*shares)), set("g", by("votes", 1000)))), "")
		}
	}
	const count = 80
	for i := range int64(count) {
		id := fmt.Sprint(i)
		n.mutate(held(id, hour, decrease("g", by("a", 1))), contribute(id, "g", by("votes", -1)))
		step(i+1, held(id, hour, increase("g", by("a", i))), contribute(id, "g", by("votes", 2)))
	}
	for i := range int64(count) {
		step(count-1-i, release("g", fmt.Sprint(i)), withdraw(fmt.Sprint(i), "g", "votes"))
	}
}

// TestIDsAcrossTheRiseToLevel9 compares a snapshot with a golden file. It has IDs with and without their
// groups, the key of an expired counter, and the stored refusals that are new at level 9.
func TestIDsAcrossTheRiseToLevel9(t *testing.T) {
	n := newNode(t, fsm.Config{})
	order := func(id string) counter.Operation {
		return held(id, hour, increase("g", by("a", 1), by("b", 1), by("c", 1)))
	}
	for _, level := range []fsm.Level{8, 9} {
		id := fmt.Sprint("order-", level)
		n.apply(at(1000, raise(level)))
		n.apply(at(1000, mutation(once("g", id, hour), order(id), confirm("g", id))))
	}
	n.apply(at(1000, mutation(order("open"), expiring(1, increase("g", by("c", 0))))))
	for i, o := range []counter.Operation{release("g", "order-9"), remove("g", "a"), atLeast(0, decrease("g", by("a", 3)))} {
		if err := n.apply(at(2000, under(uuidv7(2000, uint32(i)), mutation(o)))).Err; err == nil || !strings.Contains(err.Detail, "hold") {
			t.Errorf("%s: got %v, want a refusal that blames a hold", o.Kind, err)
		}
	}
	golden(t, "snapshot-v9-laws", persist(t, n.Machine))

	restoreFrom(t, n, n)
	for _, id := range []string{"order-8", "order-9"} {
		wantCode(t, id, n.apply(at(3000, mutation(once("g", id, hour)))), counter.AlreadyApplied)
		wantCode(t, id, n.apply(at(3000, mutation(release("g", id)))), counter.HoldConfirmed)
	}
	wantCode(t, "the settlement", n.apply(at(3000, mutation(confirm("g", "open", by("c", 1))))), "")
	n.apply(at(26*hour, expireUpTo(10)))
	if count := n.Contents().IDs; count != 0 {
		t.Errorf("%d IDs are left", count)
	}
}
