package fsm

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
)

// written returns a snapshot of s.
func written(t testing.TB, s *state) []byte {
	return writeView(t, s, s.freeze(new(sync.Mutex)))
}

func writeView(t testing.TB, s *state, view *stateView) []byte {
	defer s.thaw(view)
	var data bytes.Buffer
	if err := (&snapshot{view: view}).write(&data); err != nil {
		t.Fatal(err)
	}
	return data.Bytes()
}

// checkInvariants checks all fields that are computed from the groups and the shares.
func checkInvariants(t testing.TB, s *state) {
	t.Helper()
	// A store that is loaded computes all anew. Package groups checks both ways against the content.
	view, fresh := s.groups.Freeze(s.appliedIndex, new(sync.Mutex)), groups.Loader{Store: groups.NewStore(), Revision: s.appliedIndex}
	defer s.groups.Thaw(view)
	err := view.Write(sectionBytes, func(content []byte) error {
		fresh.Start(string(content), malformed(sectionGroups, 0))
		return nil
	})
	if err = cmp.Or(err, fresh.Finish()); err != nil {
		t.Fatal(err)
	}
	totals := func(s *groups.Store) string { return fmt.Sprint(s.Count, s.Bytes(), s.Hash, s.KeyCounts) }
	if got, want := totals(s.groups), totals(fresh.Store); got != want {
		t.Errorf("the groups add up to %s, recomputed %s", got, want)
	}
	wantSameEntries(t, "IDs", &s.groups.IDs, &fresh.Store.IDs)
	wantSameEntries(t, "deadlines", &s.groups.Deadlines, &fresh.Store.Deadlines)
	checkIdempotency(t, s.idempotency)
	checkLedger(t, s, &s.holds)
	checkLedger(t, s, &s.contributions)
}

// records returns the entries of a map as in a snapshot.
func records(m iter.Seq2[[]byte, []byte]) (content []byte) {
	for key, value := range m {
		content = wire.AppendText(content, slices.Concat(key, value))
	}
	return content
}

func wantSameEntries(t testing.TB, what string, got, want *sorted.Map) {
	t.Helper()
	if !bytes.Equal(records(got.From(nil)), records(want.From(nil))) {
		t.Errorf("the %s are %q, recomputed %q", what, records(got.From(nil)), records(want.From(nil)))
	}
}

// checkLedger checks that each share has a counter, and compares the ledger with a new one.
func checkLedger(t testing.TB, s *state, l *ledger) {
	t.Helper()
	fresh := newLedger(l.ranked)
	for key := range l.shares.From(nil) {
		r := newReader(string(key))
		n, id := r.name(), r.Text()
		if _, exists := s.groups.Get(groups.NameOf(n.Group)).Cell(n.Key); !exists {
			t.Errorf("share %q of %v has no counter", id, n)
		}
		fresh.replace(n, share{id: id}, l.get(n, id))
	}
	wantSameEntries(t, "deadlines of shares", &l.deadlines, &fresh.deadlines)
	wantSameEntries(t, "counters with deadlines", &l.due, &fresh.due)
	wantSameEntries(t, "ranks", &l.ranks, &fresh.ranks)
	if l.shares.Hash() != fresh.shares.Hash() {
		t.Errorf("the hash of the shares is %x, recomputed %x", l.shares.Hash(), fresh.shares.Hash())
	}
}

// checkIdempotency checks all fields that are computed from the entries.
func checkIdempotency(t testing.TB, table *idempotency) {
	t.Helper()
	untimed, resultBytes := 0, 0
	for key, value := range table.freeze() {
		e := parseEntry(key, value)
		resultBytes += len(e.result)
		if e.untimed {
			untimed++
			if timeMs, found := table.keyTimes[e.key]; !found || timeMs != e.timeMs {
				t.Errorf("text key %x of %d is stored for %d, %v", e.key, e.timeMs, timeMs, found)
			}
		}
	}
	if resultBytes != table.resultBytes || untimed != len(table.keyTimes) {
		t.Errorf("%d bytes and %d keys without a timestamp are kept where entries have %d and %d", table.resultBytes, len(table.keyTimes), resultBytes, untimed)
	}
}

// randomKey returns a UUIDv7 of about the given time, or a key without a timestamp.
func randomKey(r *rand.Rand, timeMs int64) string {
	if r.IntN(3) == 0 {
		return fmt.Sprint("key ", r.IntN(1000))
	}
	return uuidv7(max(0, timeMs+r.Int64N(120_000)-60_000), r.Uint64())
}

// uuidv7 returns a UUIDv7 with the given time and 62 other bits.
func uuidv7(timeMs int64, random uint64) string {
	return fmt.Sprintf("%08x-%04x-7000-%04x-%012x", timeMs>>16, timeMs&0xffff, 0x8000|random>>48&0x3fff, random&(1<<48-1))
}

// randomMutation uses few groups and keys, so that mutations affect the same counters.
func randomMutation(r *rand.Rand, index uint64) Command {
	c := Command{Type: TypeMutation, TimeMs: 1<<40 + int64(index)*1000 + r.Int64N(100_000), Mutation: counter.Mutation{Batch: true}}
	if r.IntN(2) == 0 {
		c.Mutation.IdempotencyKey = randomKey(r, c.TimeMs)
	}
	for range 1 + r.IntN(6) {
		o := counter.Operation{Kind: counter.Kind(1 + r.IntN(10)), Group: fmt.Sprint("g", r.IntN(20))}
		switch {
		case o.Kind == counter.Delete && r.IntN(3) == 0:
			o.All = true
		case o.Kind == counter.Once:
			o.ID, o.Expiry = fmt.Sprint(r.IntN(5)), counter.Expiry{Rule: counter.ExpireAfter, Ms: 1 + r.Int64N(200_000)}
		case o.Kind.Info().EndsHold:
			o.Hold = fmt.Sprint("h", r.IntN(5))
		case o.Kind.Info().TakesKeys:
			o.Keys = []string{fmt.Sprint("k", r.IntN(30))}
		default:
			o.Counters = []counter.Counter{{Key: fmt.Sprint("k", r.IntN(30)), Value: int64(r.Uint64()) >> r.IntN(64)}}
			if o.Kind.Info().HasDelta && r.IntN(3) == 0 {
				o.Hold = fmt.Sprint("h", r.IntN(5))
				o.Expiry = counter.Expiry{Rule: counter.ExpireAfter, Ms: r.Int64N(200_000)}
			} else if r.IntN(4) == 0 {
				o.Expiry = counter.Expiry{Rule: counter.ExpireAfter, Ms: r.Int64N(200_000), IfNone: r.IntN(2) == 0}
			}
		}
		if o.Kind.Info().Contributes {
			o.Contributor = fmt.Sprint("u", r.IntN(5))
		}
		c.Mutation.Operations = append(c.Mutation.Operations, o)
	}
	return c
}

func TestHashAndShapesAreKeptUp(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	s := newState(productLimits())
	s.level = HighestLevel
	refused := 0
	views := map[*stateView][]byte{} // with the snapshot that each must give
	for index := range uint64(5000) {
		s.advance(index+1, 1)
		c := randomMutation(r, index)
		if index%50 == 0 {
			c = Command{Type: TypeMember, Member: Member{ID: fmt.Sprint("n", r.IntN(5)), Incarnation: fmt.Sprint("i", r.IntN(2)), Removed: r.IntN(2) == 0}}
		}
		if index%50 == 1 {
			c = Command{Type: TypeExpire, ExpireMax: 5}
		}
		if s.apply(&c, nil).Err != nil {
			refused++
		}
		if r.IntN(50) == 0 {
			views[s.freeze(new(sync.Mutex))] = written(t, s)
		}
		if index%200 == 0 {
			for view, want := range views {
				if !bytes.Equal(writeView(t, s, view), want) {
					t.Fatalf("at %d, the view of %d has changed", s.appliedIndex, view.header.appliedIndex)
				}
			}
			clear(views)
		}
		if index%100 == 0 {
			checkInvariants(t, s)
		}
	}
	checkInvariants(t, s)
	restored, err := readState(bytes.NewReader(written(t, s)), productLimits(), HighestLevel)
	if err != nil {
		t.Fatal(err)
	}
	checkInvariants(t, restored)
	remembered := s.idempotency.len()
	if refused == 0 || refused == 5000 || remembered < 100 || s.idempotency.watermark == 0 {
		t.Errorf("%d mutations were refused, %d are remembered, up to %d they are forgotten: the test does not test", refused, remembered, s.idempotency.watermark)
	}
}

// TestHashFollowsContent reaches the same state in two ways, and then changes one part after the
// other.
func TestHashFollowsContent(t *testing.T) {
	build := func(commands ...Command) *state {
		s := newState(productLimits())
		for i, c := range commands {
			s.advance(uint64(i+1), 1)
			if applied := s.apply(&c, nil); applied.Err != nil {
				t.Fatal(applied.Err)
			}
		}
		return s
	}
	one := func(kind counter.Kind, group, key string, value int64) Command {
		return Command{Type: TypeMutation, Mutation: counter.Mutation{Operations: []counter.Operation{
			{Kind: kind, Group: group, Counters: []counter.Counter{{Key: key, Value: value}}}}}}
	}
	under := func(key string, c Command) Command {
		c.Mutation.IdempotencyKey = key
		return c
	}
	erase := Command{Type: TypeMutation, Mutation: counter.Mutation{Operations: []counter.Operation{{Kind: counter.Delete, Group: "h", All: true}}}}
	want := build(one(counter.Set, "x", "x", 1), one(counter.Set, "g", "a", 7), erase, erase).hash()
	for name, c := range map[string]struct {
		same     bool
		commands []Command
	}{
		"another way":          {false, []Command{one(counter.Set, "x", "x", 1), one(counter.Set, "g", "a", 7), one(counter.Set, "h", "a", 7)}},
		"and back":             {true, []Command{one(counter.Set, "x", "x", 1), one(counter.Increase, "g", "a", 7), one(counter.Set, "h", "b", 1), erase}},
		"another value":        {false, []Command{one(counter.Set, "x", "x", 1), one(counter.Set, "g", "a", 8)}},
		"another key":          {false, []Command{one(counter.Set, "x", "x", 1), one(counter.Set, "g", "b", 7)}},
		"another group":        {false, []Command{one(counter.Set, "x", "x", 1), one(counter.Set, "f", "a", 7)}},
		"another revision":     {false, []Command{one(counter.Set, "g", "a", 7), one(counter.Set, "x", "x", 1)}},
		"another time":         {false, []Command{one(counter.Set, "x", "x", 1), one(counter.Set, "g", "a", 7), {Type: TypeTerm, TimeMs: 1}}},
		"a term":               {false, []Command{one(counter.Set, "x", "x", 1), one(counter.Set, "g", "a", 7), {Type: TypeTerm}}},
		"a cluster ID":         {false, []Command{one(counter.Set, "x", "x", 1), one(counter.Set, "g", "a", 7), {Type: TypeTerm, ClusterID: "c"}}},
		"a level":              {false, []Command{one(counter.Set, "x", "x", 1), one(counter.Set, "g", "a", 7), {Type: TypeLevel, Level: 2}}},
		"a held level":         {false, []Command{one(counter.Set, "x", "x", 1), one(counter.Set, "g", "a", 7), {Type: TypeLevel, Level: 1, Held: true}}},
		"a member":             {false, []Command{one(counter.Set, "x", "x", 1), one(counter.Set, "g", "a", 7), {Type: TypeMember, Member: Member{ID: "n", Incarnation: "i"}}}},
		"a request":            {false, []Command{one(counter.Set, "x", "x", 1), under("k", one(counter.Set, "g", "a", 7))}},
		"values of two groups": {false, []Command{one(counter.Set, "x", "x", 7), one(counter.Set, "g", "a", 1)}},
	} {
		if got := build(c.commands...).hash(); (got == want) != c.same {
			t.Errorf("%s: hash equal: %t, want %t", name, got == want, c.same)
		}
	}
}

// FuzzSnapshotContent restores anything as the content of the sections. Accepted content must
// give a valid state with a snapshot of its own.
func FuzzSnapshotContent(f *testing.F) {
	s := newState(productLimits())
	s.level = HighestLevel
	r := rand.New(rand.NewPCG(3, 4))
	for index := range uint64(40) {
		s.advance(index+1, 1)
		c := randomMutation(r, index)
		s.apply(&c, nil)
	}
	s.setMembers(members{{ID: "n1", Incarnation: "i1"}, {ID: "n2", Removed: true}})
	view := s.freeze(new(sync.Mutex))
	var content []byte
	if err := view.groups.Write(sectionBytes, func(section []byte) error { content = section; return nil }); err != nil {
		f.Fatal(err)
	}
	f.Add(string(view.appendMeta(nil)), string(appendMembers(nil, s.members)), string(content), string(records(view.requests)),
		string(records(view.holds.From(nil))), string(records(view.contributions.From(nil))), "\x01r\x01g\x02k1", string(records(view.ids.From(nil))))
	f.Fuzz(func(t *testing.T, meta, members, groups, requests, holds, contributions, rankings, ids string) {
		l := newLoader(newState(productLimits()))
		l.state.level = HighestLevel
		if readSection(sectionMeta, meta, 0, l.meta) != nil || readSection(sectionMembers, members, 0, l.members) != nil {
			return
		}
		if l.groups.Start(groups, malformed(sectionGroups, 0)); l.groups.Finish() != nil {
			return
		}
		for kind, content := range map[sectionKind]string{sectionRequests: requests, sectionHolds: holds, sectionContributions: contributions, sectionRankings: rankings, sectionIDs: ids} {
			if readSection(kind, content, 0, l.sectionReaders(HighestLevel)[kind]) != nil {
				return
			}
		}
		l.complete()
		checkInvariants(t, l.state)
		data := written(t, l.state)
		again, err := readState(bytes.NewReader(data), productLimits(), HighestLevel)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(written(t, again), data) {
			t.Fatal("the snapshot of a restored state differs from the one it came from")
		}
	})
}

// FuzzRestore restores anything as a snapshot.
func FuzzRestore(f *testing.F) {
	f.Add(written(f, newState(productLimits())))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := readState(bytes.NewReader(data), productLimits(), HighestLevel)
		if err == nil && !bytes.Equal(written(t, s), data) {
			t.Fatal("an accepted snapshot differs from the one that its state has")
		}
	})
}
