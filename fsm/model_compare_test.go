package fsm_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"tally/counter"
	"tally/fsm"
)

// TestAgainstTheModel applies random mutations to a machine and to the model and compares all
// answers and reads.
func TestAgainstTheModel(t *testing.T) {
	compareWithModel(t, false, "", counter.OutOfRange, counter.OutOfBounds, counter.TooManyCounters, counter.RevisionMismatch, counter.HoldNotFound, counter.CounterNotFound, counter.AlreadyApplied, counter.ConditionFailed)
}

func TestContestedCountersAgainstTheModel(t *testing.T) {
	compareWithModel(t, true, "", counter.CounterInUse, counter.HoldConfirmed, counter.InvalidRequest)
}

// examplesMax is how many fixed seeds a test tries before it decides that the generators never make a case.
const examplesMax = 5000

// compareWithModel also fails unless each of the codes has occurred. With contested, most mutations
// consist of contestedOperations.
func compareWithModel(t *testing.T, contested bool, codes ...counter.Code) {
	applied, refused := map[counter.Code]int{}, 0
	compare := func(rt *rapid.T) {
		n := newNode(t, fsm.Config{})
		level := rapid.SampledFrom([]fsm.Level{fsm.HighestLevel, fsm.HighestLevel, fsm.HighestLevel, 8, 7, 4}).Draw(rt, "level")
		n.apply(fsm.Command{Type: fsm.TypeLevel, TimeMs: 1, Level: level})
		m := model{level: level, revision: 1, timeMs: 1, groups: map[string]modelGroup{}, ids: map[[2]string]int64{}, confirmed: map[[2]string]int64{}, lapsed: map[[2]string]int64{}}
		var timed []counter.Operation // those that may have set a deadline
		for range rapid.IntRange(1, 40).Draw(rt, "length") {
			mutation := mutations(m.revision).Draw(rt, "mutation")
			if m.revision == 1 && rapid.Bool().Draw(rt, "full") {
				mutation = fullGroup()
			}
			m.revision++
			m.timeMs += rapid.Int64Range(0, 5).Draw(rt, "time")
			if rapid.IntRange(0, 19).Draw(rt, "pause") == 19 { // some of the absolute deadlines become stale
				m.timeMs = max(m.timeMs, 15_050)
			}
			if next := n.NextDeadline(); next != math.MaxInt64 && !contested && rapid.Bool().Draw(rt, "aim") {
				m.timeMs = max(m.timeMs, next+rapid.Int64Range(-1, 1).Draw(rt, "beside the deadline"))
				mutation.Operations[0] = rapid.SampledFrom(timed).Draw(rt, "again")
			}
			if holds := n.Holds(mutation.Operations[0].Group, "", 100).Holds; len(holds) > 0 && rapid.Bool().Draw(rt, "settle") {
				h := rapid.SampledFrom(holds).Draw(rt, "settled hold") // a random confirm rarely names a held counter
				mutation.Operations[0] = confirm(mutation.Operations[0].Group, h.ID, by(h.Key, values.Draw(rt, "used")&math.MaxInt64))
			}
			if contested && rapid.IntRange(0, 9).Draw(rt, "random") < 9 {
				mutation.Operations = rapid.SliceOfN(contestedOperations, 1, len(mutation.Operations)).Draw(rt, "contested operations")
			}
			for _, o := range mutation.Operations {
				if o.Expiry.Ms != 0 {
					timed = append(timed, o)
				}
			}
			if rapid.IntRange(0, 4).Draw(rt, "expire") == 0 {
				n.apply(fsm.Command{Type: fsm.TypeExpire, TimeMs: m.timeMs, ExpireMax: 1000})
				for id := range m.copy() {
					m.expireHolds(id)
					m.expire(id)
				}
				compareReadings(rt, n, &m)
				continue
			}
			got := n.apply(fsm.Command{Type: fsm.TypeMutation, TimeMs: m.timeMs, Mutation: mutation})
			outcomes, code, operation := m.apply(mutation)
			applied[code]++
			for _, o := range outcomes {
				if o.Refused != nil {
					refused++
				}
			}
			switch {
			case code != "" && (got.Err == nil || !errors.Is(got.Err, code) || mutation.Batch && *got.Err.Operation != operation):
				rt.Fatalf("applied = %+v, want %s of operation %d", got, code, operation)
			case code == counter.OutOfBounds && got.Err.ExpiresMs != m.refusedExpiresMs:
				rt.Fatalf("the refusal has the expiry %d, want %d", got.Err.ExpiresMs, m.refusedExpiresMs)
			case code == "" && (got.Err != nil || !equalOutcomes(got.Result.Outcomes, outcomes)):
				rt.Fatalf("applied = %+v, %v, want %+v", got.Result, got.Err, outcomes)
			}
			compareReadings(rt, n, &m)
			compareHolds(rt, n, &m)
		}
	}
	rapid.Check(t, compare)
	// Some codes are so rare that a random seed, or the fewer runs of -short, can miss them.
	more := rapid.Custom(func(rt *rapid.T) bool { compare(rt); return true })
	isMissing := func(code counter.Code) bool { return applied[code] == 0 }
	for seed := 0; seed < examplesMax && (refused == 0 || slices.ContainsFunc(codes, isMissing)); seed++ {
		more.Example(seed)
	}
	for _, code := range codes {
		if isMissing(code) {
			t.Errorf("no mutation ended with %q: the test does not test", code)
		}
	}
	if refused == 0 {
		t.Error("no independent operation was refused: the test does not test")
	}
}

// compareHolds compares the deadlines of the holds that the machine lists.
func compareHolds(t *rapid.T, n *node, m *model) {
	for id, g := range m.groups {
		for _, h := range n.Holds(id, "", 100).Holds {
			if want := g.holds[modelHoldName{key: h.Key, id: h.ID}].deadlineMs; h.ExpiresMs != want {
				t.Fatalf("%s has %+v, want the deadline %d", id, h, want)
			}
		}
	}
}

func compareReadings(t *rapid.T, n *node, m *model) {
	for _, group := range []string{"a", "b", "c"} {
		want := m.reading(group)
		if got := n.Read(group, nil); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("Read(%s) = %+v, want %+v", group, got, want)
		}
		for _, c := range want.Counters {
			if got := n.Read(group, []string{c.Key}); len(got.Counters) != 1 || got.Counters[0] != c {
				t.Fatalf("Read(%s, %s) = %+v, want %v", group, c.Key, got, c)
			}
		}
	}
	alive := 0
	for id := range m.groups {
		alive += min(1, len(m.alive(id).counters))
	}
	if got := n.List("", "", 10, false).Groups; len(got) != alive {
		t.Fatalf("List = %+v, want %d groups", got, alive)
	}
}
