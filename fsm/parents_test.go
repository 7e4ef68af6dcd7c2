package fsm_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"testing"

	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/need"
)

// TestEachParentIsRankedLikeItsOwnRanking compares the pages of each parent with those of a ranking that
// was declared for this parent alone.
func TestEachParentIsRankedLikeItsOwnRanking(t *testing.T) {
	parents := []string{"c::", "c:1:", "c:12:", "c:é:"}
	beginnings := append([]string{"c:1", "c:1:1:", "d:1:"}, parents...)
	for seed := range uint64(need.ByTier(2, 10)) {
		n, r := newestNode(t, fsm.Config{}), rand.New(rand.NewPCG(seed, 1))
		anyGroup := func() string { return fmt.Sprint(beginnings[r.IntN(len(beginnings))], r.IntN(200)) }
		for _, parent := range parents {
			n.apply(declare(parent, parent, "score"))
		}
		for step := range 4000 {
			switch o := set(anyGroup(), by("score", r.Int64N(9)-4)); r.IntN(8) {
			case 0:
				n.mutate(remove(o.Group))
			case 1:
				n.mutate(expiring(1000, o))
			case 2: // is rolled back
				n.mutate(o, counter.Operation{Kind: counter.Require, Group: "none", Counters: []counter.Counter{by("x", 1)}})
			case 3:
				n.mutate(contribute("ann", o.Group, o.Counters...))
			default:
				n.mutate(o)
			}
			switch {
			case step == 2000:
				n.apply(declare("all", "c:*:", "score")) // is built while the next writes are applied
			case step == 3000:
				var saved bytes.Buffer
				if err := n.Backup(&saved); err != nil {
					t.Fatal(err)
				}
				if err := n.Restore(io.NopCloser(&saved)); err != nil {
					t.Fatal(err)
				}
			case step > 2000 && step%50 == 49:
				for n.BuildRankings() {
				}
				for _, parent := range parents {
					compareParent(t, n, parent, counter.RankQuery{Limit: 1 + r.IntN(60), Ascending: r.IntN(2) == 0, Around: []string{"", anyGroup()}[r.IntN(2)]})
				}
			}
		}
	}
}

// compareParent reads all pages from q on, in the ranking "all" and in the one named after the parent.
func compareParent(t *testing.T, n *node, parent string, q counter.RankQuery) {
	t.Helper()
	for more := true; more; {
		want, err := n.Ranking(parent, q)
		if err != nil || want.Count == 0 {
			t.Fatalf("the ranking of %s alone: %+v, %v", parent, want, err)
		}
		want.Ranking.Name, want.Sum = "all", nil
		ofParent := q
		ofParent.Prefix = parent
		if got, err := n.Ranking("all", ofParent); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v: got %+v, %v, want %+v", ofParent, got, err, want)
		}
		more, q.After, q.Around = want.More, want.Cursor, ""
	}
}

// Earlier versions took such a prefix literally. Its groups are now those of one parent.
func TestStoredPrefixWithParentsKeepsItsGroups(t *testing.T) {
	n := newestNode(t, fsm.Config{})
	n.apply(declare("stars", "g*:", "a"))
	n.mutate(set("g*:1", by("a", 1)), set("g1:1", by("a", 2)))
	if page, err := n.Ranking("stars", counter.RankQuery{Prefix: "g*:", Limit: 2}); err != nil || page.Count != 1 || page.Entries[0].ID != "g*:1" {
		t.Errorf("got %+v, %v", page, err)
	}
}
