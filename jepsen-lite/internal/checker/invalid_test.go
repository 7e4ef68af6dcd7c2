package checker_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/need"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/finding"
	"tally/jepsen-lite/internal/nodeconfig"
	"tally/jepsen-lite/journal"
)

// TestFalsified changes one thing in a valid run. The named checks must report it, and other checks
// may report it too.
func TestFalsified(t *testing.T) {
	need.Slow(t)
	for _, test := range []struct {
		name    string
		falsify func(t *testing.T, f *files)
		noticed []string
	}{
		{"a stale read", staleRead, []string{"real time", "linear"}},
		{"a read of a value that was never written", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "register-0", 5)
			c.Reply.Outcomes[0].Counters[0].Value = 77
		}, []string{"replay", "linear"}},
		{"a read that misses a counter", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "register-0", 5)
			c.Reply.Outcomes[0].Counters = nil
		}, []string{"replay", "linear"}},
		{"a read with another modRevision", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "register-0", 5)
			c.Reply.ModRevision--
		}, []string{"replay", "linear"}},
		{"a lost acknowledged write", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "counter-0", 4)
			f.remove(c.Reply.Revision, nodeIDs()...)
		}, []string{"replay"}},
		{"an acknowledged write with the log position of another", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "counter-0", 4)
			_, other := f.invocation(history.Increase, "ticket-0", 4)
			c.Reply.Revision = other.Reply.Revision
		}, []string{"replay"}},
		{"a write that is applied twice", func(t *testing.T, f *files) {
			again(t, f, "counter-0")
		}, []string{"replay"}},
		{"a write without a request", func(t *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "counter-0", 4)
			f.entries(c.Reply.Revision, func(line *journal.Line) {
				line.Command = recoded(t, *line, func(c *fsm.Command) { c.Mutation.RequestID = "made-up" })
			})
		}, []string{"replay"}},
		{"a write that differs from its request", func(t *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "counter-0", 4)
			f.entries(c.Reply.Revision, func(line *journal.Line) {
				line.Command = recoded(t, *line, func(c *fsm.Command) { c.Mutation.Operations[0].Counters[0].Value++ })
			})
		}, []string{"replay"}},
		{"a change with an effect, recorded as fail", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "ticket-0", 12)
			c.Type, c.Reply.Code, c.Reply.Definite = history.TypeFail, "no_leader", true
		}, []string{"replay"}},
		{"a refusal of a change that was made", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "counter-0", 4)
			c.Type, c.Reply.Code, c.Reply.Outcomes = history.TypeFail, "out_of_range", nil
		}, []string{"replay"}},
		{"a success of a change that was refused", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Set, "register-0", 2) // conditional
			c.Type, c.Reply.Code = history.TypeOK, ""
			c.Reply.Outcomes = []history.Outcome{{Group: "register-0", Counters: []history.Counter{by("r", 1)}}}
		}, []string{"replay", "linear"}},
		{"a wrong reply to a write", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Batch, "batch-0.x", 0)
			c.Reply.Outcomes[1].Counters[0].Value++
		}, []string{"replay", "linear"}},
		{"a value that wrapped around", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "edges-0", 0)
			f.entries(c.Reply.Revision, func(line *journal.Line) { line.Values = [][]int64{{-1 << 63}} })
		}, []string{"replay"}},
		{"half a batch", func(t *testing.T, f *files) {
			_, c := f.invocation(history.Batch, "batch-0.x", 3)
			f.entries(c.Reply.Revision, func(line *journal.Line) { line.Values[1][0]-- })
		}, []string{"replay"}},
		{"a node with another result", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "ticket-0", 3)
			f.entry("n2", c.Reply.Revision, func(line *journal.Line) { line.Values[0][0]++ })
		}, []string{"journals"}},
		{"a node with another entry", func(t *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "ticket-0", 3)
			f.entry("n3", c.Reply.Revision, func(line *journal.Line) {
				line.Command = recoded(t, *line, func(c *fsm.Command) { c.Mutation.Operations[0].Counters[0].Value = 5 })
			})
		}, []string{"journals"}},
		{"a node that skipped an entry", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "ticket-0", 3)
			f.remove(c.Reply.Revision, "n2")
		}, []string{"journals"}},
		{"a snapshot that lacks an entry", func(_ *testing.T, f *files) {
			lines := f.journals["n2"]
			restored := journal.Line{Restored: &counter.StateHash{Index: lines[9].Index, Hash: lines[9].Hash.Hash}}
			f.journals["n2"] = append([]journal.Line{lines[0], restored}, lines[11:]...)
		}, []string{"journals"}},
		{"a node whose log goes back", func(_ *testing.T, f *files) {
			lines := f.journals["n2"]
			restored := journal.Line{Restored: &counter.StateHash{Index: lines[9].Index, Hash: lines[9].Hash.Hash}}
			f.journals["n2"] = append(slices.Clone(lines), restored)
		}, []string{"journals"}},
		{"an entry applied twice", func(_ *testing.T, f *files) {
			f.journals["n2"] = append(f.journals["n2"], f.journals["n2"][20])
		}, []string{"journals"}},
		{"a term that goes back", func(_ *testing.T, f *files) {
			f.entries(30, func(line *journal.Line) { line.Term = 9 })
		}, []string{"journals"}},
		{"a node in another state", func(_ *testing.T, f *files) {
			f.entry("n3", 40, func(line *journal.Line) { line.Hash.Hash = "0000000000000000" })
		}, []string{"hashes"}},
		{"a snapshot with another state", func(_ *testing.T, f *files) {
			lines := f.journals["n2"]
			restored := journal.Line{Restored: &counter.StateHash{Index: lines[9].Index, Hash: "00"}}
			f.journals["n2"] = append([]journal.Line{lines[0], restored}, lines[10:]...)
		}, []string{"hashes"}},
		{"a node that shows another state", func(_ *testing.T, f *files) {
			for i := range f.history {
				if h := f.history[i].Hash; h != nil && h.Node == "n2" {
					h.Hash = "0000000000000000"
				}
			}
		}, []string{"hashes"}},
		{"a ticket returned twice", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "ticket-0", 4)
			c.Reply.Outcomes[0].Counters[0].Value--
		}, []string{"tickets", "replay", "linear"}},
		{"tickets out of order", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "ticket-0", 4)
			c.Reply.Outcomes[0].Counters[0].Value = -4
		}, []string{"tickets"}},
		{"a counter above the sum of all sent changes", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "counter-0", 4)
			c.Reply.Outcomes[0].Counters[0].Value = 10_000
		}, []string{"bounds"}},
		{"a counter below the sum of all acknowledged changes", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "counter-0", 4)
			c.Reply.Outcomes[0].Counters[0].Value -= 1
		}, []string{"bounds"}},
		{"a lost counter", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "counter-0", 4)
			c.Reply.Outcomes[0].Counters = nil
		}, []string{"bounds"}},
		{"another reply to a repeated request", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "retry-0", 2)
			c.Reply.Outcomes[0].Counters[0].Value++
		}, []string{"once", "replay"}},
		{"a repeated request whose reply is not marked as replayed", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "retry-0", 2) // the second attempt
			c.Reply.Replayed = false
		}, []string{"replay"}},
		{"a repeated request that is executed again", func(t *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "retry-0", 2) // the second attempt, replayed
			executeAgain(f, c)
		}, []string{"replay", "once"}},
		{"a repeated request without a timestamp that is executed again at once", func(t *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "retry-0", 3)
			executeAgain(f, c)
		}, []string{"replay"}},
		{"a reply to a request that was not executed", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "retry-0", 0)
			f.entries(c.Reply.Revision, func(line *journal.Line) { line.Replayed = true })
		}, []string{"replay"}},
		{"a key that expires at once", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "retry-0", 0)
			f.entries(c.Reply.Revision, func(line *journal.Line) { line.Code = "idempotency_key_expired" })
		}, []string{"replay"}},
		{"a key that is reported as used by another request", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "retry-0", 2)
			for index := range f.journals["n1"] {
				if line := f.journals["n1"][index]; line.Replayed && line.Revision == c.Reply.Revision {
					f.entries(line.Index, func(line *journal.Line) { line.Code = "idempotency_key_reused" })
					for _, id := range nodeIDs() {
						f.entry(id, line.Index, func(line *journal.Line) { line.Replayed = false })
					}
					return
				}
			}
		}, []string{"replay"}},
		{"a final sum without an acknowledged request", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "retry-0", 0)
			c.Reply.Outcomes[0].Counters[0].Value -= 2
		}, []string{"once", "replay"}},
		{"a final sum with one request too many", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "retry-0", 0)
			c.Reply.Outcomes[0].Counters[0].Value += 2
		}, []string{"once", "replay"}},
		{"real time that contradicts the log", func(_ *testing.T, f *files) {
			swapAnswers(f, "final-0")
		}, []string{"real time"}},
		{"a dropped event", func(_ *testing.T, f *files) {
			m := f.message("poll-1", 3)
			m.Events = nil
		}, []string{"watch"}},
		{"half of the events of a revision", func(_ *testing.T, f *files) {
			m := twoEvents(f)
			m.Events = m.Events[:1]
		}, []string{"watch"}},
		{"an event twice", func(_ *testing.T, f *files) {
			m := f.message("poll-1", 3)
			m.Events = append(m.Events, m.Events...)
		}, []string{"watch"}},
		{"events in another order", func(_ *testing.T, f *files) {
			m := twoEvents(f)
			m.Events[0], m.Events[1] = m.Events[1], m.Events[0]
		}, []string{"watch"}},
		{"revisions in another order", func(_ *testing.T, f *files) {
			a, b := f.message("poll-1", 3), f.message("poll-1", 4)
			*a, *b = *b, *a
		}, []string{"watch"}},
		{"an event with another value", func(_ *testing.T, f *files) {
			m := f.message("poll-1", 1)
			*m.Events[0].Value++
		}, []string{"watch"}},
		{"an event with another time", func(_ *testing.T, f *files) { f.message("poll-1", 1).Events[0].TimeMs++ }, []string{"watch"}},
		{"an event of a key that is not watched", func(_ *testing.T, f *files) {
			m := f.message("poll-2", 1)
			m.Events[0].Key = "k1"
		}, []string{"watch"}},
		{"an event of a group that is not watched", func(_ *testing.T, f *files) {
			f.message("poll-1", 1).Events[0].Group = "watch-b"
		}, []string{"watch"}},
		{"a gap after a reset", func(_ *testing.T, f *files) { f.message("poll-1", 1).Events = nil }, []string{"watch"}},
		{"a reset whose revision is not that of its state", func(_ *testing.T, f *files) {
			m := f.message("poll-1", 3)
			m.Events = []history.Event{{Type: "reset", Group: "watch-a", Revision: m.Events[0].Revision + 40}}
		}, []string{"watch"}},
		{"a reset with another state", func(_ *testing.T, f *files) {
			m := f.message("poll-1", 0)
			m.Events[0].Counters = []history.Counter{by("k0", 1)}
		}, []string{"watch"}},
		{"a reset that goes back", func(_ *testing.T, f *files) {
			m := f.message("poll-1", 6)
			m.Events = []history.Event{{Type: "reset", Group: "watch-a", Revision: 1}}
		}, []string{"watch"}},
		{"a position ahead of the events", func(_ *testing.T, f *files) {
			f.message("poll-1", 3).Position = "500"
		}, []string{"watch"}},
		{"a watcher that does not receive the last events", func(_ *testing.T, f *files) {
			m := f.message("groupPoll-3", 1)
			m.Events = m.Events[:len(m.Events)-1]
		}, []string{"watch"}},
		{"events of one revision in two messages", func(_ *testing.T, f *files) {
			m := f.message("groupPoll-3", 1)
			m.Events = slices.DeleteFunc(m.Events, func(e history.Event) bool { return e.Group == "watch-b" && e.Revision < 100 })
		}, []string{"watch"}},
		{"half of a batch in a reset", halfBatch, []string{"watch"}},
		{"an event before its change was sent", func(t *testing.T, f *files) {
			f.moveToFront("poll-1", 1)
		}, []string{"real time"}},
		{"a counter read on an empty node", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Stale, "counter-0", 3)
			c.Reply.Outcomes[0].Counters = []history.Counter{by("c", 3)}
		}, []string{"replay"}},
		{"a malformed reply to a read", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "register-0", 5)
			c.Type, c.Reply = history.TypeFail, &history.Reply{Status: 200, Error: "no JSON", Malformed: true}
		}, []string{"replay"}},
		{"a malformed reply to a change", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "ticket-0", 11)
			c.Type, c.Reply = history.TypeInfo, &history.Reply{Status: 200, Error: "no revision", Malformed: true}
		}, []string{"replay"}},
		{"a malformed message to a watcher", func(_ *testing.T, f *files) {
			last := f.history[len(f.history)-1]
			told := history.Entry{Type: history.TypeMessage, Time: last.Time, Message: &history.Message{Watcher: "stream-9", Node: "n1", Form: history.Stream, Malformed: "no JSON"}}
			f.history = append(f.history[:len(f.history)-1], told, last)
		}, []string{"watch"}},
		{"a change beyond its bounds", func(t *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "bounded-0", 4)
			c.Type, c.Reply.Code = history.TypeOK, ""
			c.Reply.Outcomes = []history.Outcome{{Group: "bounded-0", Counters: []history.Counter{by("a", 20)}}}
		}, []string{"replay", "linear"}},
		{"a refusal that names another value", func(_ *testing.T, f *files) {
			for i := range f.history {
				if r := f.history[i].Reply; r != nil && r.Code == "out_of_bounds" {
					r.Outcomes[0].Counters[0].Value++
					return
				}
			}
		}, []string{"replay", "linear"}},
		{"a wrong amount of a clamped change", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Decrease, "bounded-0", 1)
			c.Reply.Outcomes[0].Applied[0].Value++
		}, []string{"replay", "linear"}},
		{"a counter that expires later than the reply says", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "expiring-0", 0)
			c.Reply.Outcomes[0].Expires[0].Value++
		}, []string{"replay"}},
		{"a read of an expired counter", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "expiring-0", 0)
			_, later := f.invocation(history.Read, "held-0", 0)
			c.Reply.Revision = later.Reply.Revision
		}, []string{"replay"}},
		{"a hold that is renewed and counts twice", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Decrease, "held-0", 1)
			f.entries(c.Reply.Revision, func(line *journal.Line) { line.Values = [][]int64{{-5}} })
		}, []string{"replay"}},
		{"a hold that is never undone", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "held-0", 0)
			c.Reply.Outcomes[0].Counters[0].Value -= 3
		}, []string{"replay"}},
		{"a hold that was confirmed after its end", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Confirm, "held-0", 0)
			c.Type, c.Reply.Code = history.TypeOK, ""
			c.Reply.Outcomes = []history.Outcome{{Group: "held-0", EndedHolds: 1}}
		}, []string{"replay"}},
		{"an expired counter whose event says that it was deleted", func(_ *testing.T, f *files) {
			f.prefixEvent(func(e *history.Event) bool { return e.Expired }).Expired = false
		}, []string{"watch"}},
		{"an event without its hold", func(_ *testing.T, f *files) {
			f.prefixEvent(func(e *history.Event) bool { return e.Hold != "" }).Hold = ""
		}, []string{"watch"}},
		{"a watch of a prefix that skips events after a reconnect", func(_ *testing.T, f *files) {
			f.message("prefixPoll-4", 5).Events = nil
		}, []string{"watch"}},
		{"a watch of a prefix in the order of the groups", func(_ *testing.T, f *files) {
			a, b := f.message("prefixPoll-4", 5), f.message("prefixPoll-4", 6)
			a.Events, b.Events = b.Events, a.Events
		}, []string{"watch"}},
		{"a watch of a prefix whose position goes back", func(_ *testing.T, f *files) {
			f.message("prefixPoll-4", 6).Position = "3"
		}, []string{"watch"}},
		{"a watch of a prefix without its last events", func(_ *testing.T, f *files) {
			last := f.message("prefixPoll-4", 0).Position
			for i := range f.history {
				if m := f.history[i].Message; m != nil && m.Watcher == "prefixPoll-4" {
					m.After, m.Position, m.Events, m.Copy = "", last, nil, nil
				}
			}
		}, []string{"watch"}},
		{"a copy without a group", func(_ *testing.T, f *files) {
			delete(f.message("prefixPoll-4", 20).Copy, "watch-a")
		}, []string{"watch"}},
		{"a key refused because another user had it", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "retry-0", 0)
			c.Type, c.Reply = history.TypeFail, &history.Reply{Status: 422, Code: "idempotency_key_reused", Definite: true}
		}, []string{"once"}},
		{"a user with too many calls", tooManyCalls, []string{"limit"}},
		{"a user with too many calls before a node began from a snapshot", func(t *testing.T, f *files) {
			tooManyCalls(t, f)
			lines := f.journals["n2"]
			f.journals["n2"] = append(lines, journal.Line{Start: 2}, journal.Line{Restored: lines[len(lines)-1].Hash})
		}, []string{"limit"}},
		{"an acknowledged removal that was not made", func(_ *testing.T, f *files) {
			f.remove(f.configuration(1).Index, nodeIDs()...)
		}, []string{"members"}},
		{"a removed member that returns", func(_ *testing.T, f *files) {
			members := f.configuration(0).Members
			for id, lines := range f.journals {
				last := lines[len(lines)-1].Index
				f.journals[id] = append(lines, journal.Line{Index: last + 1, Term: 1, Members: members})
			}
		}, []string{"members"}},
		{"a refused removal that was made", func(_ *testing.T, f *files) {
			for i := range f.history {
				if r := f.history[i].Removal; r != nil {
					r.Outcome = history.TypeFail
				}
			}
		}, []string{"members"}},
		{"a node that receives the same snapshot forever", func(_ *testing.T, f *files) {
			lines := f.journals["n2"]
			restored := journal.Line{Restored: lines[len(lines)-1].Hash}
			f.journals["n2"] = append(lines, slices.Repeat([]journal.Line{restored}, 20)...)
		}, []string{"journals"}},
		{"a node with other members", func(_ *testing.T, f *files) {
			f.entry("n2", f.configuration(1).Index, func(line *journal.Line) { line.Members = line.Members[1:] })
		}, []string{"journals"}},
		{"a contribution that counts twice", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Contribute, "contributed-0", 1)
			c.Reply.Outcomes[0].Contributions["yes"] = history.Contribution{Value: 1, Counter: 3, Contributors: 2}
		}, []string{"replay"}},
		{"a read with the contribution of another user", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Read, "contributed-0", 0)
			c.Reply.Outcomes[0].Contributions["yes"] = history.Contribution{Counter: 3, Contributors: 3}
		}, []string{"replay"}},
		{"an event without its contributor", func(_ *testing.T, f *files) {
			f.prefixEvent(func(e *history.Event) bool { return e.Contributor != "" }).Contributor = ""
		}, []string{"watch"}},
		{"equal contributions in the order of their IDs", falsifyPages("contributed-0", func(p *history.Page) {
			slices.SortFunc(p.Entries, func(a, b history.Ranked) int { return strings.Compare(a.ID, b.ID) })
		}), []string{"rankings"}},
		{"equal values with different ranks", falsifyPages("contributed-0", func(p *history.Page) { p.Entries[1].Rank++ }), []string{"rankings"}},
		{"a ranking with an old value", falsifyPages("contributed-top", func(p *history.Page) { p.Entries[0].Value-- }), []string{"rankings"}},
		{"a ranking with a wrong count", falsifyPages("contributed-top", func(p *history.Page) { p.Count++ }), []string{"rankings"}},
		{"a ranking with a wrong sum", falsifyPages("contributed-top", func(p *history.Page) { p.Sum += "0" }), []string{"rankings"}},
		{"half of the changes refused", func(_ *testing.T, f *files) {
			for nth := range 12 {
				for group, kind := range map[string]history.Kind{"counter-0": history.Increase, "ticket-0": history.Increase, "several-0": history.Increase, "watch-b": history.Set,
					"bounded-0": history.Increase, "expiring-0": history.Increase, "held-0": history.Decrease, "watch-c": history.Increase} {
					_, c := f.invocation(kind, group, nth)
					c.Type, c.Reply = history.TypeFail, &history.Reply{Status: 503, Code: "overloaded", Definite: true}
				}
			}
		}, []string{"available"}},
		{"a gap without a fault", func(_ *testing.T, f *files) {
			_, c := f.invocation(history.Increase, "counter-0", 5)
			for i := slices.IndexFunc(f.history, func(e history.Entry) bool { return e.ID == c.ID && e.Reply != nil }); i < len(f.history); i++ {
				f.history[i].Time += 11 * time.Second
			}
		}, []string{"available"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := goodRun(t)
			test.falsify(t, f)
			verdict := f.check(checker.Config{})
			if verdict.Outcome != checker.Invalid {
				t.Errorf("the run is %s", verdict.Outcome)
			}
			for _, name := range test.noticed {
				r := resultOf(t, verdict, name)
				t.Log(name, r.Findings[:min(2, len(r.Findings))])
				if r.Outcome != checker.Invalid || r.Violations == 0 {
					t.Errorf("%s is %s", name, r.Outcome)
				}
			}
		})
	}
}

// TestOverdue: a hold that the leader does not undo for many seconds is a violation, although all
// replies are right.
func TestOverdue(t *testing.T) {
	for _, late := range []bool{false, true} {
		w := newWorld(t)
		w.populate()
		held := part(history.Increase, "held-1", by("viewers", 1))
		held.TTL, held.Hold = "1ms", "browser-1"
		w.change(op("held", held))
		for range 20 {
			w.now += time.Second
			if !late {
				w.apply(fsm.Command{Type: fsm.TypeExpire, ExpireMax: 256})
			}
			w.apply(fsm.Command{Type: fsm.TypeTerm, ClusterID: "c"})
		}
		w.finish()
		r := resultOf(t, w.files().check(checker.Config{}), "replay")
		t.Log(r.Findings)
		if late != (r.Violations == 1) || late != (r.Outcome == checker.Invalid) {
			t.Errorf("late: %t, and the replay is %s", late, r.Outcome)
		}
	}
}

func TestLimitFollowsTheSettings(t *testing.T) {
	f := goodRun(t)
	tooManyCalls(t, f)
	for limit, want := range map[string]checker.Outcome{"10": checker.Invalid, "40": checker.Valid, "0": checker.Valid} {
		must(t, os.WriteFile(filepath.Join(f.dir, nodeconfig.File), []byte(`{"userMutationsMax":`+limit+`}`), 0o600))
		if r := resultOf(t, f.check(checker.Config{}), "limit"); r.Outcome != want {
			t.Errorf("with a limit of %s: %+v, want %s", limit, r, want)
		}
	}
}

func TestViolationsHaveTheirTime(t *testing.T) {
	f := goodRun(t)
	staleRead(t, f)
	_, read := f.invocation(history.Read, "register-0", 5)
	verdict := f.check(checker.Config{})
	for _, name := range []string{"real time", "linear"} {
		text := resultOf(t, verdict, name).Findings[0]
		if at, found := finding.Time(text); !found || (at-read.Time).Abs() > 10*time.Millisecond {
			t.Errorf("%s found %q, want the time %v", name, text, read.Time)
		}
	}
}
