package checker_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"tally/counter"
	"tally/fsm"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/journal"
)

// staleRead makes a read return the result of an earlier one.
func staleRead(_ *testing.T, f *files) {
	_, before := f.invocation(history.Read, "register-0", 4)
	_, c := f.invocation(history.Read, "register-0", 5)
	c.Reply = before.Reply
}

// again appends the entry of a request to the log a second time.
func again(_ *testing.T, f *files, group string) {
	_, c := f.invocation(history.Increase, group, 4)
	for id, lines := range f.journals {
		last := lines[len(lines)-1].Index
		for _, line := range lines {
			if line.Index == c.Reply.Revision {
				line.Index, line.Revision, line.Hash = last+1, last+1, nil
				f.journals[id] = append(lines, line)
			}
		}
	}
}

// executeAgain changes journals and history as if a replayed attempt had been executed at its own
// index, in addition to the first one.
func executeAgain(f *files, c *history.Entry) {
	first := c.Reply.Revision
	var index uint64
	var value int64
	for _, line := range f.journals["n1"] {
		if line.Replayed && line.Revision == first {
			index = line.Index
		}
		if line.Index == first {
			value = line.Values[0][0]
		}
	}
	f.entries(index, func(line *journal.Line) {
		line.Replayed, line.Revision = false, index
		line.Values = [][]int64{{value + 1}}
	})
	c.Reply.Revision, c.Reply.Replayed = index, false
	c.Reply.Outcomes[0].Counters[0].Value = value + 1
}

// swapAnswers swaps the log positions of two requests.
func swapAnswers(f *files, group string) {
	ia, a := f.invocation(history.Increase, group, 0)
	ib, b := f.invocation(history.Increase, group, 1)
	first, second := a.Reply.Revision, b.Reply.Revision
	f.entries(first, func(line *journal.Line) {
		line.Command = recodedID(f, *line, ib)
	})
	f.entries(second, func(line *journal.Line) {
		line.Command = recodedID(f, *line, ia)
	})
	ia.Op.Parts, ib.Op.Parts = ib.Op.Parts, ia.Op.Parts
	a.Reply, b.Reply = b.Reply, a.Reply
}

func recodedID(f *files, line journal.Line, invoked *history.Entry) []byte {
	return recoded(f.t, line, func(c *fsm.Command) { c.Mutation.RequestID = strconv.FormatUint(invoked.ID, 10) })
}

// halfBatch splits a batch for a watcher of two groups. The watcher receives the new state of one
// group, and the events of the other only in the next message. At the end, nothing is missing.
func halfBatch(_ *testing.T, f *files) {
	_, c := f.invocation(history.Batch, "watch-a", 0)
	revision := c.Reply.Revision
	first := f.message("groupPoll-3", 1)
	at := slices.IndexFunc(f.history, func(e history.Entry) bool { return e.Message == first })
	second := *first
	second.After, second.Events = "", nil
	first.Position = "cursor-half"
	before := first.Events
	first.Events = nil
	for _, e := range before {
		switch {
		case e.Revision < revision:
			first.Events = append(first.Events, e)
		case e.Revision > revision || e.Group == "watch-a":
			second.Events = append(second.Events, e)
		}
	}
	reset := history.Event{Type: "reset", Group: "watch-b", Revision: revision, Counters: []history.Counter{by("k0", 1)}}
	first.Events = append(first.Events, reset)
	f.history = slices.Insert(f.history, at+1, history.Entry{Type: history.TypeMessage, Time: f.history[at].Time, Message: &second})
}

// twoEvents returns a message with several events of one revision.
func twoEvents(f *files) *history.Message {
	for i := range f.history {
		if m := f.history[i].Message; m != nil && m.Watcher == "poll-1" && len(m.Events) == 2 {
			return m
		}
	}
	f.t.Fatal("no message has two events")
	return nil
}

// prefixEvent returns the first wanted event that a watcher of a prefix received.
func (f *files) prefixEvent(wanted func(*history.Event) bool) *history.Event {
	f.t.Helper()
	for i := range f.history {
		if m := f.history[i].Message; m != nil && m.Form.Prefix() {
			if at := slices.IndexFunc(m.Events, func(e history.Event) bool { return wanted(&e) }); at >= 0 {
				return &m.Events[at]
			}
		}
	}
	f.t.Fatal("there is no such event")
	return nil
}

// moveToFront moves the first messages of a watcher, up to the nth, to the front of the history.
func (f *files) moveToFront(watcher string, nth int) {
	var moved, rest []history.Entry
	for _, e := range f.history {
		if e.Message != nil && e.Message.Watcher == watcher && nth >= 0 {
			nth--
			e.Time = 0
			moved = append(moved, e)
			continue
		}
		rest = append(rest, e)
	}
	f.history = append(moved, rest...)
}

// tooManyCalls attributes many calls in the history and in the log to one user.
func tooManyCalls(t *testing.T, f *files) {
	users := 0
	for i := range f.history {
		e := &f.history[i]
		if e.Type != history.TypeInvoke || e.Op.Kind != history.Increase || e.Op.Key != "" || !strings.HasPrefix(e.Op.Parts[0].Group, "counter-") && !strings.HasPrefix(e.Op.Parts[0].Group, "limit-") {
			continue
		}
		e.Op.User = "user-1"
		users++
	}
	for id, lines := range f.journals {
		for i, line := range lines {
			if line.Command == nil {
				continue
			}
			command, err := fsm.DecodeCommand(line.Command)
			must(t, err)
			operations := command.Mutation.Operations
			if len(operations) == 1 && operations[0].Kind == counter.Increase && (operations[0].Group == "counter-0" || operations[0].Group == "limit-0") {
				f.journals[id][i].Command = recoded(t, line, func(c *fsm.Command) { c.Mutation.User = "user-1" })
			}
		}
	}
	if users < 21 {
		t.Fatalf("only %d calls", users)
	}
}
