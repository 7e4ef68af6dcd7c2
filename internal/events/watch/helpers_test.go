package watch_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"tally/counter"
	"tally/internal/events/watch"
	"tally/internal/overload/admission"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// entry is one log entry with its events. Some entries have none, such as refused
// mutations.
type entry struct {
	revision uint64
	events   []counter.Event
}

// history is the committed log. Its methods find everything by reading the whole log,
// so that they are simple enough to compare the hub with.
type history []entry

func (h history) last() uint64 { return uint64(len(h)) }

// mutation appends an entry. The events are given without their revision.
func (h *history) mutation(events ...counter.Event) entry {
	e := entry{revision: h.last() + 1, events: slices.Clone(events)}
	for i := range e.events {
		e.events[i].Revision = e.revision
	}
	*h = append(*h, e)
	return e
}

// reading returns the state of a group at a revision.
func (h history) reading(group string, keys []string, revision uint64) counter.Reading {
	reading := counter.Reading{Group: group, Revision: revision}
	values := map[string]int64{}
	for _, e := range h.events(group, nil, 0, revision) {
		if e.Kind == counter.Delete {
			delete(values, e.Key)
		} else {
			values[e.Key] = e.Value
		}
		reading.ModRevision = e.Revision
	}
	if len(values) == 0 {
		reading.ModRevision = 0
	}
	for key, value := range values {
		if keys == nil || slices.Contains(keys, key) {
			reading.Counters = append(reading.Counters, counter.Counter{Key: key, Value: value})
		}
	}
	slices.SortFunc(reading.Counters, func(a, b counter.Counter) int { return strings.Compare(a.Key, b.Key) })
	return reading
}

// events returns the events of a group with revisions in (after, upTo]. nil means all
// keys.
func (h history) events(group string, keys []string, after, upTo uint64) (found []counter.Event) {
	for _, entry := range h {
		if entry.revision <= after || entry.revision > upTo {
			continue
		}
		for _, e := range entry.events {
			if e.Group == group && (keys == nil || slices.Contains(keys, e.Key)) {
				found = append(found, e)
			}
		}
	}
	return found
}

func set(group, key string, value int64) counter.Event {
	return counter.Event{Kind: counter.Set, Group: group, Key: key, Value: value, User: "ann", TimeMs: 1700000000000}
}

// encode is a Config.Encode with results of about the length of the JSON in the HTTP
// API.
func encode(events []counter.Event) []byte {
	var b []byte
	for i, e := range events {
		if i > 0 {
			b = append(b, ',')
		}
		b = fmt.Appendf(b, `{"revision":%d,"type":%q,"group":%q,"key":%q,"value":%d,"user":%q,"timeMs":%d}`,
			e.Revision, e.Kind, e.Group, e.Key, e.Value, e.User, e.TimeMs)
	}
	return b
}

func noState(group string, _ []string) counter.Reading { return counter.Reading{Group: group} }

// mustOpen opens a hub that is closed when the test ends.
func mustOpen(t testing.TB, config watch.Config) *watch.Hub {
	t.Helper()
	if config.State == nil {
		config.State = noState
	}
	if config.Encode == nil {
		config.Encode = encode
	}
	hub := watch.Open(config)
	t.Cleanup(hub.Close)
	return hub
}

// selection is a group with the position from which it is watched. All groups of a
// watcher that do not begin with a reset have the same position.
type selection struct {
	watch.Selection
	after uint64
}

func state(group string) selection {
	return selection{Group: group, Reset: true}
}

func after(group string, revision uint64, keys ...string) selection {
	return selection{watch.Selection{Group: group, Keys: keys}, revision}
}

func now(group string) selection { return after(group, watch.Now) }

// openWatcher watches the selections from their common position.
func openWatcher(hub *watch.Hub, selections ...selection) (*watch.Watcher, error) {
	position := uint64(0)
	list := make([]watch.Selection, len(selections))
	for i, s := range selections {
		list[i] = s.Selection
		position = max(position, s.after)
	}
	return hub.Watch(context.Background(), admission.Services, position, list...)
}

func mustWatch(t testing.TB, hub *watch.Hub, selections ...selection) *watch.Watcher {
	t.Helper()
	watcher, err := openWatcher(hub, selections...)
	if err != nil {
		t.Fatal(err)
	}
	return watcher
}

func mustPoll(t testing.TB, watcher *watch.Watcher) watch.Batch {
	t.Helper()
	batch, err := watcher.Poll()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

// text returns a batch as one line: "position: revision group key=value ...".
func text(batch watch.Batch) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d:", batch.Position)
	for _, change := range batch.Changes {
		if change.Reset != nil {
			fmt.Fprintf(&b, " reset@%d %s%v", change.Revision, change.Group, change.Reset.Counters)
		}
		for _, e := range change.Events() {
			fmt.Fprintf(&b, " %d %s %s=%d", e.Revision, e.Group, e.Key, e.Value)
		}
	}
	return b.String()
}

func wantBatch(t testing.TB, got watch.Batch, want string) {
	t.Helper()
	if got := text(got); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// waitForBatch waits until there is a change or ctx ends, and returns the batch of that
// moment.
func waitForBatch(ctx context.Context, watcher *watch.Watcher) (watch.Batch, error) {
	for {
		batch, err := watcher.Poll()
		if err != nil || len(batch.Changes) > 0 || ctx.Err() != nil {
			return batch, err
		}
		select {
		case <-watcher.Ready():
		case <-ctx.Done():
		}
	}
}
