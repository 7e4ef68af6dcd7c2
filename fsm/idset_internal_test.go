package fsm

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestIDSet compares the set with a map while random IDs are added and removed. The IDs have
// common prefixes of all lengths, and one ID can be a prefix of another.
func TestIDSet(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 0))
		random := func() string {
			id := make([]byte, 1+r.IntN(12))
			for i := range id {
				id[i] = "ab\xff"[r.IntN(3)]
			}
			return string(id)
		}
		known := map[string]bool{}
		for range r.IntN(1000) {
			known[random()] = true
		}
		runs := make([]idRun, 1+r.IntN(300))
		for _, id := range slices.Sorted(maps.Keys(known)) {
			runs[r.IntN(len(runs))].add(id)
		}
		set := newIDSet(runs)
		change := func(id string) {
			if known[id] {
				set.remove(id)
				delete(known, id)
			} else {
				set.insert(id)
				known[id] = true
			}
		}
		compare := func(start string) {
			want := slices.DeleteFunc(slices.Sorted(maps.Keys(known)), func(id string) bool { return id < start })
			var got []string
			for id := range set.from(start) {
				got = append(got, string(id))
			}
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d: from %q: %q, want %q", seed, start, got, want)
			}
		}
		for range 3000 {
			change(random())
		}
		compare("")
		compare(random())
		for id := range maps.Clone(known) {
			if r.IntN(50) > 0 {
				change(id)
			}
		}
		compare("")
		for id := range maps.Clone(known) {
			change(id)
		}
		compare("")
	}
}
