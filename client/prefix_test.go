package client_test

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// groupCopy is a copy of many groups that a watch keeps up to date.
type groupCopy struct {
	groups   map[string]map[string]int64
	restarts int
	cursor   string
}

// apply applies an event as the documentation of WatchPrefix says.
func (g *groupCopy) apply(e client.Event) {
	if e.Cursor != "" {
		g.cursor = e.Cursor
	}
	if e.Reset != nil && e.Group == "" {
		g.groups, g.cursor = make(map[string]map[string]int64), e.Cursor
		g.restarts++
		return
	}
	counters := g.groups[e.Group]
	if counters == nil || e.Reset != nil {
		counters = make(map[string]int64)
		g.groups[e.Group] = counters
	}
	switch {
	case e.Reset != nil:
		for _, one := range e.Reset.Counters {
			counters[one.Key] = one.Value
		}
	case e.Kind == counter.Delete:
		delete(counters, e.Key)
	default:
		counters[e.Key] = e.Value
	}
	if len(counters) == 0 {
		delete(g.groups, e.Group)
	}
}

// TestCopyOfChangingGroups builds a copy of 3,000 groups while they are created, changed and
// deleted and while nodes fail. Nodes keep few events, so a watch that is interrupted has to begin
// again. In the end the copy must equal the groups.
func TestCopyOfChangingGroups(t *testing.T) {
	need.Slow(t)
	forgetful := func(config *server.Config) {
		config.WatchEventsMax, config.History = 300, 0
		config.SnapshotInterval, config.SnapshotThreshold, config.TrailingLogs = time.Second, 200, 50
	}
	clustertest.Run(t, clustertest.Options{Configure: forgetful}, func(t *testing.T, c *clustertest.Cluster) {
		const groups = 3000
		random, breaks := rand.New(rand.NewPCG(1, 3)), rand.New(rand.NewPCG(1, 4))
		writer, watcher := dialCluster(t, c, "writer"), dialCluster(t, c, "watcher")
		change := func(operations int) {
			var batch []counter.Operation
			for range operations {
				o := counter.Operation{Kind: counter.Increase, Group: fmt.Sprintf("room:%04d", random.IntN(groups)), Counters: []counter.Counter{{Key: fmt.Sprint("k", random.IntN(3)), Value: 1}}}
				switch random.IntN(4) {
				case 0:
					o = counter.Operation{Kind: counter.Delete, Group: o.Group, All: true}
				case 1:
					o = counter.Operation{Kind: counter.Delete, Group: o.Group, Keys: []string{o.Counters[0].Key}}
				}
				batch = append(batch, o)
			}
			batch = append(batch, counter.Operation{Kind: counter.Increase, Group: "hall", Counters: []counter.Counter{{Key: "k", Value: 1}}})
			if _, err := writer.Batch(t.Context(), batch); err != nil {
				t.Error(err)
			}
		}
		for range 12 {
			change(900)
		}

		var made atomic.Int64
		over := make(chan struct{})
		var writing, watching sync.WaitGroup
		writing.Go(func() {
			for range 1000 {
				change(1 + random.IntN(3))
				made.Add(1)
				time.Sleep(upTo(random, 20*time.Millisecond)) // virtual: spreads the changes over the faults
			}
			close(over)
		})
		copied := &groupCopy{}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		watching.Go(func() {
			for first := true; ; first = false {
				for e, err := range watcher.WatchPrefix(ctx, "room:", client.From(copied.cursor)) {
					if err != nil {
						t.Errorf("the watch has ended: %v", err)
						return
					}
					copied.apply(e)
					if e.Cursor != "" && copied.groups["room:last"] != nil {
						return
					}
					if e.Cursor != "" && (first || breaks.IntN(100) == 0) {
						break
					}
				}
				if first { // stay away until the nodes have forgotten the position
					until := made.Load() + 300
					for made.Load() < until {
						time.Sleep(10 * time.Millisecond)
					}
				}
			}
		})
		faults := torment(t, c, over)
		writing.Wait()
		if _, err := writer.Set(t.Context(), "room:last", map[string]int64{"k": 1}); err != nil {
			t.Fatal(err)
		}
		watching.Wait()

		want := make(map[string]map[string]int64)
		for g, err := range writer.Groups(t.Context(), "room:", client.IncludeCounters()) {
			if err != nil {
				t.Fatal(err)
			}
			want[g.Group] = make(map[string]int64)
			for _, one := range g.Counters {
				want[g.Group][one.Key] = one.Value
			}
		}
		if !maps.EqualFunc(copied.groups, want, maps.Equal) {
			t.Errorf("the copy has %d groups, and the cluster %d:", len(copied.groups), len(want))
			for _, id := range slices.Sorted(maps.Keys(want)) {
				if !maps.Equal(copied.groups[id], want[id]) {
					t.Errorf("%s: %v, want %v", id, copied.groups[id], want[id])
				}
			}
		}
		t.Logf("%d faults, %d copies begun, %d groups", faults, copied.restarts, len(want))
		if copied.restarts < 2 || len(want) < 1500 {
			t.Error("the test does not test: it needs several copies with more than one page")
		}
	})
}

// copyFrom returns the first complete copy of the groups "room:" that the watch of a server builds.
func copyFrom(t *testing.T, serveRequest http.HandlerFunc) *groupCopy {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	copied := &groupCopy{}
	for e, err := range dial(t, nil, serve(t, serveRequest)).WatchPrefix(ctx, "room:") {
		if err != nil {
			t.Fatal(err)
		}
		if copied.apply(e); e.Cursor != "" {
			break
		}
	}
	return copied
}

// TestCopyIsCompleteAfterTheList: a group that was deleted before it was listed may have lost only
// some of its counters when the changes are behind the list. So the copy is complete only when they
// have reached the list.
func TestCopyIsCompleteAfterTheList(t *testing.T) {
	reply := func(revision int, event string) string {
		return fmt.Sprintf(`{"cursor":"%d","events":[{"revision":%[1]d,"group":"room:1","timeMs":1,%s}]}`, revision, event)
	}
	changes := map[string]string{
		"":   `{"cursor":"10","events":[]}`,
		"10": reply(11, `"type":"increase","key":"a","value":2,"delta":1`),
		"11": reply(12, `"type":"delete","key":"b"`),
		"12": reply(13, `"type":"delete","key":"a"`),
	}
	copied := copyFrom(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/groups" {
			_, _ = w.Write([]byte(`{"revision":13,"groups":[]}`))
			return
		}
		_, _ = w.Write([]byte(changes[r.URL.Query().Get("cursor")]))
	})
	if copied.cursor != "13" || len(copied.groups) > 0 {
		t.Errorf("the copy at %s has %v", copied.cursor, copied.groups)
	}
}

// TestCopyWaitsForDeletesWithinAPage: a batch deletes two groups while the node reads the last page.
// The page has the first group and lacks the second, and none of its revisions shows the batch.
func TestCopyWaitsForDeletesWithinAPage(t *testing.T) {
	var listed atomic.Bool
	copied := copyFrom(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/groups" && !listed.Swap(true):
			ok(`{"revision":10,"groups":[{"group":"room:1","size":1,"modRevision":5,"counters":{"a":1}}]}`)(w, r)
		case r.URL.Path == "/v1/groups":
			ok(`{"revision":11,"groups":[]}`)(w, r)
		case r.URL.Query().Has("cursor"):
			ok(`{"cursor":"11","events":[{"revision":11,"type":"delete","group":"room:1","key":"a"},{"revision":11,"type":"delete","group":"room:2","key":"a"}]}`)(w, r)
		default:
			ok(`{"cursor":"10","events":[]}`)(w, r)
		}
	})
	if copied.cursor != "11" || len(copied.groups) > 0 {
		t.Errorf("the copy at %s has %v", copied.cursor, copied.groups)
	}
}

// TestCopyOfQuietGroups: a stream without events tells its position only every 10 seconds. If other
// groups change meanwhile, the copy does not wait for that.
func TestCopyOfQuietGroups(t *testing.T) {
	copied := copyFrom(t, func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		switch {
		case r.URL.Path == "/v1/groups":
			_, _ = w.Write([]byte(`{"revision":13,"groups":[{"group":"room:1","size":1,"modRevision":5,"counters":{"a":1}}]}`))
		case query.Has("wait") && query.Has("cursor"):
			_, _ = w.Write([]byte(`{"cursor":"13","events":[]}`))
		case query.Has("wait"):
			_, _ = w.Write([]byte(`{"cursor":"10","events":[]}`))
		default:
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = w.Write([]byte("event: progress\nid: 10\ndata: {\"cursor\":\"10\",\"events\":[]}\n\n"))
			_ = http.NewResponseController(w).Flush() // the client may be gone
			<-r.Context().Done()
		}
	})
	if copied.cursor != "13" || copied.groups["room:1"]["a"] != 1 {
		t.Errorf("the copy at %s has %v", copied.cursor, copied.groups)
	}
}

// TestLargestList reads the longest page that a node sends.
func TestLargestList(t *testing.T) {
	var counters, expires []string
	for i := range counter.GroupCountersMax {
		key := fmt.Sprintf("%s%02d", strings.Repeat("\U0001F600", counter.KeyCharactersMax-2), i)
		counters = append(counters, fmt.Sprintf("%q:%d", key, math.MinInt64))
		expires = append(expires, fmt.Sprintf(`%q:"2026-01-01T00:00:00.000Z"`, key))
	}
	content := fmt.Sprintf(`"size":20,"modRevision":5,"counters":{%s},"expires":{%s}}`, strings.Join(counters, ","), strings.Join(expires, ","))
	c := dial(t, nil, serve(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"revision":13,"groups":[`))
		for i := range 1000 {
			_, _ = fmt.Fprintf(w, `%s{"group":"%0*d",%s`, strings.Repeat(",", min(i, 1)), counter.GroupBytesMax, i, content)
		}
		_, _ = w.Write([]byte("]}"))
	}))
	read := 0
	for _, err := range c.Groups(t.Context(), "", client.IncludeCounters()) {
		if err != nil {
			t.Fatal(err)
		}
		read++
	}
	if read != 1000 {
		t.Errorf("%d groups", read)
	}
}
