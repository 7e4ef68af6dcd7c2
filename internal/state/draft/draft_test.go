package draft_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"tally/counter"
	"tally/fsm"
	"tally/internal/state/draft"
)

// machine is a state machine with a log and a clock of its own.
type machine struct {
	*fsm.Machine
	index uint64
	nowMs int64
}

func (m *machine) apply(command fsm.Command) *fsm.Applied {
	m.index++
	command.TimeMs = m.nowMs
	return m.Apply(&raft.Log{Index: m.index, Term: 1, Type: raft.LogCommand, Data: command.Append(nil)}).(*fsm.Applied)
}

func (m *machine) mutate(decision *counter.Decision, operations ...counter.Operation) *fsm.Applied {
	return m.apply(fsm.Command{Type: fsm.TypeMutation, Mutation: counter.Mutation{Operations: operations, Decision: decision}})
}

// drawOperation returns one of the operations that Draft.Apply takes.
func drawOperation(t *rapid.T, nowMs int64) counter.Operation {
	o := counter.Operation{
		Kind:  rapid.SampledFrom([]counter.Kind{counter.Set, counter.Increase, counter.Decrease, counter.Delete}).Draw(t, "kind"),
		Group: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "group"),
	}
	// There are a few more keys than a group can have.
	first, count := rapid.IntRange(0, 4).Draw(t, "first"), rapid.SampledFrom([]int{1, 1, 2, counter.GroupCountersMax - 1}).Draw(t, "count")
	values := rapid.SampledFrom([]int64{0, 1, -1, 7, math.MaxInt64, math.MinInt64})
	for i := range count {
		if key := fmt.Sprint("k", first+count-i); o.Kind == counter.Delete {
			o.Keys = append(o.Keys, key)
		} else {
			o.Counters = append(o.Counters, counter.Counter{Key: key, Value: values.Draw(t, "value")})
		}
	}
	if o.Kind != counter.Delete {
		o.Inherit = rapid.Bool().Draw(t, "inherit")
		o.Expiry = rapid.SampledFrom([]counter.Expiry{
			{}, {Rule: counter.ExpireNever}, {Rule: counter.ExpireAt, Ms: nowMs + 1}, {Rule: counter.ExpireAt, Ms: nowMs + 3},
		}).Draw(t, "expiry")
	} else if o.All = rapid.Bool().Draw(t, "all"); o.All {
		o.Keys = nil
	}
	return o
}

// describe returns what the reply to a command can show of an outcome.
func describe(outcome counter.Outcome, refusal *counter.Error) string {
	if refusal != nil {
		return string(refusal.Code)
	}
	return fmt.Sprint(outcome.Counters, outcome.Created, len(outcome.Deleted), outcome.DeletedCount)
}

// TestAgainstTheStateMachine gives random operations to a draft, and one by one to a state machine.
// A second state machine gets what the leader would propose. All three must agree.
func TestAgainstTheStateMachine(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var stepwise, decided machine
		for _, m := range []*machine{&stepwise, &decided} {
			m.Machine, m.nowMs = fsm.NewMachine(fsm.Config{}), 1000
			m.apply(fsm.Command{Type: fsm.TypeTerm, ClusterID: "c", Level: fsm.HighestLevel})
		}
		for range rapid.IntRange(1, 8).Draw(t, "transactions") {
			nowMs := decided.nowMs + rapid.Int64Range(0, 2).Draw(t, "wait")
			stepwise.nowMs, decided.nowMs = nowMs, nowMs
			d := &draft.Draft{NowMs: nowMs, Source: func(group string) counter.Reading { return decided.Read(group, nil) }}
			for range rapid.IntRange(1, 8).Draw(t, "operations") {
				o, kept := drawOperation(t, nowMs), len(d.Operations)
				got := describe(d.Apply(o))
				if rapid.IntRange(0, 5).Draw(t, "roll back") == 5 {
					d.RollBack(kept)
					continue
				}
				applied := stepwise.mutate(nil, o)
				if want := describe(append(applied.Result.Outcomes, counter.Outcome{})[0], applied.Err); got != want {
					t.Fatalf("%+v: the draft says %s, the state machine %s", o, got, want)
				}
			}
			decision := &counter.Decision{}
			for _, g := range d.Groups {
				decision.Premises = append(decision.Premises, counter.Premise{Group: g.Before.Group, Aspect: g.Aspect, Digest: g.Before.Digest(g.Aspect)})
			}
			if err := decided.mutate(decision, d.Operations...).Err; err != nil {
				t.Fatalf("the decision is refused: %v", err)
			}
			stepwise.mutate(&counter.Decision{}) // brings its time up to date
			for _, g := range d.Groups {
				for _, m := range []*machine{&stepwise, &decided} {
					if want := m.Read(g.After.Group, nil); g.After.Digest(counter.AspectValues) != want.Digest(counter.AspectValues) {
						t.Fatalf("the draft has %+v, the state machine %+v", g.After, want)
					}
				}
			}
		}
	})
}
