package watch_test

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/internal/events/watch"
	"tally/internal/testkit/metrictest"
)

// next starts a goroutine that waits for a batch for at most the given time.
func next(watcher *watch.Watcher, timeout time.Duration) <-chan watch.Batch {
	batches := make(chan watch.Batch, 1)
	go func() {
		defer close(batches)
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		if batch, err := waitForBatch(ctx, watcher); err == nil {
			batches <- batch
		}
	}()
	return batches
}

func isWaiting(batches <-chan watch.Batch) bool {
	synctest.Wait()
	return len(batches) == 0
}

// wantAtOnce checks the batch, and that it came without delay.
func wantAtOnce(t *testing.T, batches <-chan watch.Batch, want string) {
	t.Helper()
	if isWaiting(batches) {
		t.Fatal("it still waits")
	}
	wantBatch(t, <-batches, want)
}

func TestNext(t *testing.T) {
	for _, test := range []struct {
		name string
		run  func(t *testing.T, hub *watch.Hub)
	}{
		{"an event of the group ends the wait", func(t *testing.T, hub *watch.Hub) {
			batches := next(mustWatch(t, hub, now("b"), now("a")), time.Hour)
			if !isWaiting(batches) {
				t.Fatal("it does not wait")
			}
			var log history
			publish(hub, log.mutation(set("a", "x", 1)))
			wantAtOnce(t, batches, "1: 1 a x=1")
		}},
		{"an event of another group or key does not", func(t *testing.T, hub *watch.Hub) {
			batches := next(mustWatch(t, hub, after("a", 0, "x")), time.Hour)
			var log history
			publish(hub, log.mutation(set("b", "x", 1)), log.mutation(set("a", "y", 2)))
			if !isWaiting(batches) {
				t.Fatal("it does not wait")
			}
			publish(hub, log.mutation(set("a", "x", 3)))
			wantAtOnce(t, batches, "3: 3 a x=3")
		}},
		{"an event that the watcher has seen elsewhere does not", func(t *testing.T, hub *watch.Hub) {
			batches := next(mustWatch(t, hub, after("a", 2)), time.Hour)
			var log history
			publish(hub, log.mutation(set("a", "x", 1)), log.mutation(set("a", "x", 2)))
			if !isWaiting(batches) {
				t.Fatal("a position not reached yet was answered")
			}
			publish(hub, log.mutation(set("a", "x", 3)))
			wantAtOnce(t, batches, "3: 3 a x=3")
		}},
		{"the end of the time gives the new position", func(t *testing.T, hub *watch.Hub) {
			batches := next(mustWatch(t, hub, after("a", 0)), time.Minute)
			var log history
			publish(hub, log.mutation(set("b", "x", 1)))
			begin := time.Now()
			wantBatch(t, <-batches, "1:")
			if waited := time.Since(begin); waited != time.Minute {
				t.Errorf("waited %v", waited)
			}
		}},
		{"a snapshot wakes everybody", func(t *testing.T, hub *watch.Hub) {
			first, second := next(mustWatch(t, hub, after("a", 0)), time.Hour), next(mustWatch(t, hub, after("b", 0)), time.Hour)
			synctest.Wait()
			hub.Restored(5)
			wantAtOnce(t, first, "5: reset@5 a[]")
			wantAtOnce(t, second, "5: reset@5 b[]")
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var hub *watch.Hub
				hub = mustOpen(t, watch.Config{State: func(group string, _ []string) counter.Reading {
					return counter.Reading{Group: group, Revision: hub.Published()}
				}})
				test.run(t, hub)
			})
		})
	}
}

// TestNoWakeIsLost publishes single events while watchers have just started, or are
// about to wait. If a wake-up is lost the test hangs.
func TestNoWakeIsLost(t *testing.T) {
	hub := mustOpen(t, watch.Config{})
	const rounds = 20_000
	var arrived sync.WaitGroup
	staying := mustWatch(t, hub, after("a", 0))
	go func() {
		for range rounds {
			wantAnswer(t, staying)
			arrived.Done()
		}
	}()
	for revision := uint64(1); revision <= rounds; revision++ {
		arrived.Add(2)
		go func() {
			defer arrived.Done()
			coming, err := openWatcher(hub, after("b", revision-1))
			if err != nil {
				t.Error(err)
				return
			}
			defer coming.Close()
			wantAnswer(t, coming)
		}()
		if revision%2 == 0 {
			runtime.Gosched()
		}
		hub.Publish(revision, []counter.Event{set("a", "x", 1), set("b", "x", 1)})
		arrived.Wait()
	}
}

func wantAnswer(t *testing.T, watcher *watch.Watcher) {
	if batch, err := waitForBatch(context.Background(), watcher); err != nil || len(batch.Changes) != 1 {
		t.Errorf("got %v, error %v", text(batch), err)
	}
}

// TestWatchersComeAndGo makes the writer and watchers create and remove chains at the
// same time. A watcher with a chain that the writer does not know would hang.
func TestWatchersComeAndGo(t *testing.T) {
	registry := prometheus.NewRegistry()
	var hub *watch.Hub
	hub = mustOpen(t, watch.Config{EventsMax: 1, Registerer: registry, State: func(group string, _ []string) counter.Reading {
		return counter.Reading{Group: group, Revision: hub.Published()}
	}})
	var watchers sync.WaitGroup
	var left atomic.Int64
	for i := range 3 {
		left.Add(1)
		watchers.Go(func() {
			defer left.Add(-1)
			for round := range 2_000 {
				watcher, err := openWatcher(hub, now(modelGroups[(i+round)%2]))
				if err != nil {
					t.Error(err)
					return
				}
				if round%3 > 0 {
					wantSomething(t, watcher)
				}
				watcher.Close()
			}
		})
	}
	for revision := uint64(1); left.Load() > 0; revision++ {
		hub.Publish(revision, []counter.Event{set(modelGroups[revision%2], "x", 1)})
		if revision%16 == 0 {
			runtime.Gosched()
		}
	}
	watchers.Wait()
	mustWatch(t, hub, now("another")).Close() // indexes everything
	if got := int(metrictest.Value(t, registry, "tally_watch_groups")); got != 1 {
		t.Errorf("%d groups are kept, the ring has one event", got)
	}
}

func wantSomething(t *testing.T, watcher *watch.Watcher) {
	if batch, err := waitForBatch(context.Background(), watcher); len(batch.Changes) == 0 && !errors.Is(err, counter.Overloaded) {
		t.Errorf("got %v, error %v", text(batch), err)
	}
}

// TestWakingTouchesOnlyTheGroup checks which watchers are signalled.
func TestWakingTouchesOnlyTheGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := mustOpen(t, watch.Config{})
		watchers := map[string]*watch.Watcher{"a": mustWatch(t, hub, now("a")), "b": mustWatch(t, hub, now("b")), "ab": mustWatch(t, hub, now("a"), now("b"))}
		for _, watcher := range watchers {
			mustPoll(t, watcher)
		}
		var log history
		publish(hub, log.mutation(set("a", "x", 1)), log.mutation(set("c", "x", 2)))
		synctest.Wait()
		for name, want := range map[string]int{"a": 1, "b": 0, "ab": 1} {
			if got := len(watchers[name].Ready()); got != want {
				t.Errorf("watcher %s has %d signals, want %d", name, got, want)
			}
		}
		watchers["ab"].Close()
		publish(hub, log.mutation(set("b", "x", 3)))
		synctest.Wait()
		if len(watchers["b"].Ready()) != 1 {
			t.Error("b was not woken after another watcher had left")
		}
	})
}

// TestWriterWaitsForNobody publishes a full ring many times while watchers are blocked
// in every callback, or never read.
func TestWriterWaitsForNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := make(chan struct{})
		hub := mustOpen(t, watch.Config{
			EventsMax: 16,
			State: func(group string, _ []string) counter.Reading {
				<-hang
				return counter.Reading{Group: group, Revision: 5000}
			},
			Encode: func(events []counter.Event) []byte {
				<-hang
				return encode(events)
			},
		})
		var log history
		publish(hub, log.mutation(set("a", "x", 0)))
		finished := make(chan error)
		inState, inEncode := mustWatch(t, hub, state("a")), mustWatch(t, hub, after("a", 0))
		go func() {
			_, err := inState.Poll()
			finished <- err
		}()
		go func() {
			batch, err := inEncode.Poll()
			batch.Changes[0].Encoded()
			finished <- err
		}()
		mustWatch(t, hub, after("a", 0)) // never reads
		synctest.Wait()
		for range 4999 {
			publish(hub, log.mutation(set("a", "x", 1)))
		}
		if got := hub.Published(); got != 5000 {
			t.Errorf("published %d", got)
		}
		close(hang)
		for range 2 {
			if err := <-finished; err != nil {
				t.Error(err)
			}
		}
	})
}

func TestCloseAnswersEverybodyAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := mustOpen(t, watch.Config{})
		const waiting = 100
		failed := make(chan error, waiting)
		for range waiting {
			watcher := mustWatch(t, hub, now("a"), now("b"))
			go func() {
				defer watcher.Close()
				_, err := waitForBatch(t.Context(), watcher)
				failed <- err
			}()
		}
		synctest.Wait()
		hub.Close()
		for range waiting {
			var problem *counter.Error
			if err := <-failed; !errors.As(err, &problem) || problem.Code != counter.ShuttingDown || problem.RetryAfter == 0 {
				t.Errorf("got %v", err)
			}
		}
		if _, err := openWatcher(hub, now("a")); !errors.Is(err, counter.ShuttingDown) {
			t.Errorf("watch after the end: %v", err)
		}
		hub.Close()
		hub.Publish(1, []counter.Event{set("a", "x", 1)})
		hub.Restored(2)
	})
}

// If State returns an older revision than the published one, Poll fails instead of
// trying forever.
func TestOverloaded(t *testing.T) {
	hub := mustOpen(t, watch.Config{})
	hub.Restored(5)
	if _, err := mustWatch(t, hub, after("a", 1)).Poll(); !errors.Is(err, counter.Overloaded) {
		t.Errorf("got %v", err)
	}
}
