package fsm_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/need"
)

// TestSearchFindsWhatTheExactLookupFinds compares FindContributions with a lookup of the user in every
// counter. A contribution that the search missed would survive the removal of its user.
func TestSearchFindsWhatTheExactLookupFinds(t *testing.T) {
	for seed := range uint64(need.ByTier(3, 30)) {
		n, r := newestNode(t, fsm.Config{}), rand.New(rand.NewPCG(seed, 2))
		users := similarUsers()
		names := contributeAtRandom(n, r, users)
		found := 0
		for range 25 {
			user := users[r.IntN([]int{20, len(users)}[r.IntN(2)])]
			want := slices.DeleteFunc(slices.Clone(names), func(name counter.Name) bool {
				return n.ReadContributions(name.Group, []string{name.Key}, user).Contribution(name.Key) == 0
			})
			var got []counter.Name
			for page := (counter.NamePage{More: true}); page.More; got = append(got, page.Names...) {
				page = n.FindContributions(user, page.Cursor, 1+r.IntN(20))
			}
			slices.SortFunc(got, compareNames)
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, user %q: found %v, want %v", seed, user, got, want)
			}
			found += len(got)
		}
		if found == 0 {
			t.Errorf("seed %d: there was nothing to find", seed)
		}
	}
}

// similarUsers returns names that begin or end with each other, that differ only in their first or last
// byte, and whose length takes two bytes.
func similarUsers() []string {
	long := strings.Repeat("a", counter.UserBytesMax-1)
	users := []string{"a", "aa", "ab", "ba", "ann", "anna", "nn", "é", long, long + "a", long + "b", "b" + long, " " + long[:32], long[:32]}
	for i := range 3000 {
		users = append(users, fmt.Sprint("u", i))
	}
	return users
}

// contributeAtRandom fills many counters with few contributors, and a few with enough for many pages.
// It also withdraws and deletes, so that pages are joined and cut. It returns the sorted names.
func contributeAtRandom(n *node, r *rand.Rand, users []string) (names []counter.Name) {
	for i := range 1500 {
		name := counter.Name{Group: fmt.Sprint(strings.Repeat("g", 1+r.IntN(2)*r.IntN(120)), i/2), Key: []string{"ann", "likes"}[i%2]}
		names = append(names, name)
		contributors := 1 + r.IntN(4)
		if r.IntN(100) == 0 {
			contributors = r.IntN(4000)
		}
		var operations []counter.Operation
		for range contributors {
			user := users[r.IntN(1+r.IntN(len(users)))]
			if r.IntN(4) == 0 {
				user = users[r.IntN(20)]
			}
			operations = append(operations, contribute(user, name.Group, by(name.Key, r.Int64N(300)-100)))
			if r.IntN(5) == 0 {
				operations = append(operations, withdraw(user, name.Group, name.Key))
			}
		}
		for batch := range slices.Chunk(operations, 500) {
			n.mutate(batch...)
		}
		if r.IntN(10) == 0 {
			n.mutate(remove(names[r.IntN(len(names))].Group))
		}
	}
	slices.SortFunc(names, compareNames)
	return names
}

func compareNames(a, b counter.Name) int {
	return cmp.Or(strings.Compare(a.Group, b.Group), strings.Compare(a.Key, b.Key))
}
