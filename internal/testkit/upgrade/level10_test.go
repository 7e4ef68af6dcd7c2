//go:build upgrade

package upgrade

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/await"
)

// TestRiseToLevel10 upgrades a cluster of level 9 under traffic, rolls it back, upgrades it again, and
// raises its level. A consumer reads the change feed all the while. At the end, the consumer and the
// history of each node must have exactly the events of the acknowledged writes.
func TestRiseToLevel10(t *testing.T) {
	t.Parallel()
	release := newestRelease(t)
	// The nodes keep almost no events in memory and little log, so the feed depends on the history's files.
	c := startCluster(t, newNodes(t, release, "serve", "--history", "1h", "--watch-events-max", "1"))
	if level := c.status().Level; level != 9 {
		t.Fatalf("the newest release has level %d; level 10 is released, so delete this test", level)
	}
	c.tally(release, "cluster", "level", "hold")
	f := c.startFeed()
	f.awaitRounds()

	restartAll := func(build string) {
		for _, n := range c.nodes {
			t.Logf("%s: %s", n.ID, filepath.Base(build))
			c.stop(n)
			f.awaitRounds()
			c.start(n, build)
			c.awaitReady(n)
			f.awaitRounds()
		}
	}
	restartAll(*checkout)
	restartAll(release)
	// The release reads the files that the checkout has written.
	f.wantHistories(f.pause(), 0)
	f.resume()
	restartAll(*checkout)

	beforeRise := f.lastRevision.Load()
	c.tally(*checkout, "cluster", "level", "raise")
	await.True(t, "level 10", func() bool { return c.status().Level == 10 })
	afterRise := f.write(client.OpIncrease("mark", map[string]int64{"n": 1}))
	f.awaitRounds()
	// A node copies the files of both levels from the others.
	lost := c.nodes[0]
	c.stop(lost)
	if err := os.RemoveAll(filepath.Join(lost.DataDir, "history")); err != nil {
		t.Fatal(err)
	}
	c.start(lost, *checkout)
	c.awaitReady(lost)
	f.awaitRounds()

	written := f.pause()
	await.True(t, "the consumer to receive the last event", func() bool { return len(f.consumed()) >= len(written) })
	consumed := f.consumed()
	first := slices.IndexFunc(consumed, func(e counter.Event) bool { return e.HasPrevious || e.HasContribution })
	if first < 0 || consumed[first].Revision <= beforeRise {
		t.Fatalf("the level rose after revision %d, but event %d is the first with its fields", beforeRise, first)
	}
	rise := min(consumed[first].Revision, afterRise)
	wantEvents(t, "the consumer", consumed, written, rise)
	f.wantHistories(written, rise)
	c.awaitSameState()

	// A timeline knows its start only if the first set or delete of its range is of level 10.
	for _, e := range []counter.Event{consumed[0], consumed[len(consumed)-2]} {
		timeline, err := c.client.Timeline(t.Context(), feedGroup, counter.TimelineQuery{Since: time.UnixMilli(e.TimeMs), Keys: []string{"gauge"}})
		if gauge := timeline.Counters["gauge"]; err != nil || (gauge.Start != nil) != e.HasPrevious || gauge.Peak != f.rounds.Load()+1 {
			t.Errorf("after %d rounds, the timeline since %+v is %+v, %v", f.rounds.Load(), e, timeline, err)
		}
	}
}

const feedGroup = "feed:1"

// A feed is a writer that knows which events its writes must have, and a consumer of these events.
type feed struct {
	*cluster
	rounds       atomic.Int64
	lastRevision atomic.Uint64

	writing sync.WaitGroup
	pausing atomic.Bool
	written []counter.Event // with the fields of level 10, without times; belongs to the writer while it runs

	mu       sync.Mutex
	received []counter.Event
}

func (c *cluster) startFeed() *feed {
	f := &feed{cluster: c}
	ctx, cancel := context.WithCancel(c.t.Context())
	var consuming sync.WaitGroup
	consuming.Go(func() {
		for page, err := range c.client.Changes(ctx, feedGroup, client.After(0)) {
			if err != nil {
				if ctx.Err() == nil {
					c.t.Errorf("the consumer: %v", err)
				}
				return
			}
			f.mu.Lock()
			f.received = appendEvents(f.received, page.Events)
			f.mu.Unlock()
		}
	})
	f.resume()
	c.t.Cleanup(func() {
		f.pause()
		cancel()
		consuming.Wait()
	})
	return f
}

func appendEvents(all []counter.Event, events []client.Event) []counter.Event {
	for _, e := range events {
		all = append(all, e.Event)
	}
	return all
}

func (f *feed) consumed() []counter.Event {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.received)
}

func (f *feed) resume() {
	f.pausing.Store(false)
	f.writing.Go(func() {
		for !f.pausing.Load() && !f.t.Failed() {
			f.writeRound(f.rounds.Load() + 1)
			f.rounds.Add(1)
		}
	})
}

// pause stops the writer, and returns the events of its writes.
func (f *feed) pause() []counter.Event {
	f.pausing.Store(true)
	f.writing.Wait()
	return f.written
}

// awaitRounds waits for enough writes that the nodes take a snapshot, which ends a file of the history.
func (f *feed) awaitRounds() {
	f.t.Helper()
	for range 30 {
		before := f.rounds.Load()
		await.True(f.t, "a round of writes", func() bool { return f.rounds.Load() > before })
	}
}

// writeRound sets a gauge twice and deletes it, and raises a contribution to n.
func (f *feed) writeRound(n int64) {
	for _, step := range []struct {
		operation counter.Operation
		event     counter.Event
	}{
		{client.OpSet(feedGroup, map[string]int64{"gauge": n}), counter.Event{Kind: counter.Set, Key: "gauge", Value: n, HasPrevious: true}},
		{client.OpSet(feedGroup, map[string]int64{"gauge": n + 1}), counter.Event{Kind: counter.Set, Key: "gauge", Value: n + 1, HasPrevious: true, Previous: n}},
		{client.OpDelete(feedGroup, "gauge"), counter.Event{Kind: counter.Delete, Key: "gauge", HasPrevious: true, Previous: n + 1}},
		{
			counter.Operation{Kind: counter.Contribute, Group: feedGroup, Contributor: "ann", Counters: []counter.Counter{{Key: "gifts", Value: n}}},
			counter.Event{Kind: counter.Increase, Key: "gifts", Value: n, Delta: 1, Contributor: "ann", HasContribution: true, Contribution: n},
		},
	} {
		step.event.Group, step.event.User, step.event.Revision = feedGroup, "all", f.write(step.operation)
		f.written = append(f.written, step.event)
		f.lastRevision.Store(step.event.Revision)
	}
}

func (f *feed) write(o counter.Operation) (revision uint64) {
	result, err := f.client.Batch(context.WithoutCancel(f.t.Context()), []counter.Operation{o})
	if err != nil {
		f.t.Errorf("%+v: %v", o, err)
	}
	return result.Revision
}

// wantHistories reads the whole feed from each node. rise is as for wantEvents.
func (f *feed) wantHistories(written []counter.Event, rise uint64) {
	f.t.Helper()
	var first []counter.Event
	for i, n := range f.nodes {
		got := f.history(n, f.direct[i], len(written))
		wantEvents(f.t, "the history of "+n.ID, got, written, rise)
		if i == 0 {
			first = got
		} else if !slices.Equal(got, first) {
			f.t.Errorf("the events of %s have other times than those of %s", n.ID, f.nodes[0].ID)
		}
	}
}

// history returns at least count events. It first waits until the node's own files begin with the first
// revision, because a node would otherwise serve the files of the others.
func (f *feed) history(n *launch.Node, direct *client.Client, count int) (events []counter.Event) {
	f.t.Helper()
	(&site{cluster: f.cluster}).awaitOldestFile(n)
	ctx, cancel := context.WithTimeout(f.t.Context(), callTimeout)
	defer cancel()
	for page, err := range direct.Changes(ctx, feedGroup, client.After(0)) {
		if err != nil {
			f.t.Fatalf("the history of %s after %d of %d events: %v", n.ID, len(events), count, err)
		}
		if events = appendEvents(events, page.Events); len(events) >= count {
			break
		}
	}
	return events
}

// wantEvents compares events with those of the writes. They must have the fields of level 10 from the
// revision rise on, and never if rise is 0.
func wantEvents(t *testing.T, whose string, got, written []counter.Event, rise uint64) {
	t.Helper()
	if len(got) != len(written) {
		t.Fatalf("%s has %d events, want %d", whose, len(got), len(written))
	}
	for i, want := range written {
		if rise == 0 || want.Revision < rise {
			want.HasPrevious, want.Previous, want.HasContribution, want.Contribution = false, 0, false, 0
		}
		want.TimeMs = got[i].TimeMs
		if got[i] != want {
			t.Fatalf("event %d of %s is %+v, want %+v", i, whose, got[i], want)
		}
	}
}
