package watch_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"

	"tally/counter"
	"tally/internal/events/watch"
	"tally/internal/overload/admission"
	"tally/internal/testkit/need"
)

// TestManyReaders runs watchers of different speeds while a writer constantly overruns
// its ring and sometimes installs a snapshot. In the end each of them must have
// received what the log says. TestHubAgainstNaiveList checks more details, but without
// concurrency.
func TestManyReaders(t *testing.T) {
	for seed := range uint64(need.ByTier(1, 4)) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) { manyReaders(t, seed, 12) })
	}
}

// TestOneReader has a single watcher. While it reconnects there is none, so it finds
// much that is not indexed.
func TestOneReader(t *testing.T) {
	for seed := range uint64(need.ByTier(2, 8)) {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) { manyReaders(t, seed, 1) })
	}
}

func manyReaders(t *testing.T, seed, readers uint64) {
	const revisions = 4_000
	var (
		mu  sync.Mutex // guards log, which is the state
		log history
	)
	hub := mustOpen(t, watch.Config{EventsMax: 150, BatchEventsMax: 40, State: func(group string, keys []string) counter.Reading {
		mu.Lock()
		defer mu.Unlock()
		return log.reading(group, keys, log.last())
	}})
	var group sync.WaitGroup
	all := make([]*reader, readers)
	for i := range all {
		r := newReader(hub, rand.New(rand.NewPCG(seed, uint64(i))))
		all[i] = r
		group.Go(func() { r.read(revisions) })
	}
	random := rand.New(rand.NewPCG(seed, readers))
	for log.last() < revisions {
		mu.Lock()
		entries := []entry{log.mutation(randomEvents(random, log.last() == revisions-1)...)}
		skip := random.IntN(500) == 0 && log.last() < revisions-100
		for skip && len(entries) < 50 {
			entries = append(entries, log.mutation(randomEvents(random, false)...))
		}
		mu.Unlock()
		// The state is newer than the published revision now.
		if skip {
			hub.Restored(log.last())
		} else {
			publish(hub, entries...)
		}
		if random.IntN(8) == 0 {
			runtime.Gosched()
		}
	}
	group.Wait()
	for i, r := range all {
		if r.err != nil {
			t.Fatalf("reader %d: %v", i, r.err)
		}
		for _, selection := range r.selections {
			checkReceived(t, log, i, selection, r.received[selection.Group])
		}
	}
}

// randomEvents returns up to three events, or one for each group and key.
func randomEvents(random *rand.Rand, everywhere bool) (events []counter.Event) {
	for _, g := range modelGroups {
		for _, key := range modelKeys {
			if everywhere || random.IntN(8) == 0 {
				events = append(events, set(g, key, random.Int64N(100)))
			}
		}
	}
	return events
}

// reader is a client that keeps everything that it receives.
type reader struct {
	hub        *watch.Hub
	random     *rand.Rand
	slowness   int
	selections []watch.Selection
	received   map[string][]watch.Change
	err        error
}

func newReader(hub *watch.Hub, random *rand.Rand) *reader {
	r := &reader{hub: hub, random: random, slowness: 1 << random.IntN(8), received: map[string][]watch.Change{}}
	for i, g := range random.Perm(len(modelGroups)) {
		if i == 0 || random.IntN(2) == 0 {
			s := watch.Selection{Group: modelGroups[g]}
			if random.IntN(3) == 0 {
				s.Keys = modelKeys[:1+random.IntN(2)]
			}
			r.selections = append(r.selections, s)
		}
	}
	return r
}

// read reads up to a revision, and reconnects now and then.
func (r *reader) read(upTo uint64) {
	for position := uint64(0); position < upTo && r.err == nil; {
		watcher, err := r.hub.Watch(context.Background(), admission.Services, position, r.selections...)
		if err != nil {
			r.err = err
			return
		}
		for n := r.random.IntN(100); n >= 0 && position < upTo && r.err == nil; n-- {
			position = r.next(watcher, position)
			for range r.random.IntN(r.slowness) {
				runtime.Gosched()
			}
		}
		watcher.Close()
	}
}

// next appends the next batch and returns the position after it.
func (r *reader) next(watcher *watch.Watcher, position uint64) uint64 {
	batch, err := waitForBatch(context.Background(), watcher)
	if err != nil {
		if !errors.Is(err, counter.Overloaded) { // possible with such a small ring
			r.err = err
		}
		return position
	}
	for _, change := range batch.Changes {
		r.received[change.Group] = append(r.received[change.Group], change)
	}
	return batch.Position
}

// checkReceived checks that all events between resets are there, once and in order.
// Each reset must equal the state and be newer than what came before.
func checkReceived(t *testing.T, log history, reader int, s watch.Selection, changes []watch.Change) {
	t.Helper()
	position := uint64(0)
	var got []counter.Event
	check := func(upTo uint64) {
		if want := log.events(s.Group, s.Keys, position, upTo); !slices.Equal(got, want) {
			t.Fatalf("reader %d of %s%v from %d to %d: got %d events, want %d", reader, s.Group, s.Keys, position, upTo, len(got), len(want))
		}
	}
	for _, change := range changes {
		if change.Reset == nil {
			got = append(got, change.Events()...)
			continue
		}
		if len(got) > 0 { // only events between the last one and the reset may be missing
			check(got[len(got)-1].Revision)
			position = got[len(got)-1].Revision
		}
		if change.Revision <= position {
			t.Fatalf("reader %d of %s: reset at %d after %d", reader, s.Group, change.Revision, position)
		}
		if want := log.reading(s.Group, s.Keys, change.Revision); fmt.Sprint(*change.Reset) != fmt.Sprint(want) {
			t.Fatalf("reader %d: reset %+v, want %+v", reader, *change.Reset, want)
		}
		position, got = change.Revision, nil
	}
	check(log.last())
}
