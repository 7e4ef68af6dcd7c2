package client_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/clustertest"
)

// polled replies to a long poll with one event for each revision.
func polled(position int, revisions ...int) http.HandlerFunc {
	var events []string
	for _, revision := range revisions {
		events = append(events, likesEvent(revision))
	}
	return ok(fmt.Sprintf(`{"cursor":"%d-f14d64e6","events":[%s]}`, position, strings.Join(events, ",")))
}

// pagesOf returns the first pages of a feed, each as the cursors of its events and its own.
func pagesOf(c *client.Client, count int, options ...client.WatchOption) (pages []string, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	for page, err := range c.Changes(ctx, "ro", options...) {
		if err != nil {
			return pages, err
		}
		var text string
		for _, e := range page.Events {
			text += e.Cursor + " "
		}
		if pages = append(pages, strings.ReplaceAll(text+"@"+page.Cursor, "-f14d64e6", "-c")); len(pages) == count {
			break
		}
	}
	return pages, nil
}

func TestCursorsOfChanges(t *testing.T) {
	since := client.Since(time.Date(2026, 1, 31, 9, 0, 0, 5e6, time.FixedZone("", 3600)))
	for name, test := range map[string]struct {
		options []client.WatchOption
		steps   []http.HandlerFunc
		query   string // of the first request
		want    []string
	}{
		"every event has a cursor": {
			[]client.WatchOption{client.From("4-f14d64e6"), since}, []http.HandlerFunc{polled(12, 5, 9, 9, 9, 11)},
			"cursor=4-f14d64e6&prefix=ro&wait=5s", []string{"5-c 8-c+1 8-c+2 9-c 11-c @12-c"},
		},
		"inside a revision, on a node that is behind": {
			[]client.WatchOption{client.From("8-f14d64e6+1")}, []http.HandlerFunc{polled(8), reset, polled(9, 9, 9, 9), polled(10, 10, 10)},
			"cursor=8-f14d64e6&prefix=ro&wait=5s", []string{"8-c+2 9-c @9-c", "9-c+1 10-c @10-c"},
		},
		"a count skips nothing of later revisions": {
			[]client.WatchOption{client.From("8+5")}, []http.HandlerFunc{polled(10, 9, 10), polled(11, 11)},
			"cursor=8&prefix=ro&wait=5s", []string{"10-c @10-c", "11-c @11-c"},
		},
		"nothing matches": {
			[]client.WatchOption{client.FromNow(), client.Confirms()}, []http.HandlerFunc{polled(7), polled(7), polled(20)},
			"confirms=true&prefix=ro&wait=0s", []string{"@7-c", "@20-c"},
		},
		"from a time": {
			[]client.WatchOption{client.From(""), since}, []http.HandlerFunc{refuse(counter.NoLeader, nil), polled(7, 6), polled(8, 8)},
			"prefix=ro&since=2026-01-31T08%3A00%3A00.005Z&wait=0s", []string{"6-c @7-c", "8-c @8-c"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &script{steps: test.steps}
				got, err := pagesOf(virtually(t, s), len(test.want), test.options...)
				if err != nil || !slices.Equal(got, test.want) {
					t.Errorf("got %q, %v; want %q", got, err, test.want)
				}
				first := s.requests()[0].uri
				if rest, wait := cutWait(t, first); rest+"&wait="+wait.Round(time.Second).String() != "/v1/watch?"+test.query {
					t.Errorf("the first request is %s", first)
				}
			})
		})
	}
}

// cutWait splits the last parameter off the URI of a long poll.
func cutWait(t *testing.T, uri string) (rest string, wait time.Duration) {
	t.Helper()
	rest, text, _ := strings.Cut(uri, "&wait=")
	wait, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return rest, wait
}

func TestChangesSpreadsItsWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{steps: append(slices.Repeat([]http.HandlerFunc{polled(4)}, 20), polled(5, 5))}
		if _, err := pagesOf(virtually(t, s), 1, client.From("4-f14d64e6")); err != nil {
			t.Fatal(err)
		}
		var waits []time.Duration
		for _, request := range s.requests() {
			_, wait := cutWait(t, request.uri)
			waits = append(waits, wait)
		}
		if least, most := slices.Min(waits), slices.Max(waits); least == most || least < 4*time.Second || most > 5*time.Second {
			t.Errorf("the waits are %v", waits)
		}
	})
}

func TestChangesRefusesInvalidCursors(t *testing.T) {
	s := serve(t, polled(1))
	for _, cursor := range []string{"yesterday", "8+", "8+-1", "8+1+1", "+1", "now+1", "AwAAAAAAAAK-AAIL"} {
		if _, err := pagesOf(dial(t, nil, s), 1, client.From(cursor)); !errors.Is(err, counter.InvalidRequest) {
			t.Errorf("%q: %v", cursor, err)
		}
	}
}

// TestChangesSearchesAllNodes: a gap is reported only if no node has the changes within the timeout.
func TestChangesSearchesAllNodes(t *testing.T) {
	lacks, has := refuse(counter.PositionTooOld, nil), polled(5, 5)
	// from behaves as before for some time, and then has the changes.
	from := func(delay time.Duration, before http.HandlerFunc) http.HandlerFunc {
		begin := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) // of virtual time
		return func(w http.ResponseWriter, r *http.Request) {
			if time.Since(begin) < delay {
				before(w, r)
			} else {
				has(w, r)
			}
		}
	}
	for name, test := range map[string]struct {
		nodes [3]http.HandlerFunc
		want  string // in the error
	}{
		"one node has them":     {[3]http.HandlerFunc{lacks, has, lacks}, ""},
		"one node is filling":   {[3]http.HandlerFunc{lacks, lacks, from(9*time.Second, lacks)}, ""},
		"one node restarts":     {[3]http.HandlerFunc{from(9*time.Second, reset), lacks, hang}, ""},
		"all nodes are down":    {[3]http.HandlerFunc{reset, from(10*time.Minute, reset), refuse(counter.NoLeader, nil)}, ""},
		"one node expects them": {[3]http.HandlerFunc{lacks, from(10*time.Minute, reset), refuse(counter.Overloaded, nil)}, ""},
		"no node has them":      {[3]http.HandlerFunc{lacks, lacks, lacks}, "position_too_old"},
		"one node stays down":   {[3]http.HandlerFunc{lacks, reset, lacks}, "1 of the nodes are unavailable"},
		"the token is refused":  {[3]http.HandlerFunc{reset, reset, refuse(counter.Forbidden, nil)}, "forbidden"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &script{steps: []http.HandlerFunc{func(w http.ResponseWriter, r *http.Request) { test.nodes[r.URL.Host[1]-'1'](w, r) }}}
				c, err := client.New([]string{"n1:8101", "n2:8101", "n3:8101"}, client.WithoutDiscovery(), client.WithHTTPClient(&http.Client{Transport: s}))
				must(err)
				defer func() { must(c.Close()) }()
				got, err := pagesOf(c, 1, client.From("4"))
				if test.want == "" && (err != nil || !slices.Equal(got, []string{"5-c @5-c"})) ||
					test.want != "" && (got != nil || !strings.Contains(fmt.Sprint(err), test.want)) {
					t.Errorf("got %q, %v", got, err)
				}
			})
		})
	}
}

// ledger is a consumer that adds up changes as docs/using/watches.md says.
type ledger struct {
	cursor    string
	sums      map[counter.Name]int64
	confirmed int64
}

func (l *ledger) book(e client.Event) {
	name := counter.Name{Group: e.Group, Key: e.Key}
	switch {
	case e.Reset != nil:
		maps.DeleteFunc(l.sums, func(n counter.Name, _ int64) bool { return e.Group == "" || n.Group == e.Group })
		for _, one := range e.Reset.Counters {
			l.sums[counter.Name{Group: e.Group, Key: one.Key}] = one.Value
		}
	case e.Kind == counter.Increase:
		l.sums[name] += e.Delta
	case e.Kind == counter.Decrease:
		l.sums[name] -= e.Delta
	case e.Kind == counter.Set:
		l.sums[name] = e.Value
	case e.Kind == counter.Delete:
		delete(l.sums, name)
	case e.Kind == counter.Confirm:
		l.confirmed += e.Amount
	}
}

// TestChangesAddUp starts a consumer from the state, and stops it after random events, also inside
// batches, while leaders change. In the end its sums must equal the counters.
func TestChangesAddUp(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		writer, consumer := dialCluster(t, c, "writer"), dialCluster(t, c, "consumer")
		check := func(_ any, err error) {
			if err != nil {
				t.Error(err)
			}
		}
		check(writer.Set(ctx, "use:old", map[string]int64{"k": 1000}))
		l := &ledger{sums: map[counter.Name]int64{}}
		breaks := rand.New(rand.NewPCG(1, 6))
		consume := func() {
			for page, err := range consumer.Changes(ctx, "use:", client.From(l.cursor), client.Confirms()) {
				if err != nil {
					t.Fatal(err)
				}
				for _, e := range page.Events {
					if e.Reset != nil && l.cursor != "" {
						t.Fatalf("a reset follows the cursor %s", l.cursor)
					}
					if l.book(e); e.Cursor != "" && (l.cursor == "" || breaks.IntN(5) == 0 || e.Group == "use:last") {
						l.cursor = e.Cursor
						return
					}
				}
				l.cursor = page.Cursor
			}
		}
		consume()

		const rounds = 60
		var writing sync.WaitGroup
		defer writing.Wait()
		writing.Go(func() {
			random := rand.New(rand.NewPCG(1, 5))
			for i := range rounds {
				var batch []counter.Operation
				for _, group := range []string{"use:old", "other", "use:a", "use:a"} {
					kind := []counter.Kind{counter.Increase, counter.Decrease}[random.IntN(2)]
					batch = append(batch, counter.Operation{Kind: kind, Group: group, Counters: []counter.Counter{{Key: "k", Value: random.Int64N(100) - 10}}})
				}
				check(writer.Batch(ctx, batch))
				check(writer.Decrease(ctx, "use:seats", map[string]int64{"k": 2}, client.Hold(fmt.Sprint(i)), client.TTL(time.Hour)))
				if i%2 == 0 {
					check(writer.ConfirmHold(ctx, "use:seats", fmt.Sprint(i)))
				} else {
					check(writer.ReleaseHold(ctx, "use:seats", fmt.Sprint(i)))
				}
				if i%20 == 10 {
					check(writer.DeleteAll(ctx, "use:a"))
					leader := c.WaitLeader()
					c.Isolate(leader)
					c.WaitLeader(c.Others(leader)...)
					c.Heal()
				}
			}
			check(writer.Set(ctx, "use:last", map[string]int64{"k": 1}))
		})
		for l.sums[counter.Name{Group: "use:last", Key: "k"}] == 0 {
			consume()
		}

		want := map[counter.Name]int64{}
		for g, err := range writer.Groups(ctx, "use:", client.IncludeCounters()) {
			if err != nil {
				t.Fatal(err)
			}
			want[counter.Name{Group: g.Group, Key: "k"}] = g.Counters[0].Value
		}
		if !maps.Equal(l.sums, want) || l.confirmed != -rounds {
			t.Errorf("the sums are %v with %d confirmed; want %v with %d", l.sums, l.confirmed, want, -rounds)
		}
	})
}

// Holds are confirmed in a group that the consumer has already listed, and in one that it has not.
func TestConfirmsDuringTheFirstCopy(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		calls := dialCluster(t, c, "consumer")
		for _, part := range []string{"a", "b", "c"} {
			var batch []counter.Operation
			for i := range 700 {
				batch = append(batch, counter.Operation{Kind: counter.Set, Group: fmt.Sprint("use:", part, i), Counters: []counter.Counter{{Key: "k", Value: 100}}})
			}
			_, err := calls.Batch(ctx, batch)
			must(err)
		}
		sell := sync.OnceFunc(func() {
			for i := range 20 {
				group := []string{"use:a0", "use:b99", "use:c99"}[i%3]
				_, err := calls.Decrease(ctx, group, map[string]int64{"k": 1}, client.Hold(fmt.Sprint(i)), client.TTL(time.Hour))
				must(err)
				_, err = calls.ConfirmHold(ctx, group, fmt.Sprint(i))
				must(err)
			}
		})
		confirms, values := 0, map[string]int64{}
		for page, err := range calls.Changes(ctx, "use:", client.Confirms()) {
			must(err)
			sell()
			for _, e := range page.Events {
				if values[e.Group] = e.Value; e.Reset != nil && e.Group != "" {
					values[e.Group] = e.Reset.Counters[0].Value
				}
				if e.Kind == counter.Confirm {
					confirms++
				}
			}
			if page.Cursor != "" {
				break
			}
		}
		if got := []int64{values["use:a0"], values["use:b99"], values["use:c99"]}; confirms != 20 || !slices.Equal(got, []int64{93, 93, 94}) {
			t.Errorf("%d confirms, and the last values are %v", confirms, got)
		}
	})
}
