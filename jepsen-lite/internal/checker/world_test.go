package checker_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/journal"
)

// world creates the files of a valid run without a cluster. Three state machines with journals
// apply one log, and the history has matching requests. Tests then change the files.
type world struct {
	t        testing.TB
	dir      string
	recorder *history.Recorder
	now      time.Duration
	process  int

	machines []*fsm.Machine
	driven   []raft.FSM
	index    uint64
	told     []history.Event // all events so far
}

// startMs is the log time at the start of the run.
const startMs = 1_764_000_000_000

func newWorld(t testing.TB) *world { return newWorldAt(t, fsm.HighestLevel) }

func newWorldAt(t testing.TB, level fsm.Level) *world {
	w := &world{t: t, dir: t.TempDir()}
	must(t, os.Mkdir(filepath.Join(w.dir, checker.JournalsDir), 0o755))
	recorder, err := history.Open(filepath.Join(w.dir, checker.HistoryFile), func() time.Duration { w.now += 100 * time.Microsecond; return w.now })
	must(t, err)
	w.recorder = recorder
	w.recorder.Begin(history.Run{Seed: 1, Nodes: nodeIDs()})
	for i, id := range nodeIDs() {
		j, err := journal.Open(w.journalPath(id), i+1)
		must(t, err)
		t.Cleanup(func() { _ = j.Close() })
		config := fsm.Config{}
		if i == 0 {
			config.Publisher = w
		}
		machine := fsm.NewMachine(config)
		w.machines = append(w.machines, machine)
		w.driven = append(w.driven, j.Observe(machine))
	}
	w.apply(fsm.Command{Type: fsm.TypeTerm, ClusterID: "c", Level: level})
	w.configure(append(nodeIDs(), "n4")...)
	return w
}

func nodeIDs() []string { return []string{"n1", "n2", "n3"} }

func (w *world) journalPath(id string) string {
	return filepath.Join(w.dir, checker.JournalsDir, id+".jsonl")
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Publish records the events, like a node's hub.
func (w *world) Publish(_ uint64, events []counter.Event) {
	for _, e := range events {
		if e.Kind == counter.Confirm || e.Kind == counter.Once { // the watchers do not ask for them
			continue
		}
		event := history.Event{Revision: e.Revision, Type: e.Kind.String(), Group: e.Group, Key: e.Key, User: e.User, TimeMs: e.TimeMs, Hold: e.Hold, Contributor: e.Contributor, Expired: e.Expired}
		if !e.Kind.Info().TakesKeys {
			event.Value = &e.Value
		}
		if e.Kind.Info().HasDelta {
			event.Delta = &e.Delta
		}
		if e.HasPrevious {
			event.Previous = &e.Previous
		}
		if e.HasContribution {
			event.Contribution = &e.Contribution
		}
		w.told = append(w.told, event)
	}
}

func (w *world) Restored(uint64) {}

// nowMs returns the log time.
func (w *world) nowMs() int64 { return startMs + w.now.Milliseconds() }

// apply commits a command on all nodes.
func (w *world) apply(command fsm.Command) *fsm.Applied {
	w.index++
	command.TimeMs = w.nowMs()
	data := command.Append(nil)
	var applied *fsm.Applied
	for _, driven := range w.driven {
		applied = driven.Apply(&raft.Log{Index: w.index, Term: 1, Type: raft.LogCommand, Data: data}).(*fsm.Applied)
	}
	return applied
}

// configure commits a configuration with these members on all nodes.
func (w *world) configure(members ...string) {
	w.index++
	var c raft.Configuration
	for _, id := range members {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	for _, driven := range w.driven {
		driven.Apply(&raft.Log{Index: w.index, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)})
	}
}

// invoke records the invocation of a new process.
func (w *world) invoke(op history.Op) (id uint64) {
	w.process++
	if op.Node == "" {
		op.Node = nodeIDs()[w.process%3]
	}
	id, err := w.recorder.Invoke(w.process, op)
	must(w.t, err)
	return id
}

// commit adds a request to the log.
func (w *world) commit(id uint64, op history.Op) *fsm.Applied {
	m := counter.Mutation{Batch: op.Kind == history.Batch, User: op.User, RequestID: strconv.FormatUint(id, 10), IdempotencyKey: op.Key}
	for _, p := range op.Parts {
		kind, _ := counter.ParseKind(string(p.Kind))
		o := counter.Operation{Kind: kind, Group: p.Group, Keys: p.Keys, All: p.All, Hold: p.Hold, ID: p.ID,
			Existing: p.Existing, Inherit: p.Inherit, Whole: p.Whole, Contributor: p.Contributor, Exclusive: p.Exclusive}
		if o.Bounds.Clamp = p.Clamp; p.Min != nil {
			o.Bounds = o.Bounds.WithMin(*p.Min)
		}
		if p.Max != nil {
			o.Bounds = o.Bounds.WithMax(*p.Max)
		}
		if p.Keep != "" {
			o.Keep, _ = counter.ParseKeep(p.Keep)
		}
		if p.TTL != "" {
			o.Expiry, _ = counter.ParseExpiry(p.TTL) // the only error is that the time is too short
			o.Expiry.IfNone = p.IfNone
		}
		for _, c := range p.Counters {
			o.Counters = append(o.Counters, counter.Counter{Key: c.Key, Value: c.Value})
		}
		if p.IfRevision != nil {
			o.Condition = counter.AtModRevision(*p.IfRevision)
		}
		m.Operations = append(m.Operations, o)
	}
	return w.apply(fsm.Command{Type: fsm.TypeMutation, Mutation: m})
}

// reply records the result of a committed request.
func (w *world) reply(process int, id uint64, applied *fsm.Applied) {
	if refusal := applied.Err; refusal != nil {
		info := refusal.Code.Info()
		reply := history.Reply{Status: info.Status, Code: string(info.Code), Definite: info.Definite, Revision: refusal.Revision}
		if refusal.Key != "" {
			reply.Outcomes = []history.Outcome{{Counters: []history.Counter{by(refusal.Key, refusal.Value)}}}
			if refusal.ExpiresMs != 0 {
				reply.Outcomes[0].Expires = []history.Counter{by(refusal.Key, refusal.ExpiresMs)}
			}
		}
		w.recorder.Complete(process, id, history.TypeFail, reply)
		return
	}
	reply := history.Reply{Status: 200, Revision: applied.Result.Revision, Replayed: applied.Result.Replayed}
	for _, o := range applied.Result.Outcomes {
		outcome := history.Outcome{Group: o.Group, Deleted: o.Deleted, DeletedCount: o.DeletedCount, EndedHolds: o.EndedHolds, Changed: o.Changed,
			Counters: countersOf(o.Counters), Expires: expiriesOf(o.Counters, o.Expires), Contributions: contributionsOf(o.Contributions)}
		if o.Applied != nil {
			for _, c := range o.Counters {
				outcome.Applied = append(outcome.Applied, by(c.Key, o.Applied[c.Key]))
			}
		}
		reply.Outcomes = append(reply.Outcomes, outcome)
	}
	w.recorder.Complete(process, id, history.TypeOK, reply)
}

// change makes a change, from its invocation to its reply.
func (w *world) change(op history.Op) {
	id := w.invoke(op)
	process := w.process
	w.reply(process, id, w.commit(id, op))
}

// unknown makes a change without a reply. committed says whether it is in the log.
func (w *world) unknown(op history.Op, committed bool) {
	id := w.invoke(op)
	if committed {
		w.commit(id, op)
	}
	w.recorder.Complete(w.process, id, history.TypeInfo, history.Reply{Error: "the connection broke"})
}

func (w *world) read(op history.Op) {
	id := w.invoke(op)
	part := op.Parts[0]
	reading := w.machines[0].Read(part.Group, part.Keys)
	if part.Contributor != "" {
		reading = w.machines[0].ReadContributions(part.Group, part.Keys, part.Contributor)
	}
	w.recorder.Complete(w.process, id, history.TypeOK, history.Reply{Status: 200, Revision: reading.Revision, ModRevision: reading.ModRevision,
		Outcomes: []history.Outcome{{Group: part.Group, Counters: countersOf(reading.Counters), Expires: expiriesOf(reading.Counters, reading.Expires),
			Contributions: contributionsOf(reading.Contributions)}}})
}

// readEmpty reads from a node that has applied nothing yet.
func (w *world) readEmpty(op history.Op) {
	id := w.invoke(op)
	w.recorder.Complete(w.process, id, history.TypeOK, history.Reply{Status: 200, Outcomes: []history.Outcome{{Group: op.Parts[0].Group}}})
}

func countersOf(list []counter.Counter) []history.Counter {
	var counters []history.Counter
	for _, c := range list {
		counters = append(counters, history.Counter{Key: c.Key, Value: c.Value})
	}
	return counters
}

func expiriesOf(list []counter.Counter, expires map[string]int64) (times []history.Counter) {
	for _, c := range list {
		if at, found := expires[c.Key]; found {
			times = append(times, by(c.Key, at))
		}
	}
	return times
}

// Short forms of requests.

func part(kind history.Kind, group string, counters ...history.Counter) history.Part {
	return history.Part{Kind: kind, Group: group, Counters: counters}
}

func by(key string, value int64) history.Counter { return history.Counter{Key: key, Value: value} }

func op(workload string, p history.Part) history.Op {
	return history.Op{Workload: workload, Kind: p.Kind, Parts: []history.Part{p}}
}

func keyed(o history.Op, key string) history.Op {
	o.Key = key
	return o
}

// keyAt returns a UUIDv7 with the given time.
func keyAt(ms int64, number int) string {
	text := fmt.Sprintf("%012x", ms)
	return fmt.Sprintf("%s-%s-7000-8000-%012x", text[:8], text[8:], number)
}

// populate creates a valid run with every kind of event.
func (w *world) populate() {
	w.everyKind()
	for i := range 12 {
		n := int64(i)
		zero, wrong := uint64(0), uint64(999_999)
		conditional := part(history.Set, "register-0", by("r", n))
		if conditional.IfRevision = &wrong; i == 0 {
			conditional.IfRevision = &zero
		}
		w.change(op("register", conditional))
		w.change(op("register", part(history.Set, "register-0", by("r", n))))
		w.read(op("register", part(history.Read, "register-0")))
		w.change(op("counter", part(history.Increase, "counter-0", by("c", 3))))
		w.read(op("counter", part(history.Read, "counter-0")))
		w.readEmpty(op("counter", part(history.Stale, "counter-0")))
		w.change(op("counter", part(history.Decrease, "counter-0", by("c", 1))))
		w.change(op("ticket", part(history.Increase, "ticket-0", by("next", 1))))
		w.change(op("several", part(history.Increase, "several-0", by("b", -n), by("a", n))))
		w.read(op("several", history.Part{Kind: history.Read, Group: "several-0", Keys: []string{"a", "none"}}))
		w.change(history.Op{Workload: "batch", Kind: history.Batch, Parts: []history.Part{part(history.Decrease, "batch-0.x", by("a", 1)), part(history.Increase, "batch-0.y", by("a", 1))}})
		w.change(op("edges", part(history.Increase, "edges-0", by("e", 1<<62))))
		w.change(op("edges", history.Part{Kind: history.Delete, Group: "edges-0", All: i%5 == 4, Keys: [][]string{{"e"}, nil}[i%5/4]}))
		limited := op("limit", part(history.Increase, "limit-0", by("user-1", 1)))
		limited.User = "user-1"
		w.change(limited)
		w.retries(i)
		w.watched(n)
		w.optional()
		if i == 5 {
			w.recorder.Removal(history.Removal{Member: "n1", Node: "n2", Outcome: history.TypeFail, Error: "too few would answer"})
			w.configure(nodeIDs()...)
			w.recorder.Removal(history.Removal{Member: "n4", Node: "n2", Outcome: history.TypeOK})
		}
	}
	w.unknown(op("ticket", part(history.Increase, "ticket-0", by("next", 1))), true)
	w.unknown(op("ticket", part(history.Increase, "ticket-0", by("next", 1))), false)
	w.refused()
	w.contributed()
	w.limited()
}

// retries sends requests with idempotency keys several times.
func (w *world) retries(i int) {
	increase := op("retry", part(history.Increase, "retry-0", by("k", int64(1+i))))
	timed, bare := keyed(increase, keyAt(w.nowMs(), i)), keyed(increase, fmt.Sprintf("bare-%d", i))
	for range 2 {
		w.change(timed)
		w.change(bare)
	}
	if i == 0 {
		w.unknown(keyed(increase, keyAt(w.nowMs(), 1000)), true)
	}
}

// everyKind changes a watched counter with each kind of operation.
func (w *world) everyKind() {
	for _, info := range counter.AllKinds() {
		p := part(history.Kind(info.Word), "watch-a", by("k2", -5))
		if info.TakesKeys {
			p.Counters, p.Keys = nil, []string{"k2"}
		}
		if info.Contributes {
			p.Contributor = "ann"
		}
		if info.Kind == counter.Require { // this one is met, and the next one is not
			w.change(op("watch", part(history.Require, "watch-a", by("none", 0))))
		}
		if info.Kind == counter.Once {
			p.Counters, p.ID, p.TTL = nil, "event-1", "1h0m0s"
			w.change(op("watch", p)) // so that the next one is refused
		}
		if info.EndsHold {
			held := part(history.Increase, "watch-a", by("k2", 1))
			held.TTL, held.Hold = "1h0m0s", info.Word
			w.change(op("watch", held))
			p.Counters, p.Hold = nil, held.Hold
		}
		w.change(op("watch", p))
	}
}

// watched changes the watched groups.
func (w *world) watched(n int64) {
	w.change(op("watch", part(history.Increase, "watch-a", by("k0", n), by("k1", 1))))
	w.change(op("watch", part(history.Set, "watch-b", by("k0", n))))
	w.view("watch-a", "watch-b")
	w.change(op("watch", part(history.Decrease, "watch-a", by("k1", 1))))
	w.change(history.Op{Workload: "watch", Kind: history.Batch, Parts: []history.Part{part(history.Increase, "watch-a", by("k1", 1)), part(history.Increase, "watch-b", by("k0", 1))}})
	w.change(history.Op{Workload: "watch", Kind: history.Delete, Parts: []history.Part{{Kind: history.Delete, Group: "watch-a", Keys: []string{"k0", "none"}}}})
}

// optional sends changes with bounds, expiries and holds. The times are short, because little time
// passes in a test.
func (w *world) optional() {
	within := func(p history.Part, clamp bool) history.Part {
		p.Min, p.Max, p.Clamp = new(int64), new(int64(10)), clamp
		return p
	}
	w.change(op("bounded", within(part(history.Increase, "bounded-0", by("a", 4)), false)))
	w.change(op("bounded", within(part(history.Decrease, "bounded-0", by("a", 3)), true)))
	w.change(op("bounded", part(history.Set, "bounded-0", by("b", 12))))
	w.change(op("bounded", within(part(history.Increase, "bounded-0", by("b", 1)), true)))
	w.read(op("bounded", part(history.Read, "bounded-0")))

	timed := func(p history.Part, ttl string, hold string) history.Part {
		p.TTL, p.Hold = ttl, hold
		return p
	}
	w.change(op("expiring", timed(part(history.Increase, "expiring-0", by("e", 1)), "3ms", "")))
	w.read(op("expiring", part(history.Read, "expiring-0")))
	w.change(op("held", timed(part(history.Decrease, "held-0", by("seats", 2)), "2ms", "order-1")))
	w.change(op("held", timed(part(history.Decrease, "held-0", by("seats", 3)), "2ms", "order-1")))
	w.change(op("held", timed(part(history.Decrease, "held-0", by("seats", 1)), "1h0m0s", "order-2")))
	w.change(op("held", history.Part{Kind: history.Release, Group: "held-0", Hold: "order-2"}))
	w.change(op("held", history.Part{Kind: history.Confirm, Group: "held-0", Hold: "order-2"}))
	w.change(op("held", timed(part(history.Increase, "held-0", by("viewers", 1)), "1h0m0s", "browser-1")))
	w.change(op("held", history.Part{Kind: history.Confirm, Group: "held-0", Hold: "browser-1"}))
	w.change(op("watch", timed(part(history.Increase, "watch-c", by("k", 1)), "1ms", "")))
	w.change(op("watch", timed(part(history.Increase, "watch-c", by("seats", 2)), "1ms", "order-1")))
	w.now += 5 * time.Millisecond
	w.apply(fsm.Command{Type: fsm.TypeExpire, ExpireMax: 256})
	w.read(op("held", part(history.Read, "held-0")))
}

// refused records refusals by a node that does not lead, and by the call limit.
func (w *world) refused() {
	id := w.invoke(op("counter", part(history.Increase, "counter-0", by("c", 1))))
	w.recorder.Complete(w.process, id, history.TypeFail, history.Reply{Status: 503, Code: "no_leader", Definite: true})
	limited := op("limit", part(history.Increase, "limit-0", by("user-1", 1)))
	limited.User = "user-1"
	id = w.invoke(limited)
	w.recorder.Complete(w.process, id, history.TypeFail, history.Reply{Status: 429, Code: "rate_limited", Definite: true})
}

// tell sends all events to watchers of one and of two groups. Each starts with a reset at the
// start, and one gets another reset in the middle.
func (w *world) tell() {
	whole := func(groups ...string) []history.Part {
		var parts []history.Part
		for _, g := range groups {
			parts = append(parts, history.Part{Kind: history.Read, Group: g})
		}
		return parts
	}
	w.tellOne("poll-1", whole("watch-a"))
	w.tellOne("poll-2", []history.Part{{Kind: history.Read, Group: "watch-a", Keys: []string{"k0"}}})
	m := history.Message{Watcher: "groupPoll-3", Node: "n1", Form: history.GroupPoll, Watch: whole("watch-a", "watch-b"), Position: "cursor-0"}
	for _, g := range []string{"watch-a", "watch-b"} {
		m.Events = append(m.Events, history.Event{Type: "reset", Group: g, Revision: 2})
	}
	w.recorder.Message(m)
	m = history.Message{Watcher: m.Watcher, Node: "n2", Form: m.Form, After: "cursor-0", Position: "cursor-1", Events: w.of("watch-a", "watch-b")}
	w.recorder.Message(m)
	w.recorder.Message(history.Message{Watcher: m.Watcher, Node: "n2", Form: m.Form, After: "cursor-1", Position: "cursor-1", Final: true})
	w.tellPrefix("prefixPoll-4", false)
	w.tellPrefix("consumer-1", true)
}

// tellPrefix sends all events to a watcher of a prefix. After each message, it records its copy.
func (w *world) tellPrefix(name string, consumer bool) {
	m := history.Message{Watcher: name, Consumer: consumer, Node: "n1", Form: history.PrefixPoll, Prefix: new("watch-"), Position: "2", Listed: true}
	w.recorder.Message(m)
	copied := map[string][]history.Counter{}
	events := w.of("watch-a", "watch-b", "watch-c")
	for len(events) > 0 {
		m = history.Message{Watcher: name, Consumer: consumer, Node: "n2", Form: history.PrefixPoll, After: m.Position, Position: strconv.FormatUint(events[0].Revision, 10)}
		for revision := events[0].Revision; len(events) > 0 && events[0].Revision == revision; events = events[1:] {
			e := events[0]
			m.Events = append(m.Events, e)
			list := slices.DeleteFunc(slices.Clone(copied[e.Group]), func(c history.Counter) bool { return c.Key == e.Key })
			if e.Value != nil {
				list = append(list, by(e.Key, *e.Value))
			}
			history.SortCounters(list)
			copied[e.Group] = list
		}
		m.Copy = maps.Clone(copied)
		w.recorder.Message(m)
	}
	w.recorder.Message(history.Message{Watcher: name, Consumer: consumer, Node: "n3", Form: history.PrefixPoll, After: m.Position, Position: strconv.FormatUint(w.index, 10), Final: true})
}

// of returns all events of the groups.
func (w *world) of(groups ...string) []history.Event {
	var events []history.Event
	for _, e := range w.told {
		for _, g := range groups {
			if e.Group == g {
				events = append(events, e)
			}
		}
	}
	return events
}

// tellOne sends one revision after another to a watcher of one group.
func (w *world) tellOne(name string, watch []history.Part) {
	m := history.Message{Watcher: name, Node: "n1", Form: history.Poll, Watch: watch, Position: "1",
		Events: []history.Event{{Type: "reset", Group: watch[0].Group, Revision: 1}}}
	w.recorder.Message(m)
	m.Watch = nil
	for _, e := range w.of(watch[0].Group) {
		if len(watch[0].Keys) > 0 && e.Key != watch[0].Keys[0] {
			continue
		}
		if position := strconv.FormatUint(e.Revision, 10); position != m.Position || len(m.Events) == 0 {
			if m.Events != nil && m.Position != "1" {
				w.recorder.Message(m)
			}
			m.After, m.Position, m.Events = "", position, nil
		}
		m.Events = append(m.Events, e)
	}
	w.recorder.Message(m)
	w.recorder.Message(history.Message{Watcher: name, Node: "n3", Form: history.Poll, After: m.Position, Position: strconv.FormatUint(w.index, 10), Final: true})
}

// finish records the end of the run.
func (w *world) finish() {
	w.recorder.Fault(history.Fault{Kind: "kill-leader", Phase: history.Begin, Targets: []string{"n1"}})
	w.recorder.Fault(history.Fault{Kind: "kill-leader", Phase: history.End, Targets: []string{"n1"}, Proof: "n2 leads"})
	for _, id := range nodeIDs() {
		final := op("final", part(history.Increase, "final-0", by(id, 1)))
		final.Node, final.Final = id, true
		w.change(final)
	}
	w.tell()
	w.finalPages()
	for i, id := range nodeIDs() {
		for _, group := range []string{"retry-0", "counter-0", "final-0"} {
			final := op("final", part(history.Read, group))
			final.Node, final.Final = id, true
			w.read(final)
		}
		hash := w.machines[i].StateHash()
		w.recorder.Hash(history.NodeHash{Node: id, Index: hash.Index, Hash: hash.Hash, Final: true})
	}
	must(w.t, w.recorder.Close())
}

// files has the lines of a run's files, for tests that change them.
type files struct {
	t        testing.TB
	dir      string
	history  []history.Entry
	journals map[string][]journal.Line
}

func (w *world) files() *files {
	f := &files{t: w.t, dir: w.dir, journals: map[string][]journal.Line{}}
	f.history = readLines[history.Entry](w.t, filepath.Join(w.dir, checker.HistoryFile))
	for _, id := range nodeIDs() {
		f.journals[id] = readLines[journal.Line](w.t, w.journalPath(id))
	}
	return f
}

func readLines[T any](t testing.TB, path string) []T {
	data, err := os.ReadFile(path)
	must(t, err)
	var lines []T
	for scanner := bufio.NewScanner(bytes.NewReader(data)); scanner.Scan(); {
		var line T
		must(t, json.Unmarshal(scanner.Bytes(), &line))
		lines = append(lines, line)
	}
	return lines
}

func writeLines[T any](t testing.TB, path string, lines []T) {
	var out []byte
	for _, line := range lines {
		text, err := json.Marshal(line)
		must(t, err)
		out = append(append(out, text...), '\n')
	}
	must(t, os.WriteFile(path, out, 0o644))
}

// check writes the files and checks the run.
func (f *files) check(config checker.Config) checker.Verdict {
	f.t.Helper()
	writeLines(f.t, filepath.Join(f.dir, checker.HistoryFile), f.history)
	for id, lines := range f.journals {
		writeLines(f.t, filepath.Join(f.dir, checker.JournalsDir, id+".jsonl"), lines)
	}
	verdict, err := checker.Check(f.dir, config)
	must(f.t, err)
	return verdict
}

// invocation returns the nth invocation of this kind on the group, and its reply.
func (f *files) invocation(kind history.Kind, group string, nth int) (invoked, completed *history.Entry) {
	f.t.Helper()
	for i := range f.history {
		e := &f.history[i]
		if e.Type != history.TypeInvoke || e.Op.Kind != kind || e.Op.Parts[0].Group != group {
			continue
		}
		if nth--; nth >= 0 {
			continue
		}
		for k := range f.history {
			if c := &f.history[k]; c.Reply != nil && c.ID == e.ID {
				return e, c
			}
		}
	}
	f.t.Fatalf("there is no such %s of %s", kind, group)
	return nil, nil
}

// entries calls change with the line of an entry in every journal.
func (f *files) entries(index uint64, change func(*journal.Line)) {
	for id := range f.journals {
		f.entry(id, index, change)
	}
}

func (f *files) entry(node string, index uint64, change func(*journal.Line)) {
	f.t.Helper()
	for i := range f.journals[node] {
		if f.journals[node][i].Index == index {
			change(&f.journals[node][i])
			return
		}
	}
	f.t.Fatalf("%s has no entry %d", node, index)
}

// configuration returns the nth line with a configuration.
func (f *files) configuration(nth int) journal.Line {
	f.t.Helper()
	for _, line := range f.journals["n1"] {
		if line.Members != nil {
			if nth--; nth < 0 {
				return line
			}
		}
	}
	f.t.Fatal("there is no such configuration")
	return journal.Line{}
}

// remove removes an entry from the journals of the nodes.
func (f *files) remove(index uint64, nodes ...string) {
	for _, id := range nodes {
		for i, line := range f.journals[id] {
			if line.Index == index {
				f.journals[id] = append(f.journals[id][:i:i], f.journals[id][i+1:]...)
				break
			}
		}
	}
}

// message returns the nth message of a watcher.
func (f *files) message(watcher string, nth int) *history.Message {
	f.t.Helper()
	for i := range f.history {
		if m := f.history[i].Message; m != nil && m.Watcher == watcher {
			if nth--; nth < 0 {
				return m
			}
		}
	}
	f.t.Fatalf("%s has no such message", watcher)
	return nil
}

// recoded returns the line with a changed command.
func recoded(t testing.TB, line journal.Line, change func(*fsm.Command)) []byte {
	command, err := fsm.DecodeCommand(line.Command)
	must(t, err)
	change(&command)
	return command.Append(nil)
}
