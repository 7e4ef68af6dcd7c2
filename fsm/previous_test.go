package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"tally/counter"
	"tally/fsm"
)

// TestEventsOfLevel10 applies each log at level 9 and at level 10. Before it, the group has the counters
// a = 1000 and b = 7.
func TestEventsOfLevel10(t *testing.T) {
	do := func(timeMs int64, operations ...counter.Operation) fsm.Command {
		return at(1000+timeMs, mutation(operations...))
	}
	type log = []fsm.Command
	expire := at(2000, expireUpTo(10))
	whole := with(set("g", by("b", 3)), func(o *counter.Operation) { o.Whole = true })
	for _, c := range []struct {
		name string
		log  log
		want string // the fields of level 10
	}{
		{"a set", log{do(1, set("g", by("b", 7), by("a", 3), by("new", 5)))}, "b was 7; a was 1000; new was 0"},
		{"a set with keep", log{do(1, keeping(counter.KeepHighest, set("g", by("a", 9), by("b", 9))))}, "b was 7"},
		{"a set of the whole group", log{do(1, whole)}, "a was 1000; b was 7"},
		{"a delete", log{do(1, remove("g", "b", "missing", "a"))}, "b was 7; a was 1000"},
		{"a delete of all", log{do(1, remove("g"))}, "a was 1000; b was 7"},
		{"a batch", log{do(1, increase("g", by("a", 1)), set("g", by("a", -4)), remove("g", "a"), set("g", by("a", 2)))}, "a was 1001; a was -4; a was 0"},
		{"an expiry", log{do(1, expiring(10, increase("g", by("a", 1), by("b", 1)))), expire}, "a was 1001; b was 8"},
		{"a set after an expiry", log{do(1, expiring(10, increase("g", by("b", 1)))), do(20, set("g", by("b", 3)))}, "b was 8; b was 0"},
		{"a hold", log{do(1, held("h", 10, increase("g", by("a", 1)))), expire}, ""},
		{"contributions", log{
			do(1, contribute("ann", "g", by("a", 5)), give("ann", "g", by("a", 2)), contribute("bob", "g", by("a", -3))),
			do(2, contribute("ann", "g", by("a", 1)), withdraw("ann", "g", "a"), contribute("bob", "g", by("a", 0))),
		}, "ann has 5; ann has 7; bob has -3; ann has 1; ann has 0; bob has 0"},
		{"a clamped contribution", log{do(1, clamped(atMost(10, give("ann", "g", by("b", 5)))))}, "ann has 3"},
		{"an expired contribution", log{do(1, expiring(10, give("ann", "g", by("b", 5)))), expire}, "ann has 5; ann has 0"},
	} {
		for level, want := range map[fsm.Level]string{9: "", 10: c.want} {
			var p published
			n := newNode(t, fsm.Config{Publisher: &p})
			n.apply(at(1000, raise(level)))
			n.apply(do(0, increase("g", by("a", 1000), by("b", 7))))
			for _, command := range c.log {
				n.apply(command)
			}
			var got []string
			for _, e := range p.events {
				if e.HasPrevious || e.Previous != 0 {
					got = append(got, fmt.Sprint(e.Key, " was ", e.Previous))
				}
				if e.HasContribution || e.Contribution != 0 {
					got = append(got, fmt.Sprint(e.Contributor, " has ", e.Contribution))
				}
			}
			if strings.Join(got, "; ") != want {
				t.Errorf("%s at level %d: got %q, want %q", c.name, level, got, want)
			}
		}
	}
}
