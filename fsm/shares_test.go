package fsm_test

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"tally/counter"
	"tally/fsm"
)

// TestRulesForShares applies each log at level 7 and at level 8.
func TestRulesForShares(t *testing.T) {
	take := func(id string, afterMs int64, key string, count int64) counter.Operation {
		return held(id, afterMs, increase("g", by(key, count)))
	}
	best := func(keep counter.Keep, score int64) counter.Operation {
		return keeping(keep, contribute("ann", "g", by("a", score)))
	}
	do := func(timeMs int64, operations ...counter.Operation) fsm.Command {
		return at(1000+timeMs, mutation(operations...))
	}
	type log = []fsm.Command
	const tenMinutes = 600 * second
	ann, paid := take("ann", 100, "a", 3), confirm("g", "ann")
	for _, c := range []struct {
		name           string
		log            log
		level7, level8 string // level8 is "" if it is the same
	}{
		{"a later line extends the hold", log{do(0, ann), do(1, take("ann", 500, "b", 1)), do(200, paid)},
			"ok ok ok [{a 0} {b 1}]", "ok ok ok [{a 3} {b 1}]"},
		{"a later line shortens the hold", log{do(0, ann), do(1, take("ann", 10, "b", 1)), do(11, paid)},
			"ok ok ok [{a 3} {b 0}]", "ok ok hold_not_found [{a 0} {b 0}]"},
		{"a refused batch moves no deadline", log{do(0, ann), do(1, take("ann", 500, "b", 1), confirm("g", "bob")), do(100, paid)},
			"ok hold_not_found hold_not_found [{a 0}]", ""},
		{"another hold keeps its deadline", log{do(0, ann), do(1, take("bob", 500, "b", 1)), do(100, paid)},
			"ok ok hold_not_found [{a 0} {b 1}]", ""},

		{"a late heartbeat", log{do(0, ann), do(1, paid), do(99, ann)}, "ok ok ok [{a 6}]", "ok ok hold_confirmed [{a 3}]"},
		{"a redelivered batch", log{do(0, ann, paid), do(1, ann, paid)}, "ok ok [{a 6}]", "ok hold_confirmed [{a 3}]"},
		{"after the group was deleted", log{do(0, ann, paid, remove("g")), do(1, ann)}, "ok ok [{a 3}]", "ok hold_confirmed []"},
		{"at the old deadline", log{do(0, ann), do(1, paid), do(100, ann)}, "ok ok ok [{a 6}]", ""},
		{"ten minutes at most", log{do(0, take("ann", hour, "a", 3)), do(1, paid), do(tenMinutes, ann), do(tenMinutes+1, ann)},
			"ok ok ok ok [{a 6}]", "ok ok hold_confirmed ok [{a 6}]"},
		{"the confirming batch starts a free hold", log{do(0, ann), do(1, paid, ann), do(2, ann), do(3, release("g", "ann")), do(4, ann)},
			"ok ok ok ok ok [{a 6}]", ""},
		{"a refused confirm", log{do(0, ann), do(1, paid, confirm("g", "bob")), do(2, ann)}, "ok hold_not_found ok [{a 3}]", ""},
		{"the ID of a once is another one", log{do(0, ann, paid), do(1, once("g", "ann", second))}, "ok ok [{a 3}]", ""},

		{"a set during a hold", log{do(0, ann), do(1, set("g", by("b", 1), by("a", 30))), do(2, release("g", "ann"))},
			"ok ok ok [{a 27} {b 1}]", "ok counter_in_use ok [{a 0}]"},
		{"a set that changes nothing", log{do(0, ann), do(1, set("g", by("a", 3), by("b", 1))), do(2, keeping(counter.KeepHighest, set("g", by("a", 2))))},
			"ok ok ok [{a 3} {b 1}]", ""},
		{"a set after the deadline", log{do(0, ann), do(100, set("g", by("a", 30)))}, "ok ok [{a 30}]", ""},
		{"a reset of votes", log{do(0, best(0, 1)), do(1, set("g", by("a", 0)))}, "ok ok [{a 0}]", "ok counter_in_use [{a 1}]"},
		{"a corrected total", log{do(0, best(0, 1)), do(1, set("g", by("a", 7)))}, "ok ok [{a 7}]", ""},
		{"delete and set", log{do(0, ann, best(0, 1)), do(1, remove("g", "a"), set("g", by("a", 0)))}, "ok ok [{a 0}]", ""},

		{"a first lowest score of 0", log{do(0, best(counter.KeepLowest, 0))}, "ok []", "invalid_request []"},
		{"a lower score of 0", log{do(0, best(counter.KeepLowest, 3)), do(1, best(counter.KeepLowest, 0))}, "ok ok [{a 3}]", "ok invalid_request [{a 3}]"},
		{"a higher score of 0", log{do(0, best(counter.KeepHighest, -3)), do(1, best(counter.KeepHighest, 0))}, "ok ok [{a -3}]", "ok invalid_request [{a -3}]"},
		{"a worse score of 0", log{do(0, best(counter.KeepLowest, -3)), do(1, best(counter.KeepLowest, 0))}, "ok ok [{a -3}]", ""},
		{"a game without points", log{do(0, best(counter.KeepHighest, 0)), do(1, best(counter.KeepHighest, 3)), do(2, best(counter.KeepHighest, 0))}, "ok ok ok [{a 3}]", ""},
	} {
		for level, want := range map[fsm.Level]string{7: c.level7, 8: cmp.Or(c.level8, c.level7)} {
			if got := resultsOf(t, level, c.log); got != want {
				t.Errorf("%s at level %d: got %s, want %s", c.name, level, got, want)
			}
		}
	}
}

// resultsOf returns the code of each mutation, and then the counters of the group "g". Every refused
// mutation is also retried.
func resultsOf(t *testing.T, level fsm.Level, log []fsm.Command) (results string) {
	t.Helper()
	n := newNode(t, fsm.Config{})
	n.apply(at(1, raise(level)))
	for i, command := range log {
		request := under(fmt.Sprint("key-", i), command)
		applied := n.apply(request)
		if applied.Err == nil {
			results += "ok "
		} else {
			results += string(applied.Err.Code) + " "
			wantApplied(t, "the retry", n.apply(request), replayOf(applied))
		}
	}
	return results + fmt.Sprint(n.Read("g", nil).Counters)
}

// TestHoldsKeepTheirDeadlinesWhenTheLevelRises: only the next write under the ID unites them.
func TestHoldsKeepTheirDeadlinesWhenTheLevelRises(t *testing.T) {
	n := newNode(t, fsm.Config{})
	n.apply(at(1, raise(7)))
	for _, id := range []string{"ann", "bob"} {
		n.apply(at(1000, mutation(held(id, 100, increase("g", by("a", 1))), held(id, 500, increase("g", by("b", 1))))))
	}
	n.apply(at(1001, raise(8)))
	n.apply(at(1002, mutation(held("bob", 900, increase("g", by("b", 1))))))
	if got, want := fmt.Sprint(n.Holds("g", "", 10).Holds), "[{ann a 1 1100} {bob a 1 1902} {ann b 1 1500} {bob b 1 1902}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	n.apply(at(1003, mutation(confirm("g", "ann"))))
	wantCode(t, "before the later deadline", n.apply(at(1499, mutation(held("ann", 100, increase("g", by("a", 1)))))), counter.HoldConfirmed)
}

// TestConfirmedIDsInSnapshot compares a snapshot with a golden file. It has the ID of a confirmed hold,
// and the stored refusals of the rules for shares.
func TestConfirmedIDsInSnapshot(t *testing.T) {
	n := newNode(t, fsm.Config{})
	n.apply(at(500, raise(8)))
	order := held("order-17", hour, decrease("show", by("seats", 2)))
	n.apply(at(1000, mutation(order, confirm("show", "order-17"), held("order-18", hour, decrease("show", by("seats", 1))))))
	for i, o := range []counter.Operation{order, set("show", by("seats", 30)), keeping(counter.KeepLowest, contribute("ann", "quiz", by("mistakes", 0)))} {
		n.apply(at(2000, under(uuidv7(2000, uint32(i)), mutation(o))))
	}
	data := persist(t, n.Machine)
	golden(t, "snapshot-v8-confirmed", data)

	restored := newNode(t, fsm.Config{})
	if err := restore(restored.Machine, data); err != nil {
		t.Fatal(err)
	}
	wantEqualMachines(t, restored.Machine, n.Machine)
	restored.index, restored.term = restored.BeginCluster("new", fsm.Member{ID: "n1", Incarnation: "i"}, time.UnixMicro(0))
	wantCode(t, "in the new cluster", restored.apply(at(3000, mutation(order))), counter.HoldConfirmed)
	restored.apply(at(601*second, expireUpTo(10)))
	if count := restored.Contents().IDs; count != 0 {
		t.Errorf("%d IDs are left after ten minutes", count)
	}
}
