package fsm_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/internal/monitoring/inspect"
)

// usageOf joins all pages of a query.
func usageOf(n *node, q inspect.UsageQuery) (all inspect.UsagePage, pages int) {
	for ; pages == 0 || q.After != ""; pages++ {
		all.Extend(n.Usage(q), q.Limit)
		q.After = all.Next
	}
	return all, pages
}

func TestUsageAgreesWithWhatWasWritten(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	n := newestNode(t, fsm.Config{})
	written := map[string]inspect.Size{}
	for len(written) < 2000 {
		id := fmt.Sprint([]string{"a:", "a:b:", "ab/", "b", "a:c-"}[random.IntN(5)], random.IntN(1<<random.IntN(16)))
		if written[id].Groups > 0 {
			continue
		}
		size := inspect.Size{Groups: 1, Counters: 2, Holds: random.Int64N(3), Contributions: random.Int64N(3)}
		if random.IntN(100) == 0 {
			size.Contributions = 500
		}
		batch := []counter.Operation{set(id, by("x", 1), by("y", 1))}
		for i := range size.Holds {
			batch = append(batch, held(fmt.Sprint(i), 3600_000, increase(id, by("x", 1))))
		}
		for i := range size.Contributions {
			batch = append(batch, contribute(fmt.Sprint(i), id, by("y", 1)))
		}
		if err := n.mutate(batch...).Err; err != nil {
			t.Fatal(err)
		}
		written[id] = size
	}
	for _, q := range []inspect.UsageQuery{
		{Separators: ":/", Depth: 1}, {Separators: ":/", Depth: 2}, {Prefix: "a:", Separators: ":-", Depth: 1},
		{Prefix: "a:1", Separators: ":", Depth: 1}, {Prefix: "none", Separators: ":", Depth: 1},
	} {
		want := map[string]inspect.Size{}
		for id, size := range written {
			if strings.HasPrefix(id, q.Prefix) {
				part := string(q.PartOf([]byte(id)))
				size.Add(want[part])
				want[part] = size
			}
		}
		q.Limit = len(written)
		all, _ := usageOf(n, q)
		got := map[string]inspect.Size{}
		for _, part := range all.Parts {
			part.Bytes = 0
			got[part.Prefix] = part.Size
		}
		if !maps.Equal(got, want) {
			t.Errorf("%+v: got %v, want %v", q, got, want)
		}
		if state := int64(n.Bytes()); q.Prefix == "" && (all.Total.Bytes > state || all.Total.Bytes < state*98/100) {
			t.Errorf("%+v: the groups take %d bytes, and the state %d", q, all.Total.Bytes, state)
		}
		q.Limit = 3
		if few, _ := usageOf(n, q); !slices.Equal(few.Largest(3), all.Largest(3)) || few.Total != all.Total || len(few.Parts) > 5 {
			t.Errorf("%+v: got %+v, want the largest of %+v", q, few, all.Largest(3))
		}
	}
}

func TestUsageWorksInPages(t *testing.T) {
	const count = 51_000
	n := newestNode(t, fsm.Config{})
	operations := []counter.Operation{set("a", by("x", 1)), set("z", by("x", 1))}
	for i := range count {
		operations = append(operations, set(fmt.Sprint("many:", i), by("x", 1)))
	}
	for batch := range slices.Chunk(operations, counter.BatchOperationsMax) {
		n.mutate(batch...)
	}
	all, pages := usageOf(n, inspect.UsageQuery{Separators: ":", Depth: 1, Limit: 1})
	if largest := all.Largest(1)[0]; pages != 2 || largest.Prefix != "many:" || largest.Groups != count || all.Total.Groups != count+2 {
		t.Errorf("got %+v in %d pages", all, pages)
	}
}

func TestUsageSaysWhenIDsExpire(t *testing.T) {
	for count, tolerance := range map[int]time.Duration{101: 0, 20_001: 1000 * time.Second} {
		n := newestNode(t, fsm.Config{})
		recordIDs(n, 0, count, func(i int) int64 { return int64(i+1) * 1000 })
		all, _ := usageOf(n, inspect.UsageQuery{Separators: ":", Depth: 1, Limit: 1})
		ids, first := all.State.IDs, time.UnixMilli(n.TimeMs()+1000)
		span := time.Duration(count-1) * time.Second
		if ids.Count != int64(count) || ids.Bytes != int64(n.Bytes()) || !ids.FirstExpires.Equal(first) ||
			ids.HalfExpire.Sub(first.Add(span/2)).Abs() > tolerance || ids.AllExpire.Sub(first.Add(span)).Abs() > tolerance {
			t.Errorf("%d IDs expire from %v on, one each second; got %+v", count, first, ids)
		}
	}
}
