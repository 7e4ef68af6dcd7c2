package watch_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"pgregory.net/rapid"

	"tally/counter"
	"tally/internal/events/watch"
	"tally/internal/overload/admission"
	"tally/internal/testkit/metrictest"
)

// TestHubAgainstNaiveList applies a random log on two nodes with small rings, snapshots
// and restarts. Watchers with random groups and keys poll at random times and move
// between the nodes. Each group of a watcher must get exactly the events in the log, or
// a reset that equals the state at its revision, followed by exactly the later events.
// There must be a reset if and only if events would be missing, or if another group
// needs a reset and the batch would be too long. Watchers of a prefix must get all events, or
// counter.PositionTooOld if some would be missing.
func TestHubAgainstNaiveList(t *testing.T) {
	rapid.Check(t, againstNaiveList)
}

func againstNaiveList(t *rapid.T) {
	m := &model{}
	for i := range 2 {
		n := &modelNode{
			log:       &m.log,
			eventsMax: rapid.SampledFrom([]int{3, 10, 40, 1000}).Draw(t, fmt.Sprintf("events max of node %d", i)),
			bytesMax:  rapid.SampledFrom([]int{2_000, 8_000, 1 << 20}).Draw(t, fmt.Sprintf("bytes max of node %d", i)),
			batchMax:  rapid.SampledFrom([]int{1, 5, 1000}).Draw(t, fmt.Sprintf("batch max of node %d", i)),
		}
		n.open(t)
		defer func() { n.hub.Close() }()
		m.nodes = append(m.nodes, n)
	}
	t.Repeat(map[string]func(*rapid.T){
		"mutation": m.mutation,
		"other":    func(*rapid.T) { m.log.mutation() },
		"apply":    m.apply,
		"apply2":   m.apply, // more often than the others
		"publish":  m.publish,
		"snapshot": m.snapshot,
		"restart":  m.restart,
		"watch":    m.watch,
		"poll":     m.poll,
		"poll2":    m.poll,
		"move":     m.move,
		"leave":    m.leave,
	})
	for _, w := range slices.Clone(m.watchers) {
		m.close(w)
	}
	for i, n := range m.nodes {
		n.publishUpTo(t, n.applied)
		all := &modelWatcher{node: n, groups: []modelGroup{{group: "a"}}}
		if err := all.open(t, watch.Now); err != nil { // indexes everything
			t.Fatal(err)
		}
		all.watcher.Close()
		if watchers := int(metrictest.Value(t, n.registry, "tally_watch_watchers")); watchers != 0 {
			t.Fatalf("node %d has %d watchers after all have left", i, watchers)
		}
		if got, want := int(metrictest.Value(t, n.registry, "tally_watch_groups")), n.groupsInRing(); got != want {
			t.Fatalf("node %d keeps %d groups, its ring has events of %d", i, got, want)
		}
	}
}

var (
	modelGroups = []string{"a", "ab", "b", "c"}
	modelKeys   = []string{"x", "y", "z"}
)

type model struct {
	log      history
	nodes    []*modelNode
	watchers []*modelWatcher
}

// modelNode is a node with its hub. Its state is the log up to applied, and the hub has
// the events up to published.
type modelNode struct {
	log                           *history
	eventsMax, bytesMax, batchMax int

	hub      *watch.Hub
	registry *prometheus.Registry

	applied, published uint64
	ring               []entry
	evicted            uint64
	restored           uint64
	dropped            map[string]uint64 // the newest dropped revision of each group
}

func (n *modelNode) open(t *rapid.T) {
	n.registry = prometheus.NewRegistry()
	n.hub = watch.Open(watch.Config{
		EventsMax: n.eventsMax, BytesMax: n.bytesMax, BatchEventsMax: n.batchMax,
		State: func(group string, keys []string) counter.Reading {
			defer n.publishUpTo(t, n.applied) // a state must be published soon
			return n.log.reading(group, keys, n.applied)
		},
		Encode:     encode,
		Registerer: n.registry,
	})
	n.applied, n.published, n.evicted, n.restored = 0, 0, 0, 0
	n.ring, n.dropped = nil, map[string]uint64{}
}

// publishUpTo publishes everything up to revision. It drops as many revisions from the
// naive ring as the hub has dropped.
func (n *modelNode) publishUpTo(t *rapid.T, revision uint64) {
	for n.published < revision {
		e := (*n.log)[n.published]
		n.published++
		n.hub.Publish(e.revision, slices.Clone(e.events))
		if len(e.events) > 0 {
			n.ring = append(n.ring, e)
		}
		n.drop(t)
	}
}

func (n *modelNode) drop(t *rapid.T) {
	kept, bytes := int(metrictest.Value(t, n.registry, "tally_watch_ring_events")), int(metrictest.Value(t, n.registry, "tally_watch_ring_bytes"))
	if kept > n.eventsMax || bytes > n.bytesMax {
		t.Fatalf("the ring has %d events and %d bytes, limits %d and %d", kept, bytes, n.eventsMax, n.bytesMax)
	}
	for n.events() > kept {
		oldest := n.ring[0]
		if n.events() <= n.eventsMax && n.bytesMax == 1<<20 {
			t.Fatalf("the ring dropped revision %d although it had room", oldest.revision)
		}
		n.ring, n.evicted = n.ring[1:], oldest.revision
		for _, e := range oldest.events {
			n.dropped[e.Group] = oldest.revision
		}
	}
	if n.events() != kept {
		t.Fatalf("the ring has %d events, which is no number of whole revisions", kept)
	}
}

func (n *modelNode) events() (sum int) {
	for _, e := range n.ring {
		sum += len(e.events)
	}
	return sum
}

func (n *modelNode) groupsInRing() int {
	groups := map[string]bool{}
	for _, entry := range n.ring {
		for _, e := range entry.events {
			groups[e.Group] = true
		}
	}
	return len(groups)
}

// restore replaces the state by that at a revision.
func (n *modelNode) restore(revision uint64) {
	n.applied, n.published = revision, revision
	n.evicted, n.restored, n.ring = revision, revision, nil
	n.hub.Restored(revision)
}

func (m *model) node(t *rapid.T) *modelNode { return m.nodes[rapid.IntRange(0, 1).Draw(t, "node")] }

func (m *model) watcher(t *rapid.T) *modelWatcher {
	if len(m.watchers) == 0 {
		t.Skip("nobody watches")
	}
	return rapid.SampledFrom(m.watchers).Draw(t, "watcher")
}

func (m *model) mutation(t *rapid.T) {
	events := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) counter.Event {
		return counter.Event{
			Kind:  rapid.SampledFrom([]counter.Kind{counter.Set, counter.Increase, counter.Delete}).Draw(t, "kind"),
			Group: rapid.SampledFrom(modelGroups).Draw(t, "group"),
			Key:   rapid.SampledFrom(modelKeys).Draw(t, "key"),
			Value: rapid.Int64Range(-9, 9).Draw(t, "value"),
			User:  rapid.SampledFrom([]string{"", "ann", "bob"}).Draw(t, "user"),
		}
	}), 0, 5).Draw(t, "events")
	m.log.mutation(events...)
}

// apply applies some entries. They can be published later.
func (m *model) apply(t *rapid.T) {
	n := m.node(t)
	n.applied += rapid.Uint64Range(0, min(3, m.log.last()-n.applied)).Draw(t, "entries")
	if rapid.IntRange(0, 3).Draw(t, "lag") > 0 {
		n.publishUpTo(t, n.applied)
	}
}

func (m *model) publish(t *rapid.T) {
	n := m.node(t)
	n.publishUpTo(t, rapid.Uint64Range(n.published, n.applied).Draw(t, "up to"))
}

func (m *model) snapshot(t *rapid.T) {
	n := m.node(t)
	if n.applied == m.log.last() {
		t.Skip("the node is up to date")
	}
	n.restore(rapid.Uint64Range(n.applied+1, m.log.last()).Draw(t, "revision"))
}

// restart starts a node with a snapshot or an empty state. Its watchers are closed.
func (m *model) restart(t *rapid.T) {
	n := m.node(t)
	var homeless []*modelWatcher
	for _, w := range m.watchers {
		if w.node == n {
			homeless = append(homeless, w)
		}
	}
	n.hub.Close()
	for _, w := range homeless {
		if _, err := w.watcher.Poll(); err == nil {
			t.Fatal("a closed hub still answers")
		}
		w.watcher.Close()
	}
	snapshot := rapid.Uint64Range(0, n.applied).Draw(t, "snapshot")
	n.open(t)
	if snapshot > 0 {
		n.restore(snapshot)
	}
	for _, w := range homeless {
		m.resume(t, w, m.node(t))
	}
}

// modelWatcher is a watcher with the position up to which it has everything.
type modelWatcher struct {
	node     *modelNode
	watcher  *watch.Watcher
	groups   []modelGroup
	prefix   *string // instead of groups
	position uint64
	tooOld   bool // its position was already dropped when it came to this node
}

type modelGroup struct {
	group string
	keys  []string
	fresh bool // it has no state yet and has asked for a reset
}

func (m *model) watch(t *rapid.T) {
	w := &modelWatcher{}
	if rapid.IntRange(0, 3).Draw(t, "prefix") == 0 {
		w.prefix = new(rapid.SampledFrom([]string{"", "a", "ab", "none"}).Draw(t, "of all groups"))
		w.position = rapid.Uint64Range(0, m.log.last()).Draw(t, "after")
		m.resume(t, w, m.node(t))
		return
	}
	for _, name := range rapid.SliceOfNDistinct(rapid.SampledFrom(modelGroups), 1, 4, rapid.ID).Draw(t, "groups") {
		g := modelGroup{group: name, fresh: rapid.Bool().Draw(t, "fresh")}
		if rapid.Bool().Draw(t, "filter") {
			g.keys = rapid.SliceOfNDistinct(rapid.SampledFrom(modelKeys), 1, 2, rapid.ID).Draw(t, "keys")
		}
		w.groups = append(w.groups, g)
	}
	n := m.node(t)
	// A position cannot be beyond the committed log.
	w.position = rapid.Uint64Range(0, m.log.last()).Draw(t, "after")
	if rapid.IntRange(0, 2).Draw(t, "now") == 0 {
		w.position = n.published
	}
	m.resume(t, w, n)
}

// resume continues on node n after the last batch. It closes the watcher if some groups
// need a reset and n has not reached the position of the others.
func (m *model) resume(t *rapid.T, w *modelWatcher, n *modelNode) {
	w.node = n
	m.watchers = slices.DeleteFunc(m.watchers, func(other *modelWatcher) bool { return other == w })
	isFresh := func(g modelGroup) bool { return g.fresh }
	isKnown := func(g modelGroup) bool { return !g.fresh }
	if w.prefix == nil && !slices.ContainsFunc(w.groups, isKnown) {
		w.position = 0
	}
	w.tooOld = w.position < n.evicted
	err := w.open(t, w.position)
	if isBehind := slices.ContainsFunc(w.groups, isFresh) && w.position > n.published; isBehind != (err != nil) {
		t.Fatalf("watch after %d at %d: %v", w.position, n.published, err)
	}
	if err == nil {
		m.watchers = append(m.watchers, w)
	}
}

// open watches all groups from a position, without waiting.
func (w *modelWatcher) open(t *rapid.T, position uint64) (err error) {
	var selections []watch.Selection
	for _, g := range w.groups {
		selections = append(selections, watch.Selection{Group: g.group, Keys: g.keys, Reset: g.fresh})
	}
	if w.prefix != nil {
		selections = []watch.Selection{{Group: *w.prefix, Prefix: true}}
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	w.watcher, err = w.node.hub.Watch(ctx, admission.Services, position, selections...)
	return err
}

func (m *model) move(t *rapid.T) {
	w := m.watcher(t)
	w.watcher.Close()
	m.resume(t, w, m.node(t))
}

func (m *model) leave(t *rapid.T) { m.close(m.watcher(t)) }

func (m *model) close(w *modelWatcher) {
	w.watcher.Close()
	m.watchers = slices.DeleteFunc(m.watchers, func(other *modelWatcher) bool { return other == w })
}

func (m *model) poll(t *rapid.T) {
	w := m.watcher(t)
	batch, err := w.watcher.Poll()
	if tooOld := w.prefix != nil && w.position < w.node.evicted; tooOld != errors.Is(err, counter.PositionTooOld) {
		t.Fatalf("poll after %d, and revision %d was dropped: %v", w.position, w.node.evicted, err)
	} else if tooOld {
		m.close(w)
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	checkOrder(t, m.log, batch)
	w.checkLength(t, batch)
	if batch.Position < w.position {
		t.Fatalf("the watcher goes back from %d to %d", w.position, batch.Position)
	}
	if w.prefix != nil {
		w.checkPrefix(t, m.log, batch)
	}
	resets := w.resets(m.log)
	for i := range w.groups {
		w.checkGroup(t, m.log, &w.groups[i], batch, resets[w.groups[i].group])
	}
	w.position, w.tooOld = batch.Position, false
}

// resets returns the groups that must have a reset in the batch.
func (w *modelWatcher) resets(log history) map[string]bool {
	resets := map[string]bool{}
	for _, g := range w.groups {
		if g.fresh || w.tooOld || w.position < w.node.dropped[g.group] || w.position < w.node.restored {
			resets[g.group] = true
		}
	}
	if len(resets) == 0 {
		return nil
	}
	backlog, count, full := map[string]bool{}, 0, false
	for revision := w.position + 1; revision <= w.node.published; revision++ {
		wanted := 0
		for _, g := range w.groups {
			if !resets[g.group] && len(log.events(g.group, nil, revision-1, revision)) > 0 {
				backlog[g.group] = true
				full = full || count >= w.node.batchMax
				wanted += len(log.events(g.group, g.keys, revision-1, revision))
			}
		}
		count += wanted
	}
	if full {
		maps.Copy(resets, backlog)
	}
	return resets
}

// checkOrder checks that the changes are in log order and revisions are complete.
func checkOrder(t *rapid.T, log history, batch watch.Batch) {
	revision, index := uint64(0), -1
	for i := range batch.Changes {
		change := &batch.Changes[i]
		if change.Revision < revision {
			t.Fatalf("revision %d comes after %d", change.Revision, revision)
		}
		if change.Revision > revision {
			revision, index = change.Revision, -1
		}
		for _, e := range change.Events() {
			at := index + 1
			for at < len(log[revision-1].events) && log[revision-1].events[at] != e {
				at++
			}
			if at == len(log[revision-1].events) {
				t.Fatalf("event %+v is not in revision %d after index %d", e, revision, index)
			}
			index = at
		}
		if change.Reset == nil && string(change.Encoded()) != string(encode(change.Events())) {
			t.Fatalf("events %+v are encoded as %s", change.Events(), change.Encoded())
		}
	}
}

// checkLength checks that a batch ends early only if it is full, and then with the
// revision that filled it.
func (w *modelWatcher) checkLength(t *rapid.T, batch watch.Batch) {
	events, before, resets := 0, 0, 0
	last := uint64(0)
	for _, change := range batch.Changes {
		if change.Reset == nil && change.Revision > last {
			before, last = events, change.Revision
		}
		events += len(change.Events())
		if change.Reset != nil {
			resets++
		}
	}
	if batch.Position < w.node.published && !batch.More {
		t.Fatalf("the batch ends at %d, published is %d", batch.Position, w.node.published)
	}
	if batch.More && (events < w.node.batchMax || resets > 0) {
		t.Fatalf("the batch ends with %d events and %d resets although there are more", events, resets)
	}
	if before >= w.node.batchMax {
		t.Fatalf("the batch has %d events before its last revision, limit %d", before, w.node.batchMax)
	}
}

// checkGroup checks that a group got everything between the old and the new position.
func (w *modelWatcher) checkGroup(t *rapid.T, log history, g *modelGroup, batch watch.Batch, wantReset bool) {
	position, gotReset := w.position, false
	var got []counter.Event
	for _, change := range batch.Changes {
		switch {
		case change.Group != g.group:
		case change.Reset != nil:
			want := log.reading(g.group, g.keys, change.Revision)
			if gotReset || got != nil || fmt.Sprint(*change.Reset) != fmt.Sprint(want) {
				t.Fatalf("group %s: reset %+v after %d events, want %+v", g.group, *change.Reset, len(got), want)
			}
			position, gotReset = change.Revision, true
		default:
			got = append(got, change.Events()...)
		}
	}
	if gotReset != wantReset {
		t.Fatalf("group %s at %d: reset %v, want %v", g.group, w.position, gotReset, wantReset)
	}
	if want := log.events(g.group, g.keys, position, min(batch.Position, log.last())); !slices.Equal(got, want) {
		t.Fatalf("group %s from %d to %d:\ngot  %+v\nwant %+v", g.group, position, batch.Position, got, want)
	}
	g.fresh = false
}

// checkPrefix checks that a watcher of a prefix got everything between the old and the new position.
func (w *modelWatcher) checkPrefix(t *rapid.T, log history, batch watch.Batch) {
	var got, want []counter.Event
	for _, change := range batch.Changes {
		got = append(got, change.Events()...)
	}
	for _, entry := range log {
		for _, e := range entry.events {
			if entry.revision > w.position && entry.revision <= batch.Position && strings.HasPrefix(e.Group, *w.prefix) {
				want = append(want, e)
			}
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("prefix %q from %d to %d:\ngot  %+v\nwant %+v", *w.prefix, w.position, batch.Position, got, want)
	}
}
