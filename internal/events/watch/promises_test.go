package watch_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/events/watch"
	"tally/internal/overload/admission"
)

// publish publishes the entries of a history.
func publish(hub *watch.Hub, entries ...entry) {
	for _, e := range entries {
		hub.Publish(e.revision, slices.Clone(e.events))
	}
}

// The guarantees of a watch, one by one. TestHubAgainstNaiveList and TestManyReaders
// check them with random events.
func TestPromises(t *testing.T) {
	for _, test := range []struct {
		name string
		run  func(t *testing.T)
	}{
		{"ordered: also when a revision names groups in turns", func(t *testing.T) {
			var log history
			log.mutation(set("a", "x", 1), set("b", "x", 2), set("a", "x", 3), set("a", "y", 4))
			log.mutation(set("b", "x", 5))
			hub := mustOpen(t, watch.Config{})
			publish(hub, log...)
			watcher := mustWatch(t, hub, after("b", 0), after("a", 0))
			wantBatch(t, mustPoll(t, watcher), "2: 1 a x=1 1 b x=2 1 a x=3 1 a y=4 2 b x=5")
		}},
		{"unique: nothing is given twice", func(t *testing.T) {
			var log history
			hub := mustOpen(t, watch.Config{})
			watcher := mustWatch(t, hub, after("a", 0))
			publish(hub, log.mutation(set("a", "x", 1)))
			wantBatch(t, mustPoll(t, watcher), "1: 1 a x=1")
			wantBatch(t, mustPoll(t, watcher), "1:")
			publish(hub, log.mutation(set("a", "x", 1)))
			wantBatch(t, mustPoll(t, watcher), "2: 2 a x=1")
		}},
		{"reliable: what was dropped is replaced by a reset, never left out", func(t *testing.T) {
			var log history
			hub := mustOpen(t, watch.Config{EventsMax: 2, State: func(group string, keys []string) counter.Reading {
				return log.reading(group, keys, log.last())
			}})
			watcher := mustWatch(t, hub, after("a", 0), after("b", 0))
			publish(hub, log.mutation(set("a", "x", 1)), log.mutation(set("b", "x", 2)), log.mutation(set("a", "x", 3)), log.mutation(set("a", "x", 4)))
			wantBatch(t, mustPoll(t, watcher), "4: reset@4 a[{x 4}] reset@4 b[{x 2}]")
			publish(hub, log.mutation(set("a", "x", 5)))
			wantBatch(t, mustPoll(t, watcher), "5: 5 a x=5")
		}},
		{"reliable: a group that lost nothing goes on without a reset", func(t *testing.T) {
			var log history
			hub := mustOpen(t, watch.Config{EventsMax: 2})
			watcher := mustWatch(t, hub, after("quiet", 0))
			publish(hub, log.mutation(set("a", "x", 1)), log.mutation(set("a", "x", 2)), log.mutation(set("a", "x", 3)), log.mutation(set("quiet", "x", 4)))
			wantBatch(t, mustPoll(t, watcher), "4: 4 quiet x=4")
		}},
		{"atomic: a batch is never cut within a revision", func(t *testing.T) {
			var log history
			hub := mustOpen(t, watch.Config{BatchEventsMax: 3})
			publish(hub,
				log.mutation(set("a", "x", 1), set("b", "x", 1)),
				log.mutation(set("b", "x", 2), set("a", "x", 2), set("b", "y", 2)),
				log.mutation(set("a", "x", 3)))
			watcher := mustWatch(t, hub, after("a", 0), after("b", 0))
			batch := mustPoll(t, watcher)
			wantBatch(t, batch, "2: 1 a x=1 1 b x=1 2 b x=2 2 a x=2 2 b y=2")
			if <-watcher.Ready(); !batch.More {
				t.Error("it does not say that there is more")
			}
			wantBatch(t, mustPoll(t, watcher), "3: 3 a x=3")
		}},
		{"resumable: on another node that has come less far", func(t *testing.T) {
			var log history
			entries := []entry{log.mutation(set("a", "x", 1)), log.mutation(set("a", "x", 2)), log.mutation(set("a", "x", 3))}
			ahead, behind := mustOpen(t, watch.Config{}), mustOpen(t, watch.Config{})
			publish(ahead, entries[:2]...)
			publish(behind, entries[:1]...)
			position := mustPoll(t, mustWatch(t, ahead, after("a", 0))).Position

			watcher := mustWatch(t, behind, after("a", position))
			wantBatch(t, mustPoll(t, watcher), "2:") // the events of revision 2 are not returned
			publish(behind, entries[1:]...)
			wantBatch(t, mustPoll(t, watcher), "3: 3 a x=3")
		}},
		{"bookmarkable: the position moves with what happens to others", func(t *testing.T) {
			var log history
			hub := mustOpen(t, watch.Config{EventsMax: 1, State: func(group string, keys []string) counter.Reading {
				return log.reading(group, keys, log.last())
			}})
			watcher := mustWatch(t, hub, now("quiet"))
			publish(hub, log.mutation(set("a", "x", 1)), log.mutation(set("a", "x", 2)), log.mutation())
			batch := mustPoll(t, watcher)
			wantBatch(t, batch, "3:")
			// A watcher that was still at its first position would get a reset now.
			wantBatch(t, mustPoll(t, mustWatch(t, hub, after("quiet", batch.Position))), "3:")
			wantBatch(t, mustPoll(t, mustWatch(t, hub, after("quiet", 0))), "3: reset@3 quiet[]")
		}},
	} {
		t.Run(test.name, test.run)
	}
}

func TestKeys(t *testing.T) {
	var log history
	hub := mustOpen(t, watch.Config{})
	publish(hub,
		log.mutation(set("a", "x", 1), set("a", "y", 1), set("a", "z", 1)),
		log.mutation(set("a", "y", 2)),
		log.mutation(set("a", "x", 3)))
	for _, test := range []struct {
		selection selection
		want      string
	}{
		{after("a", 0), "3: 1 a x=1 1 a y=1 1 a z=1 2 a y=2 3 a x=3"},
		{after("a", 0, "x"), "3: 1 a x=1 3 a x=3"},
		{after("a", 0, "z", "x"), "3: 1 a x=1 1 a z=1 3 a x=3"},
		{after("a", 0, "x", "y", "z"), "3: 1 a x=1 1 a y=1 1 a z=1 2 a y=2 3 a x=3"},
		{after("a", 1, "y"), "3: 2 a y=2"},
		{after("a", 0, "other"), "3:"},
		{after("a", 9, "x"), "9:"},
	} {
		watcher := mustWatch(t, hub, test.selection)
		wantBatch(t, mustPoll(t, watcher), test.want)
		watcher.Close()
	}
}

// TestStateAheadOfEvents: a batch that is applied but not yet published is seen
// completely or not at all, even if one of its groups gets a reset.
func TestStateAheadOfEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log history
		hub := mustOpen(t, watch.Config{State: func(group string, keys []string) counter.Reading {
			return log.reading(group, keys, log.last())
		}})
		publish(hub, log.mutation(set("a", "x", 1)))
		states, both := mustWatch(t, hub, state("a"), state("b")), mustWatch(t, hub, after("a", 1), state("b"))
		late := log.mutation(set("a", "x", 2), set("b", "x", 2))
		inStates, inBoth := next(states, time.Hour), next(both, time.Hour)
		if !isWaiting(inStates) || !isWaiting(inBoth) {
			t.Fatal("a state is given before the events that belong to it")
		}
		publish(hub, late)
		wantBatch(t, <-inStates, "2: reset@2 a[{x 2}] reset@2 b[{x 2}]")
		wantBatch(t, <-inBoth, "2: reset@2 b[{x 2}] 2 a x=2")
	})
}

// TestGroupIsAddedOnANodeThatIsBehind: the state of a new group must not be older than
// the position of the others.
func TestGroupIsAddedOnANodeThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log history
		hub := mustOpen(t, watch.Config{State: func(group string, keys []string) counter.Reading {
			return log.reading(group, keys, log.last())
		}})
		watchBoth := func(timeout time.Duration) (*watch.Watcher, error) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			return hub.Watch(ctx, admission.Services, 2, watch.Selection{Group: "a"}, watch.Selection{Group: "b", Reset: true})
		}
		publish(hub, log.mutation(set("b", "x", 1)))
		if _, err := watchBoth(time.Second); !errors.Is(err, counter.Overloaded) {
			t.Errorf("error %v", err)
		}
		time.AfterFunc(time.Second, func() {
			publish(hub, log.mutation(set("a", "x", 2), set("b", "x", 2)), log.mutation(set("a", "x", 3)))
		})
		watcher, err := watchBoth(time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		wantBatch(t, mustPoll(t, watcher), "3: reset@3 b[{x 2}] 3 a x=3")
		wantBatch(t, mustPoll(t, mustWatch(t, hub, after("a", 9))), "9:") // without a reset it can wait for its events
	})
}

// TestBacklogWithAReset: a batch with a reset is no longer than others.
func TestBacklogWithAReset(t *testing.T) {
	var log history
	hub := mustOpen(t, watch.Config{BatchEventsMax: 3, State: func(group string, keys []string) counter.Reading {
		return log.reading(group, keys, log.last())
	}})
	publish(hub, log.mutation(set("a", "x", 1)), log.mutation(set("a", "x", 2)), log.mutation(set("c", "x", 3)))
	wantBatch(t, mustPoll(t, mustWatch(t, hub, after("a", 0), state("b"))), "3: 1 a x=1 2 a x=2 reset@3 b[]")
	publish(hub, log.mutation(set("a", "x", 4)), log.mutation(set("a", "x", 5)))
	watcher := mustWatch(t, hub, after("a", 0), after("quiet", 0), state("b"))
	wantBatch(t, mustPoll(t, watcher), "5: reset@5 a[{x 5}] reset@5 b[]")
	publish(hub, log.mutation(set("quiet", "x", 6), set("a", "x", 6)))
	wantBatch(t, mustPoll(t, watcher), "6: 6 quiet x=6 6 a x=6")
}

func TestRestored(t *testing.T) {
	var log history
	hub := mustOpen(t, watch.Config{State: func(group string, keys []string) counter.Reading {
		return log.reading(group, keys, log.last())
	}})
	publish(hub, log.mutation(set("a", "x", 1)))
	behind, level, ahead := mustWatch(t, hub, after("a", 0)), mustWatch(t, hub, after("a", 3)), mustWatch(t, hub, after("a", 4))
	log.mutation(set("a", "x", 2))
	log.mutation(set("b", "x", 3))
	hub.Restored(3)

	wantBatch(t, mustPoll(t, behind), "3: reset@3 a[{x 2}]")
	wantBatch(t, mustPoll(t, level), "3:")
	wantBatch(t, mustPoll(t, ahead), "4:")
	publish(hub, log.mutation(set("a", "x", 4)), log.mutation(set("a", "x", 5)))
	wantBatch(t, mustPoll(t, behind), "5: 4 a x=4 5 a x=5")
	wantBatch(t, mustPoll(t, level), "5: 4 a x=4 5 a x=5")
	wantBatch(t, mustPoll(t, ahead), "5: 5 a x=5")
	wantBatch(t, mustPoll(t, mustWatch(t, hub, after("a", 2))), "5: reset@5 a[{x 5}]")
	wantBatch(t, mustPoll(t, mustWatch(t, hub, after("a", 3))), "5: 4 a x=4 5 a x=5")
}

// A leader can send a snapshot that is older than the state of a node. The node then applies
// some entries again, and watchers receive each event once.
func TestOlderSnapshotIsRestored(t *testing.T) {
	var log history
	for i := range 6 {
		log.mutation(set("a", "x", int64(i+1)))
	}
	applied := uint64(0)
	hub := mustOpen(t, watch.Config{EventsMax: 3, State: func(group string, keys []string) counter.Reading {
		return log.reading(group, keys, applied)
	}})
	watcher := mustWatch(t, hub, after("a", 0))
	publish(hub, log[:4]...)
	applied = 4
	wantBatch(t, mustPoll(t, watcher), "4: reset@4 a[{x 4}]")

	applied = 0
	hub.Restored(0)
	if _, err := mustWatch(t, hub, state("a")).Poll(); !errors.Is(err, counter.Overloaded) {
		t.Errorf("a watch began with a state before the dropped events: %v", err)
	}
	publish(hub, log[0])
	applied = 1
	if _, err := mustWatch(t, hub, state("a")).Poll(); !errors.Is(err, counter.Overloaded) {
		t.Errorf("a watch began with a state before events that its client may have: %v", err)
	}
	publish(hub, log[1:]...)
	wantBatch(t, mustPoll(t, watcher), "6: 5 a x=5 6 a x=6")
	wantBatch(t, mustPoll(t, mustWatch(t, hub, after("a", 3))), "6: 4 a x=4 5 a x=5 6 a x=6")
}

// A large backlog is returned in several batches of whole revisions. The ring can drop
// events meanwhile.
func TestBacklog(t *testing.T) {
	const revisions = 1000
	var log history
	for i := range revisions {
		log.mutation(set("a", "x", int64(i)), set("a", "y", int64(i)), set("b", "x", int64(i)))
	}
	hub := mustOpen(t, watch.Config{EventsMax: 3 * revisions, BatchEventsMax: 70})
	publish(hub, log[:revisions-1]...)
	watcher := mustWatch(t, hub, after("a", 0), after("b", 0))
	var got []counter.Event
	position := uint64(0)
	for position < revisions {
		batch := mustPoll(t, watcher)
		if batch.Position <= position && len(batch.Changes) > 0 {
			t.Fatalf("changes but no progress at %d", position)
		}
		for _, change := range batch.Changes {
			got = append(got, change.Events()...)
		}
		if position = batch.Position; position == revisions-1 {
			publish(hub, log[revisions-1])
		}
	}
	var want []counter.Event
	for _, e := range log {
		want = append(want, e.events...)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %d events, want %d", len(got), len(want))
	}
}

// If runs are dropped while a watcher reads its backlog, it gets a reset and no gap.
func TestBacklogOvertaken(t *testing.T) {
	var log history
	hub := mustOpen(t, watch.Config{EventsMax: 4, BatchEventsMax: 2, State: func(group string, keys []string) counter.Reading {
		return log.reading(group, keys, log.last())
	}})
	next := func() { publish(hub, log.mutation(set("a", "x", int64(log.last()+1)))) }
	for range 4 {
		next()
	}
	watcher := mustWatch(t, hub, after("a", 0))
	wantBatch(t, mustPoll(t, watcher), "2: 1 a x=1 2 a x=2")
	next()
	next() // drops and unlinks 2, which was returned already
	wantBatch(t, mustPoll(t, watcher), "4: 3 a x=3 4 a x=4")
	next()
	next()
	next() // drops 5, which was not returned yet
	wantBatch(t, mustPoll(t, watcher), "9: reset@9 a[{x 9}]")
}

// Events are encoded once for all watchers of all keys.
func TestEncodingIsShared(t *testing.T) {
	calls := 0
	hub := mustOpen(t, watch.Config{Encode: func(events []counter.Event) []byte {
		calls++
		return encode(events)
	}})
	var log history
	publish(hub, log.mutation(set("a", "x", 1), set("a", "y", 2)))
	var first []byte
	for i := range 100 {
		watcher := mustWatch(t, hub, after("a", 0))
		encoded := mustPoll(t, watcher).Changes[0].Encoded()
		if i == 0 {
			first = encoded
		}
		if &encoded[0] != &first[0] {
			t.Fatal("a watcher has bytes of its own")
		}
	}
	if calls != 1 {
		t.Errorf("encoded %d times", calls)
	}
	filtered := mustPoll(t, mustWatch(t, hub, after("a", 0, "y"))).Changes[0]
	if got, want := string(filtered.Encoded()), string(encode(filtered.Events())); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func ExampleHub() {
	hub := watch.Open(watch.Config{
		State: func(group string, keys []string) counter.Reading {
			return counter.Reading{Group: group, Revision: 7, Counters: []counter.Counter{{Key: "likes", Value: 3}}}
		},
		Encode: encode,
	})
	defer hub.Close()
	hub.Restored(7)

	watcher, err := hub.Watch(context.Background(), admission.Services, 0, watch.Selection{Group: "room", Reset: true})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer watcher.Close()
	show := func() {
		batch, err := watcher.Poll()
		fmt.Println(text(batch), err)
	}
	show()
	hub.Publish(8, []counter.Event{{Revision: 8, Kind: counter.Increase, Group: "room", Key: "likes", Value: 4, Delta: 1}})
	hub.Publish(9, []counter.Event{{Revision: 9, Kind: counter.Set, Group: "lobby", Key: "likes", Value: 1}})
	show()
	// Output:
	// 7: reset@7 room[{likes 3}] <nil>
	// 9: 8 room likes=4 <nil>
}
