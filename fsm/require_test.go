package fsm_test

import (
	"reflect"
	"slices"
	"testing"

	"tally/counter"
	"tally/fsm"
	"tally/internal/state/query"
)

func require(group string, counters ...counter.Counter) counter.Operation {
	return counter.Operation{Kind: counter.Require, Group: group, Counters: counters}
}

// TestFailedConditionIsRemembered retries from a snapshot, when the condition would be met.
func TestFailedConditionIsRemembered(t *testing.T) {
	n := newNode(t, fsm.Config{})
	n.apply(at(500, raise(7)))
	n.apply(at(1000, mutation(counter.Operation{Kind: counter.Contribute, Group: "poll", Contributor: "ann", Counters: []counter.Counter{by("no", 1)}})))
	none := counter.Operation{Kind: counter.Require, Group: "poll", Contributor: "ann", All: true, Bounds: counter.Bounds{HasMin: true, HasMax: true}}
	vote := at(2000, under("vote", mutation(require("poll", by("closed", 0)), none, increase("poll", by("yes", 1)))))
	golden(t, "command-v7-require", vote.Append(nil))
	want := n.apply(vote).Err
	if want == nil || want.Code != counter.ConditionFailed || want.Key != "no" || want.Value != 1 || *want.Operation != 1 {
		t.Fatalf("the first attempt: %+v", want)
	}
	n.apply(at(2000, mutation(remove("poll"))))
	restoreFrom(t, n, n)
	want.Replayed = true
	if got := n.apply(vote).Err; !reflect.DeepEqual(got, want) {
		t.Errorf("the retry got %+v, want %+v", got, want)
	}
}

func TestFailedConditionSaysWhatItFound(t *testing.T) {
	n := newNode(t, fsm.Config{})
	n.apply(at(500, raise(7)))
	n.apply(at(1000, mutation(increase("round", by("zero", 0), by("two", 2)))))
	for key, states := range map[string][]string{ // of the first attempt and of a retry
		"two":  {"is 2", "is 2"},
		"zero": {"is 0", "is 0 or does not exist"},
		"open": {"does not exist or has expired", "is 0 or does not exist"},
	} {
		for _, state := range states {
			want := `the counter "` + key + `" of the group "round" ` + state + ", and 1 is required; nothing was changed"
			if got := n.apply(at(2000, under(key, mutation(require("round", by(key, 1)))))).Err; got == nil || got.Detail != want {
				t.Errorf("got %v, want %s", got, want)
			}
		}
	}
}

func TestIDsHaveEventsFromLevel7(t *testing.T) {
	for level, want := range map[fsm.Level][]string{6: {"increase "}, 7: {"once a", "increase "}} {
		var p published
		n := newNode(t, fsm.Config{Publisher: &p})
		n.apply(raise(level))
		wantCode(t, "a refused batch", n.mutate(once("g", "b", hour), confirm("g", "h")), counter.HoldNotFound)
		for range 2 {
			n.mutate(increase("g", by("n", 1)), once("g", "a", hour))
		}
		var got []string
		for _, e := range p.events {
			got = append(got, e.Kind.String()+" "+e.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("level %d has the events %q, want %q", level, got, want)
		}
	}
}

func TestOverdueHoldIsNotRead(t *testing.T) {
	n := newNode(t, fsm.Config{})
	n.apply(at(500, raise(7)))
	held := expiring(second, increase("g", by("a", 2)))
	held.Hold = "h"
	n.apply(at(1000, mutation(held)))
	for _, timeMs := range []int64{1999, 2000} {
		n.apply(at(timeMs, mutation(increase("other", by("a", 1)))))
		result := n.Query([]query.Part{{Kind: query.Hold, Group: "g", Hold: "h"}}).Results[0]
		if found := result.Err == nil; found != (timeMs < 2000) {
			t.Errorf("at %d: %+v, %v", timeMs, result.Hold, result.Err)
		}
	}
}
