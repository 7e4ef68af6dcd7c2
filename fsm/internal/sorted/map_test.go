package sorted

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
)

var everything = Options{Hashed: true, Weigh: func(value []byte) int64 { return int64(len(value)) }}

func collect(entries func(func(key, value []byte) bool)) (list []string) {
	for key, value := range entries {
		list = append(list, string(key)+"="+string(value))
	}
	return list
}

// compare checks the structure of m, and everything that can be read from it.
func compare(t *testing.T, m *Map, want map[string]string, probe string) {
	t.Helper()
	var all totals
	for _, c := range m.chunks {
		for _, p := range c.pages {
			w := pageWriter{Options: m.Options}
			for r := (pageReader{rest: p.data}); r.next(); {
				w.add(r.key, r.value)
			}
			if again := w.take(0); p.count == 0 || p.count > pageEntriesMax || again.totals != p.totals || m.Weigh != nil && again.heaviest != p.heaviest || !bytes.Equal(again.data, p.data) {
				t.Fatalf("a page has %+v and weight %d, recomputed %+v and %d", p.totals, p.heaviest, again.totals, again.heaviest)
			}
		}
		if again := newChunk(c.pages, 0); len(c.pages) == 0 || again.totals != c.totals || m.Weigh != nil && again.heaviest != c.heaviest {
			t.Fatalf("a chunk of %d pages has %+v and weight %d", len(c.pages), c.totals, c.heaviest)
		}
		all.add(c.totals)
	}
	keys := slices.Sorted(maps.Keys(want))
	rank, exists := slices.BinarySearch(keys, probe)
	var entries, heavy []string
	var hash uint64
	for i, key := range keys {
		entries, hash = append(entries, key+"="+want[key]), hash+xxhash.Sum64String(key+want[key])
		if i >= rank && len(want[key]) > 100 {
			heavy = append(heavy, entries[i])
		}
	}
	value, found := m.Get([]byte(probe))
	switch {
	case all != m.totals || m.Len() != len(want) || m.Hash() != hash:
		t.Fatalf("the map has %+v, and its chunks %+v; want %d entries with hash %d", m.totals, all, len(want), hash)
	case !slices.Equal(collect(m.From(nil)), entries):
		t.Fatal("the entries differ")
	case found != exists || string(value) != want[probe] || m.Rank([]byte(probe)) != rank:
		t.Fatalf("%q is %q, %t, at %d; want %q at %d", probe, value, found, m.Rank([]byte(probe)), want[probe], rank)
	case !slices.Equal(collect(m.From([]byte(probe))), entries[rank:]) || !slices.Equal(collect(m.FromRank(rank)), entries[rank:]):
		t.Fatalf("the entries from %q differ", probe)
	case m.Weigh != nil && !slices.Equal(collect(m.Above([]byte(probe), 100)), heavy):
		t.Fatalf("the heavy entries from %q differ", probe)
	}
}

// randomKey has common prefixes of all lengths with others, and can be a prefix of one.
func randomKey(r *rand.Rand) string {
	key := make([]byte, 1+r.IntN(14))
	for i := range key {
		key[i] = "ab\xff"[r.IntN(3)]
	}
	return strings.Replace("k"+string(key), "bbb", strings.Repeat("b", 130), 1)
}

func randomValue(r *rand.Rand) string {
	return strings.Repeat("v", []int{0, 1, 5, 90, 90, 90, 90, r.IntN(110), r.IntN(110), r.IntN(5000) * (r.IntN(30) / 29)}[r.IntN(10)])
}

func TestAgainstAMap(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	want := map[string]string{}
	for range 12_000 {
		want[randomKey(r)] = randomValue(r)
	}
	parts := make([]Map, 7)
	for i, key := range slices.Sorted(maps.Keys(want)) {
		parts[i*i%len(parts)].Put([]byte(key), []byte(want[key])) // some stay empty
	}
	m := Merge(everything, parts, 3)
	chunksMax := 0
	for round := range 24 {
		compare(t, &m, want, randomKey(r))
		frozen, frozenWant := m.Freeze(), maps.Clone(want)
		for range 1000 {
			key := randomKey(r)
			if _, exists := want[key]; r.IntN(4) > 0 && round < 12 {
				want[key] = randomValue(r)
				m.Put([]byte(key), []byte(want[key]))
			} else if delete(want, key); m.Delete([]byte(key)) != exists {
				t.Fatalf("Delete(%q) does not return %t", key, exists)
			}
		}
		for range 10 {
			prefix, other := randomKey(r), randomKey(r)
			cut := m.Cut([]byte(prefix))
			if len(prefix) > 3 && r.IntN(2) == 0 {
				maps.DeleteFunc(want, func(key, _ string) bool { return strings.HasPrefix(key, prefix) })
				continue
			}
			if !strings.HasPrefix(other, prefix) {
				want[other] = "between"
				m.Put([]byte(other), []byte("between"))
			}
			m.Paste(cut)
		}
		chunksMax = max(chunksMax, len(m.chunks))
		compare(t, frozen, frozenWant, randomKey(r))
	}
	if chunksMax < 3 || chunksMax > 12 {
		t.Errorf("there were up to %d chunks", chunksMax)
	}
	for m.Len() > 0 {
		key, _ := m.First()
		delete(want, string(key))
		m.Delete(key)
	}
	compare(t, &m, want, "k")
}

func TestDeleteFirst(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	m, want := Map{Hashed: true}, map[string]string{}
	for round := range 20 {
		frozen, frozenWant := m.Freeze(), maps.Clone(want)
		for range 200 {
			key := randomKey(r)
			want[key] = randomValue(r)
			m.Put([]byte(key), []byte(want[key]))
		}
		for _, key := range slices.Sorted(maps.Keys(want))[:min(len(want), 20*round)] {
			delete(want, key)
			m.DeleteFirst()
		}
		compare(t, &m, want, randomKey(r))
		compare(t, frozen, frozenWant, randomKey(r))
	}
}

func numbered(count int) Map {
	b := NewBuilder(Options{})
	for i := range count {
		b.Add(fmt.Appendf(nil, "%07d", i), []byte("value"))
	}
	return b.Map()
}

// TestCutDoesNotVisitEntries counts work in allocations: each page that is rewritten needs some.
func TestCutDoesNotVisitEntries(t *testing.T) {
	m := numbered(300_000)
	m.Freeze() // so that any change of a page allocates
	if allocations := testing.AllocsPerRun(1, func() { m.Paste(m.Cut([]byte("01"))) }); allocations > 100 || m.Len() != 300_000 {
		t.Errorf("%v allocations, and %d entries are left", allocations, m.Len())
	}
}

func TestAboveSkipsPages(t *testing.T) {
	weighed := 0
	m := Map{Weigh: func(value []byte) int64 { weighed++; return int64(value[0]) }}
	for _, weight := range []byte{9, 1} { // the pages must forget the first weight
		for i := range 20_000 {
			m.Put(fmt.Append(nil, i), []byte{weight})
		}
	}
	m.Put([]byte("5000"), []byte{2})
	weighed = 0
	if got := collect(m.Above(nil, 1)); len(got) != 1 || weighed > 2*pageEntriesMax {
		t.Errorf("found %q after looking at %d entries", got, weighed)
	}
}

func TestSparseMapsFreeTheirMemory(t *testing.T) {
	m := numbered(50_000)
	for i := range 50_000 {
		if i%100 != 0 {
			m.Delete(fmt.Appendf(nil, "%07d", i))
		}
	}
	taken := 0
	for _, c := range m.chunks {
		for _, p := range c.pages {
			taken += cap(p.data)
		}
		taken += cap(c.pages) * pageOverheadBytes
	}
	if fresh := numbered(500); int64(taken) > 3*fresh.Bytes() {
		t.Errorf("500 entries take %d bytes, and %d in a new map", taken, fresh.Bytes())
	}
}

func TestMerge(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for _, count := range []int{1, 2, 3, 64, 1000} {
		want, parts := map[string]string{}, make([]Map, count)
		for i := range 5000 {
			key := randomKey(r)[i%2:]
			if i < 3 {
				key = strings.Repeat("\x00", i) // a zero byte must differ from the end of a key
			}
			if _, exists := want[key]; !exists {
				want[key] = randomValue(r)
				parts[r.IntN(count)].Put([]byte(key), []byte(want[key]))
			}
		}
		m := Merge(everything, parts, 1+count%5)
		compare(t, &m, want, randomKey(r))
	}
}

func TestSorter(t *testing.T) {
	var s Sorter
	for _, count := range []int{0, 10, 3 * runBytesMax / 100} {
		var want []string
		for _, i := range rand.New(rand.NewPCG(5, 6)).Perm(count) {
			want = append(want, strings.Repeat("k", 100)+strconv.Itoa(i))
			if s.Add([]byte(want[len(want)-1])); len(s.memory) >= runBytesMax {
				t.Fatalf("%d bytes are not packed", len(s.memory))
			}
		}
		var got []string
		m := s.Map(2)
		for key := range m.From(nil) {
			got = append(got, string(key))
		}
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Errorf("the map has %d of %d keys, or another order", len(got), count)
		}
	}
}
