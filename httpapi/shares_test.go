package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/internal/access/service"
	"tally/internal/events/watch"
	"tally/internal/overload/admission"
	"tally/internal/testkit/need"
)

// blocked is a reader that returns nothing until it is released.
type blocked struct {
	io.Reader
	released <-chan struct{}
}

func (b blocked) Read(data []byte) (int, error) {
	<-b.released
	return b.Reader.Read(data)
}

// slowly sends a batch whose body pauses after 600 KB, until released is closed. It is charged 1 MiB then.
func (a *api) slowly(user string, released <-chan struct{}) reply {
	const batch = `{"operations":[{"op":"increase","group":"g","counters":{"a":1}}]}`
	begin := strings.Repeat(" ", 600_000)
	r := httptest.NewRequest("POST", "/v1/batch", io.MultiReader(strings.NewReader(begin), blocked{strings.NewReader(batch), released}))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set(identity.UserHeader, user)
	return a.send(r, begin+batch)
}

// TestLargeBodiesAreBounded sends large bodies that do not end. One user can take a part of the
// memory for bodies, and all callers together can take all of it. Small changes continue.
func TestLargeBodiesAreBounded(t *testing.T) {
	for name, c := range map[string]struct {
		user       string
		accepted   int
		others     string // a user
		othersCode counter.Code
	}{
		"one user":  {"ann", 8, "bob", ""},
		"anonymous": {"", 64, "bob", counter.Overloaded},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "anonymous" {
				need.Slow(t)
			}
			synctest.Test(t, func(t *testing.T) {
				a := newAPI(t)
				done := make(chan struct{})
				close(done)
				released := make(chan struct{})
				var callers sync.WaitGroup
				for range c.accepted {
					callers.Go(func() { a.slowly(c.user, released).ok() })
				}
				synctest.Wait()
				refused := a.slowly(c.user, done)
				refused.problem(counter.Overloaded)
				if refused.header.Get("Retry-After") == "" {
					t.Error("a refusal without Retry-After")
				}
				if other := a.slowly(c.others, done); c.othersCode == "" {
					other.ok()
				} else {
					other.problem(c.othersCode)
				}
				a.do("POST", "/v1/groups/g/counters/a/increase", "", identity.UserHeader, c.user).ok()
				close(released)
				callers.Wait()
				a.slowly(c.user, done).ok()
				if text := a.get("/metrics").body; !strings.Contains(text, "\ntally_http_body_bytes 0\n") {
					t.Error("bytes of bodies are left")
				}
			})
		})
	}
}

// TestStrangersTakeNoMemoryForBodies: callers without a token send bodies that do not end to a
// public route. Large bodies of others are still accepted.
func TestStrangersTakeNoMemoryForBodies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		released := make(chan struct{})
		var strangers sync.WaitGroup
		for range 100 {
			strangers.Go(func() {
				body := io.MultiReader(strings.NewReader(strings.Repeat(" ", 5000)), blocked{strings.NewReader("{}"), released})
				a.send(httptest.NewRequest("GET", "/livez", body), "").problem(counter.InvalidRequest)
			})
		}
		synctest.Wait()
		done := make(chan struct{})
		close(done)
		a.slowly("ann", done).ok()
		close(released)
		strangers.Wait()
	})
}

// TestWatchersOfAUser opens more watches than one user may have.
func TestWatchersOfAUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPIWith(t, service.Config{UserWatchersMax: 3})
		const two, one = "/v1/watch?group=a&group=b&wait=10s&cursor=", "/v1/groups/a/watch?after=now&wait=10s"
		cursor := a.get("/v1/watch?group=a&group=b", identity.UserHeader, "ann").many().Cursor
		var watches sync.WaitGroup
		watch := func(target, user string) {
			watches.Go(func() { a.get(target, identity.UserHeader, user).ok() })
		}
		watch(two+cursor, "ann")
		synctest.Wait()
		a.get(two+cursor, identity.UserHeader, "ann").problem(counter.TooManyWatchers)
		watch(one, "ann")
		synctest.Wait()
		a.get(one, identity.UserHeader, "ann").problem(counter.TooManyWatchers)
		watch(one, "bob")
		for range 5 {
			watch(one, "")
		}
		watches.Wait()
		a.get(two+cursor, identity.UserHeader, "ann").ok()
	})
}

// TestTooManyWatchesDoNotAskTheLeader: a position that the node has not reached needs a read from the
// leader. The connection is busy meanwhile, so a user could fill the port with refused watches.
func TestTooManyWatchesDoNotAskTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPIWith(t, service.Config{UserWatchersMax: 1})
		a.get("/v1/watch?prefix=a&cursor=999", identity.UserHeader, "ann").problem(counter.PositionTooOld)
		var watches sync.WaitGroup
		defer watches.Wait()
		watches.Go(func() { a.get("/v1/groups/a/watch?after=now", identity.UserHeader, "ann").ok() })
		synctest.Wait()
		a.backend.fail = func(context.Context) error {
			t.Error("the refused watch has made a read")
			return nil
		}
		a.get("/v1/groups/a/watch?after=999", identity.UserHeader, "ann").problem(counter.TooManyWatchers)
	})
}

// TestWatchedKeysTakeLittleMemory: a node remembers the keys of a watch until it ends, so many long
// keys count as further groups.
func TestWatchedKeysTakeLittleMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPIWith(t, service.Config{UserWatchersMax: 8})
		watch := func(keys int, wait string) reply {
			target := "/v1/groups/a/watch?after=now&wait=" + wait
			for i := range keys {
				target += fmt.Sprintf("&key=%0*d", counter.KeyCharactersMax, i)
			}
			return a.get(target, identity.UserHeader, "ann")
		}
		var watches sync.WaitGroup
		watches.Go(func() { watch(100, "1m").ok() }) // 12.5 KiB
		synctest.Wait()
		watch(15, "1s").ok()
		watch(16, "1s").problem(counter.TooManyWatchers)
		watches.Wait()
		watch(16, "1s").ok()
	})
}

// TestRefusedWatchesCostLittle: a user over the limit of stale reads does not make the node read the
// state of up to 1,000 groups.
func TestRefusedWatchesCostLittle(t *testing.T) {
	read := 0
	hub := watch.Open(watch.Config{Encode: httpapi.EncodeEvents, State: func(string, []string) counter.Reading {
		read++
		return counter.Reading{}
	}})
	defer hub.Close()
	a := newAPIWith(t, service.Config{Hub: hub})
	a.backend.fail = func(context.Context) error { return counter.Errorf(counter.RateLimited, "too many reads") }
	a.get("/v1/watch?group=a&group=b", identity.UserHeader, "ann").problem(counter.RateLimited)
	hub.Restored(5) // older positions need a reset
	a.get("/v1/groups/a/watch?after=1", identity.UserHeader, "ann").problem(counter.RateLimited)
	if read > 0 {
		t.Errorf("%d groups were read", read)
	}
}

// TestWatchesHaveFewHeaders: 32 KiB of short header fields take more than 500 KB of memory.
func TestWatchesHaveFewHeaders(t *testing.T) {
	a := newAPI(t)
	var fields []string
	for i := range 1000 {
		fields = append(fields, fmt.Sprint("X", i), "x")
	}
	a.get("/v1/groups/a/watch?wait=0s", fields[:2*100]...).ok()
	a.get("/v1/groups/a/watch?wait=0s", fields...).problem(counter.InvalidRequest)
}

// unread is the connection of a client that reads nothing until it disconnects.
type unread struct {
	*httptest.ResponseRecorder
	waiting *atomic.Int64
	gone    <-chan struct{}
}

func (u unread) Write([]byte) (int, error) {
	if u.Code == http.StatusOK {
		u.waiting.Add(1)
	}
	<-u.gone
	return 0, io.ErrClosedPipe
}

// TestUnreadEventsAreBounded: a user has many watches with replies of more than 1 MiB, and reads none.
func TestUnreadEventsAreBounded(t *testing.T) {
	for _, accept := range []string{"application/json", "text/event-stream"} {
		synctest.Test(t, func(t *testing.T) {
			hub := watch.Open(watch.Config{Encode: httpapi.EncodeEvents})
			defer hub.Close()
			name := strings.Repeat("\U0001F600", counter.KeyCharactersMax)
			events := make([]counter.Event, 1000)
			for i := range events {
				events[i] = counter.Event{Revision: 1, Kind: counter.Increase, Group: "a", Key: name, Hold: name}
			}
			hub.Publish(1, events)
			a := newAPIWith(t, service.Config{Hub: hub})
			const target = "/v1/groups/a/watch?after=0"
			ctx, disconnect := context.WithCancel(t.Context())
			defer disconnect()
			var waiting atomic.Int64
			for range 40 {
				r := httptest.NewRequestWithContext(ctx, "GET", "http://127.0.0.1"+target, nil)
				r.Header.Set(identity.UserHeader, "ann")
				r.Header.Set("Accept", accept)
				go a.handler.ServeHTTP(unread{httptest.NewRecorder(), &waiting, ctx.Done()}, r)
			}
			synctest.Wait()
			if got := waiting.Load(); got == 0 || got > 32 {
				t.Errorf("%s: %d replies are in memory", accept, got)
			}
			a.get(target, identity.UserHeader, "ann").problem(counter.Overloaded)
			served := func(user string) {
				if got := a.get(target, identity.UserHeader, user); len(got.body) < 1<<20 {
					t.Errorf("%s: %s got %d bytes", accept, user, len(got.body))
				}
			}
			served("bob")
			disconnect()
			synctest.Wait()
			served("ann")
		})
	}
}

// TestUnreadRepliesKeepNoEvents: one event keeps all events of its revision in memory, so a small
// reply could keep as many as the hub does.
func TestUnreadRepliesKeepNoEvents(t *testing.T) {
	for _, accept := range []string{"application/json", "text/event-stream"} {
		synctest.Test(t, func(t *testing.T) {
			var first weak.Pointer[counter.Event]
			hub := watch.Open(watch.Config{Encode: func(events []counter.Event) []byte {
				first = weak.Make(&events[0])
				return httpapi.EncodeEvents(events)
			}})
			defer hub.Close()
			hub.Publish(1, []counter.Event{{Revision: 1, Kind: counter.Set, Group: "a", Key: "x"}})
			a := newAPIWith(t, service.Config{Hub: hub})
			r := httptest.NewRequestWithContext(t.Context(), "GET", "http://127.0.0.1/v1/groups/a/watch?after=0", nil)
			r.Header.Set("Accept", accept)
			go a.handler.ServeHTTP(unread{httptest.NewRecorder(), new(atomic.Int64), t.Context().Done()}, r)
			synctest.Wait()
			if first.Value() == nil {
				t.Fatalf("%s: the event was not sent", accept)
			}
			hub.Restored(2) // drops all events
			synctest.Wait()
			if runtime.GC(); first.Value() != nil {
				t.Errorf("%s: the dropped event is still in memory", accept)
			}
		})
	}
}

// A watch over the limit of stale reads is refused before old events are searched for its keys.
func TestRefusedWatchesSearchNoEvents(t *testing.T) {
	const revisions = 5000
	hub := watch.Open(watch.Config{Encode: httpapi.EncodeEvents, BatchEventsMax: revisions})
	defer hub.Close()
	for revision := uint64(1); revision <= revisions; revision++ {
		hub.Publish(revision, []counter.Event{{Revision: revision, Group: "a", Key: "x"}, {Revision: revision, Group: "a", Key: "y"}})
	}
	a := newAPIWith(t, service.Config{Hub: hub})
	a.backend.fail = func(context.Context) error { return counter.Errorf(counter.RateLimited, "too many reads") }
	allocations := func(query string) float64 {
		return testing.AllocsPerRun(1, func() {
			a.get("/v1/groups/a/watch?key=x&"+query, identity.UserHeader, "ann").problem(counter.RateLimited)
		})
	}
	// A search allocates for each revision.
	if more := allocations("after=0") - allocations("wait=0s"); more > revisions/2 {
		t.Errorf("%v more allocations than for another refusal", more)
	}
}

// overlap detects calls that run at the same time.
type overlap struct {
	running atomic.Int64
	found   atomic.Bool
}

func (o *overlap) call() {
	if o.running.Add(1) > 1 {
		o.found.Store(true)
	}
	for range 1000 {
		runtime.Gosched()
	}
	o.running.Add(-1)
}

// TestWatchesOfAUserTakeTurns: one change must not make all watches of a user compete with Raft for
// the processors.
func TestWatchesOfAUserTakeTurns(t *testing.T) {
	var encoding overlap
	hub := watch.Open(watch.Config{Encode: func(events []counter.Event) []byte {
		encoding.call()
		return httpapi.EncodeEvents(events)
	}})
	defer hub.Close()
	hub.Publish(1, []counter.Event{{Revision: 1, Kind: counter.Set, Group: "a", Key: "x"}, {Revision: 1, Kind: counter.Set, Group: "a", Key: "y"}})
	a := newAPIWith(t, service.Config{Hub: hub})
	var watches sync.WaitGroup
	for range 20 {
		watches.Go(func() {
			if got := a.get("/v1/groups/a/watch?after=0&key=x", identity.UserHeader, "ann"); !strings.Contains(got.body, `"key":"x"`) {
				t.Error(got.body)
			}
		})
	}
	watches.Wait()
	if encoding.found.Load() {
		t.Error("several watches encoded events at the same time")
	}
}

// TestScrapesTakeTurns: many clients ask for the metrics, and none reads them.
func TestScrapesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var collecting overlap
		a := newAPI(t, func(config *httpapi.Config) {
			config.Registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "slow"}, func() float64 {
				collecting.call()
				return 0
			}))
		})
		var waiting atomic.Int64
		for range 20 {
			go a.handler.ServeHTTP(unread{httptest.NewRecorder(), &waiting, t.Context().Done()}, httptest.NewRequest("GET", "/metrics", nil))
		}
		synctest.Wait()
		if collecting.found.Load() || waiting.Load() != 20 {
			t.Errorf("collected at the same time: %t; %d of 20 replies have begun", collecting.found.Load(), waiting.Load())
		}
	})
}

// A watch can wait long with its batch: for its turn, or for a client that does not read.
func TestKeyFiltersCopyNoEvents(t *testing.T) {
	hub := watch.Open(watch.Config{Encode: httpapi.EncodeEvents})
	defer hub.Close()
	events := slices.Repeat([]counter.Event{{Revision: 1, Group: "a", Key: "x"}}, 1000)
	events[0].Key = "y"
	hub.Publish(1, events)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 200 {
		w, err := hub.Watch(t.Context(), admission.Services, 0, watch.Selection{Group: "a", Keys: []string{"x"}})
		if err != nil {
			t.Fatal(err)
		}
		if batch, err := w.Poll(); err != nil || len(batch.Changes) != 1 {
			t.Fatal(batch, err)
		}
		w.Close()
	}
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > 5<<20 {
		t.Errorf("200 batches take %d bytes", took)
	}
}

// longHolds is a backend whose pages of holds have about 100 KiB.
type longHolds struct{ httpapi.Backend }

func (longHolds) Holds(_ context.Context, _ counter.Caller, group, _ string, _ int) (counter.HoldPage, error) {
	name := strings.Repeat("\U0001F600", counter.KeyCharactersMax)
	return counter.HoldPage{Group: group, Holds: slices.Repeat([]counter.Hold{{ID: name, Key: name, ExpiresMs: 1}}, 100)}, nil
}

func TestUnreadHoldsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t, func(config *httpapi.Config) { config.Backend = longHolds{config.Backend} })
		const target = "/v1/groups/a/holds?limit=1000"
		ctx, disconnect := context.WithCancel(t.Context())
		defer disconnect()
		a.handler.(*httpapi.Handler).TakeReplies("ann", 32<<20-250<<10)
		for range 2 {
			r := httptest.NewRequest("GET", target, nil)
			r.Header.Set(identity.UserHeader, "ann")
			go a.handler.ServeHTTP(unread{httptest.NewRecorder(), new(atomic.Int64), ctx.Done()}, r)
		}
		synctest.Wait()
		a.get(target, identity.UserHeader, "ann").problem(counter.Overloaded)
		disconnect()
		synctest.Wait()
		a.get(target, identity.UserHeader, "ann").ok()
	})
}

// A service has no budget of its own. Exports are backups, which are sent piece by piece.
func TestUnreadResponsesOfServicesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPIWithHistory(t, func(config *httpapi.Config) { config.Backend = longHolds{config.Backend} })
		a.backend.backup = strings.Repeat("state", 100_000)
		for i := range 600 {
			a.do("POST", fmt.Sprintf("/v1/groups/g/counters/%d/increase", i%3), "").ok()
			a.do("POST", fmt.Sprintf("/v1/groups/%0100d/counters/n/increase", i), "").ok()
		}
		a.handler.(*httpapi.Handler).TakeReplies("ann", 32<<20)
		a.handler.(*httpapi.Handler).TakeReplies("bob", 32<<20)
		const timeline = "/v1/groups/g/timeline?since=24h"
		size := int64(len(a.get(timeline).body))
		ctx, disconnect := context.WithCancel(t.Context())
		defer disconnect()
		var waiting atomic.Int64
		const reserve = 16 << 20 // is all that the users have left
		for _, target := range slices.Concat(slices.Repeat([]string{timeline}, int(reserve/size)+2), slices.Repeat([]string{"/v1/groups?limit=600"}, 10)) {
			go a.handler.ServeHTTP(unread{httptest.NewRecorder(), &waiting, ctx.Done()}, httptest.NewRequest("GET", target, nil))
			synctest.Wait()
			if target == timeline && waiting.Load()*size > reserve {
				t.Fatalf("%d timelines of %d bytes are in memory", waiting.Load(), size)
			}
		}
		large := []string{timeline, "/v1/groups?limit=1000", "/v1/groups/a/holds?limit=1000"}
		for _, target := range large {
			a.get(target).problem(counter.Overloaded)
		}
		a.get("/v1/groups/g/counters").ok()
		if got := a.get("/v1/backup"); got.body != a.backend.backup {
			t.Errorf("the backup has status %d and %d bytes", got.status, len(got.body))
		}
		disconnect()
		synctest.Wait()
		for _, target := range large {
			a.get(target).ok()
		}
	})
}

func TestDescriptionIsNotCopied(t *testing.T) {
	a := newAPI(t)
	r := httptest.NewRequest("GET", "/openapi.yaml", nil)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range 200 {
		a.handler.ServeHTTP(new(httptest.ResponseRecorder), r) // discards the body
	}
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > 5<<20 {
		t.Errorf("200 replies take %d bytes", took)
	}
}
