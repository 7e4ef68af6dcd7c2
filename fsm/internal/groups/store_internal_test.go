package groups

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
)

// change adds or removes a counter of a group.
func change(s *Store, id, key string, revision uint64, expiresMs int64, remove bool) {
	name := NameOf(id)
	old := s.Get(name)
	var c Cells
	c.Unpack(old)
	if at, found := c.Find(key); found {
		c.Remove(at)
	}
	if at, _ := c.Find(key); !remove {
		c.Insert(at, Cell{Key: key, Value: int64(revision), ModRevision: revision, ExpiresMs: expiresMs})
	}
	s.Put(name, old, s.Pack(name, old, &c, revision))
}

// checkDerived checks all fields that are computed from the groups.
func checkDerived(t *testing.T, s *Store) {
	t.Helper()
	count, references, size, hash := 0, map[*shape]int{}, int64(0), uint64(0)
	var ids, deadlines sorted.Map
	for g := range s.All {
		name := NameOf(g.ID())
		if s.Get(name) != g {
			t.Errorf("group %q is in the wrong shard", name.ID)
		}
		count++
		references[g.shape]++
		size += groupBytes(g)
		hash += groupHash(name, g)
		var cells Cells
		cells.Unpack(g)
		var times []int64
		for _, c := range cells.List() {
			times = append(times, cmp.Or(c.ExpiresMs, math.MaxInt64))
		}
		ids.Put([]byte(name.ID), appendLifetime(nil, slices.Max(times)%math.MaxInt64))
		sorted.MoveDeadline(&deadlines, wire.AppendText(nil, name.ID), 0, slices.Min(times)%math.MaxInt64)
	}
	if got, want := entries(&s.IDs, &s.Deadlines), entries(&ids, &deadlines); got != want {
		t.Errorf("the indexes are %s, recomputed %s", got, want)
	}
	for shape, count := range references {
		size += int64(len(shape.keys)) + shapeOverheadBytes
		if shape.references != count || s.shapes.byKeys[shape.keys] != shape || s.shapes.byNumber[shape.number] != shape {
			t.Errorf("shape %q has %d references where %d groups have it", shape.keys, shape.references, count)
		}
	}
	if got, want := fmt.Sprint(s.Count, s.Bytes(), s.Hash, len(s.shapes.byKeys)), fmt.Sprint(count, size, hash, len(references)); got != want {
		t.Errorf("groups, bytes, hash and shapes are %s, recomputed %s", got, want)
	}
}

func entries(maps ...*sorted.Map) (text string) {
	for _, m := range maps {
		for key, value := range m.From(nil) {
			text += fmt.Sprintf("%q=%q ", key, value)
		}
	}
	return text
}

// TestStoreKeepsUp makes random changes while a view is read, and then loads a copy of the store.
func TestStoreKeepsUp(t *testing.T) {
	const changes = 5000
	r, s := rand.New(rand.NewPCG(1, 2)), NewStore()
	var slow *View
	var whole [][]Group
	for revision := uint64(1); revision <= changes; revision++ {
		name := NameOf(fmt.Sprint("g", r.IntN(50)))
		before := s.Get(name)
		change(s, name.ID, fmt.Sprint("k", r.IntN(3)), revision, r.Int64N(4), r.IntN(2) == 0)
		if r.IntN(4) == 0 { // a rollback
			s.Put(name, s.Get(name), before)
		}
		if slow == nil {
			checkDerived(t, s)
			slow, whole = s.Freeze(revision, new(sync.Mutex)), nil
			for i := range s.shards {
				whole = append(whole, sortedByID(s.shards[i].appendAll(nil, s.shapes.byNumber)))
			}
		}
		for range 8 {
			if want := whole[slow.next]; !slices.Equal(sortedByID(slow.readShard(nil)), want) {
				t.Fatalf("at %d, shard %d of the view of %d has changed", revision, slow.next-1, slow.revision)
			}
		}
		if slow.next == shardCount {
			s.Thaw(slow)
			slow = nil
		}
	}
	l := Loader{Store: NewStore(), Revision: changes}
	err := s.Freeze(changes, new(sync.Mutex)).Write(100, func(content []byte) error {
		l.Start(string(content), func(err error) error { return err })
		return nil
	})
	if err = cmp.Or(err, l.Finish()); err != nil || l.Store.Hash != s.Hash {
		t.Errorf("the copy has the hash %x, want %x; error %v", l.Store.Hash, s.Hash, err)
	}
	checkDerived(t, l.Store)
}

func TestViewKeepsOnlyChangedGroups(t *testing.T) {
	s, revision := NewStore(), uint64(0)
	increase := func(from, to int) {
		revision++
		for i := from; i < to; i++ {
			change(s, fmt.Sprint("g", i), "a", revision, 0, false)
		}
	}
	increase(0, 20_000)
	v := s.Freeze(revision, new(sync.Mutex))
	kept := func() (count int) {
		for i := range v.changed {
			count += len(v.changed[i])
		}
		return count
	}
	increase(19_000, 21_000)
	increase(19_000, 21_000)
	if kept() != 1000 {
		t.Errorf("the view keeps %d groups, want the 1000 old ones that have changed", kept())
	}
	read := 0
	for shard := range shardCount {
		if shard == shardCount/2 {
			increase(0, 22_000)
		}
		for _, g := range v.readShard(nil) {
			if read++; g.ModRevision() != 1 {
				t.Fatalf("the view has %s of revision %d", g.ID(), g.ModRevision())
			}
		}
	}
	if read != 20_000 || kept() != 0 {
		t.Errorf("the view gave %d groups and keeps %d, want 20000 and 0", read, kept())
	}
	if s.Thaw(v); len(s.views) != 0 {
		t.Error("the view was not released")
	}
}

func sortedByID(groups []Group) []Group {
	return slices.SortedFunc(slices.Values(groups), func(a, b Group) int { return cmp.Compare(a.ID(), b.ID()) })
}

// TestSorter has IDs that are prefixes of others, and the lowest and the highest byte.
func TestSorter(t *testing.T) {
	r, pieces := rand.New(rand.NewPCG(1, 2)), []string{"\x00", "\xff", "a", "room:"}
	var s sorter
	for _, count := range []int{0, 1, radixSortMin, 3000, 100} {
		var groups, got []Group
		for range count {
			id := []byte("app/")
			for range r.IntN(8) {
				id = append(id, pieces[r.IntN(len(pieces))]...)
			}
			groups = append(groups, Group{record: string(wire.AppendText(nil, string(id)))})
		}
		for _, i := range s.sort(groups) {
			got = append(got, groups[i])
		}
		if !slices.Equal(got, sortedByID(groups)) {
			t.Errorf("%d groups are not sorted", count)
		}
	}
}

// Readers use a group after they have released the lock.
func TestGroupOutlivesItsChanges(t *testing.T) {
	s := NewStore()
	var versions []Group
	for revision := uint64(1); revision <= 500; revision++ {
		change(s, "g", "a", revision, 0, false)
		versions = append(versions, s.Get(NameOf("g")))
	}
	for i, g := range versions {
		if c, _ := g.Cell("a"); c.Value != int64(i+1) {
			t.Fatalf("version %d has the value %d", i+1, c.Value)
		}
	}
}
