package fsm_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"tally/fsm"
)

// TestReplicasAgree applies one log to three machines: entry by entry, in random batches, and
// starting from a snapshot of the first. All must give the same answers and end with identical
// snapshots.
func TestReplicasAgree(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		source := newNode(t, fsm.Config{})
		log := randomLog(rt, source)
		one, batches, late := newNode(t, fsm.Config{}), newNode(t, fsm.Config{}), newNode(t, fsm.Config{})
		cut := rapid.IntRange(0, len(log)).Draw(rt, "cut")

		var answers, batchAnswers []any
		for i, entry := range log {
			if i == cut {
				restoreFrom(t, late, one)
			}
			answers = append(answers, one.Apply(entry))
		}
		if cut == len(log) {
			restoreFrom(t, late, one)
		}
		for rest := log; len(rest) > 0; {
			length := rapid.IntRange(1, len(rest)).Draw(rt, "batch")
			batchAnswers = append(batchAnswers, batches.ApplyBatch(rest[:length])...)
			rest = rest[length:]
		}
		late.ApplyBatch(log[cut:])

		if got, want := answersText(batchAnswers), answersText(answers); got != want {
			rt.Fatalf("in batches: %s\none by one: %s", got, want)
		}
		want := summary(one.Machine)
		for name, other := range map[string]*node{"in batches": batches, "from a snapshot": late} {
			if got := summary(other.Machine); got != want {
				rt.Fatalf("%s:\n%s\none by one:\n%s", name, got, want)
			}
			if !bytes.Equal(persist(t, other.Machine), persist(t, one.Machine)) {
				rt.Fatalf("%s: the snapshot differs", name)
			}
		}
	})
}

// randomLog returns a log with every type of command, configurations, and gaps for Raft's own
// entries.
func randomLog(rt *rapid.T, source *node) []*raft.Log {
	log := []*raft.Log{source.entry(fsm.Command{Type: fsm.TypeLevel, TimeMs: 1, Level: fsm.HighestLevel})}
	for range rapid.IntRange(1, 60).Draw(rt, "length") {
		source.index += rapid.Uint64Range(0, 2).Draw(rt, "gap")
		source.term += rapid.Uint64Range(0, 1).Draw(rt, "term")
		c := fsm.Command{TimeMs: rapid.Int64Range(1, 1000).Draw(rt, "time")}
		switch rapid.IntRange(0, 9).Draw(rt, "type") {
		case 0:
			c.Type, c.ClusterID = fsm.TypeTerm, rapid.SampledFrom([]string{"", "c1", "c2"}).Draw(rt, "cluster ID")
		case 1:
			ids := rapid.SampledFrom([]string{"n1", "n2", "n3"})
			c.Type, c.Member = fsm.TypeMember, fsm.Member{ID: ids.Draw(rt, "ID"), Incarnation: ids.Draw(rt, "incarnation"), Removed: rapid.Bool().Draw(rt, "removed")}
		case 2:
			c.Type, c.Level, c.Held = fsm.TypeLevel, 1, rapid.Bool().Draw(rt, "held")
		case 3:
			c.Type, c.ExpireMax = fsm.TypeExpire, rapid.Uint64Range(0, 5).Draw(rt, "expire")
		case 4:
			source.index++
			log = append(log, &raft.Log{Index: source.index, Term: source.term, Type: raft.LogConfiguration})
			continue
		default:
			c.Type, c.Mutation = fsm.TypeMutation, mutations(source.index).Draw(rt, "mutation")
		}
		log = append(log, source.entry(c))
	}
	return log
}

func restoreFrom(t *testing.T, late, from *node) {
	t.Helper()
	if err := restore(late.Machine, persist(t, from.Machine)); err != nil {
		t.Fatal(err)
	}
}

// answersText returns the answers as text, including refusals.
func answersText(answers []any) string {
	var text bytes.Buffer
	for _, answer := range answers {
		if applied, ok := answer.(*fsm.Applied); !ok {
			fmt.Fprintln(&text, answer)
		} else if applied.Err != nil {
			fmt.Fprintln(&text, applied.Err, applied.Err.Revision)
		} else {
			fmt.Fprintln(&text, applied.Result)
		}
	}
	return text.String()
}
