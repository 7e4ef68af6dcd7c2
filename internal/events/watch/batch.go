package watch

import (
	"container/heap"
	"slices"
	"strings"

	"tally/counter"
)

// Batch is the result of one Poll.
type Batch struct {
	// Position is the revision up to which the watcher has seen everything. A new watch can resume
	// from it on any node. Position advances even if no watched group has changed. If the hub is
	// still behind the watch's starting position, Position is the starting position.
	Position uint64
	// Changes are in log order and never contain only part of a revision. A reset is sorted by
	// its revision, so it comes before all later events of its group.
	Changes []Change
	// More is true if the batch was full. Poll can then return the next one at once.
	More bool
}

// Change is either a reset or a sequence of consecutive events with the same group and revision. A
// revision that changes group a, then b, then a again produces two Changes for a. Events of once
// are never in the same Change as others.
type Change struct {
	Group    string
	Revision uint64
	// Reset is the state of the group at Revision, and replaces everything that the client
	// knows of the group. Nil for events.
	Reset *counter.Reading

	filter
	run   *run
	count int // how many events of run pass the filter
	hub   *Hub

	hidden  bool     // HideUsers was called
	withIDs bool     // it also hides hold and ID
	named   []string // the keys that it excepts
}

// filter says which events of a group are watched.
type filter struct {
	keys     []string // sorted; nil for all
	confirms bool
	once     bool
}

func (f filter) passes(e *counter.Event) bool {
	if e.Kind == counter.Once {
		return f.once
	}
	_, found := slices.BinarySearch(f.keys, e.Key)
	return (found || f.keys == nil) && (f.confirms || e.Kind != counter.Confirm)
}

// HideUsers removes user and contributor from the events, except from those of some keys. With withIDs,
// it also removes hold and ID.
func (c *Change) HideUsers(except []string, withIDs bool) {
	c.hidden, c.named, c.withIDs = true, except, withIDs
}

// hides returns how many events of the run lose their user.
func (c *Change) hides() (count int) {
	for i := 0; c.hidden && i < len(c.run.events); i++ {
		if !slices.Contains(c.named, c.run.events[i].Key) {
			count++
		}
	}
	return count
}

// Events returns the events with the watched keys, nil for a reset. They may be shared and must not
// be changed. If the keys exclude some events, each call allocates a filtered copy. The Change does
// not keep it, because thousands of watchers can hold a batch while their clients do not read.
func (c *Change) Events() []counter.Event {
	switch {
	case c.Reset != nil:
		return nil
	case c.count == len(c.run.events) && c.hides() == 0:
		return c.run.events
	}
	kept := make([]counter.Event, 0, c.count)
	for _, e := range c.run.events {
		if c.hidden && !slices.Contains(c.named, e.Key) {
			e.Anonymize()
			if c.withIDs {
				e.Hold, e.ID = "", ""
			}
		}
		if c.passes(&e) {
			kept = append(kept, e)
		}
	}
	return kept
}

// Encoded returns the events as encoded by Config.Encode, nil for a reset. The bytes are
// shared and must not be changed.
func (c *Change) Encoded() []byte {
	switch {
	case c.Reset != nil:
		return nil
	case c.count < len(c.run.events):
	case c.hides() == 0:
		return c.run.encode(c.hub.config.Encode)
	case c.hides() == c.count && c.withIDs:
		// The viewers of a page share these bytes, too. Those that race compute the same.
		if c.run.anonymous.Load() == nil {
			c.run.anonymous.Store(new(c.hub.config.Encode(c.Events())))
		}
		return *c.run.anonymous.Load()
	}
	return c.hub.config.Encode(c.Events())
}

// head is the next change of one subscription: its reset or a run.
type head struct {
	*subscription
	run *run // nil for the reset
}

func (h head) revision() uint64 {
	if h.run == nil {
		return h.reset.Revision
	}
	return h.run.revision
}

// before reports whether h comes before other in the log.
func (h head) before(other head) bool {
	if h.revision() != other.revision() {
		return h.revision() < other.revision()
	}
	if h.run == nil || other.run == nil {
		return h.run == nil && other.run != nil
	}
	return h.run.start < other.run.start
}

// appendChanges appends the Changes for h, omitting keys and groups that are not watched.
func (h head) appendChanges(changes []Change, hub *Hub) []Change {
	if h.run == nil {
		return append(changes, Change{Group: h.chain.group, Revision: h.reset.Revision, Reset: h.reset})
	}
	for i := range h.run.parts {
		if part := &h.run.parts[i]; strings.HasPrefix(part.chain.group, h.prefix) {
			changes = h.appendRun(changes, part, hub)
		}
	}
	return h.appendRun(changes, h.run, hub)
}

// countIn returns how many events of r are watched.
func (f filter) countIn(r *run) (count int) {
	for i := range r.events {
		if f.passes(&r.events[i]) {
			count++
		}
	}
	return count
}

// appendRun appends the Change for r, if any of its events is watched.
func (f filter) appendRun(changes []Change, r *run, hub *Hub) []Change {
	count := f.countIn(r)
	if count == 0 {
		return changes
	}
	return append(changes, Change{Group: r.events[0].Group, Revision: r.revision, filter: f, run: r, count: count, hub: hub})
}

// merge returns the changes of all subscriptions up to the published revision, in log order.
// If a batch cannot hold them all, more is true, and upTo is the last revision returned.
func (w *Watcher) merge(published uint64) (changes []Change, upTo uint64, more bool) {
	heads := w.heads(published)
	count := 0
	for len(heads) > 0 {
		h := heads[0]
		if h.run != nil {
			if count >= w.batchEventsMax && h.run.revision > upTo && !w.skipping {
				return changes, upTo, true
			}
			upTo = h.run.revision
		}
		before := len(changes)
		changes = h.appendChanges(changes, w.hub)
		for _, change := range changes[before:] {
			count += change.count
		}
		if next := w.after(h); next != nil && next.revision <= published {
			changes = makeRoom(changes, next, published)
			heads[0].run = next
			heap.Fix(&heads, 0)
		} else {
			heap.Pop(&heads)
		}
	}
	return changes, published, false
}

// runsAheadMax limits the room that makeRoom adds, because a filter may pass none of those runs.
const runsAheadMax = 32

// makeRoom grows a full list for the runs from next on. In a crowd each watcher has missed several, and
// doubling the list would allocate three times as much.
func makeRoom(changes []Change, next *run, published uint64) []Change {
	if len(changes) == 0 || len(changes) < cap(changes) {
		return changes
	}
	ahead := 0
	for r := next; r != nil && r.revision <= published && ahead < runsAheadMax; r = r.newer.Load() {
		ahead++
	}
	return slices.Grow(changes, ahead)
}

// after returns the run after h in the same subscription, nil if there is none. It also
// stores h as the subscription's last run.
func (w *Watcher) after(h head) *run {
	if h.run == nil {
		return w.first(h.subscription)
	}
	h.last = h.run
	return h.run.newer.Load()
}

// heads returns the first change of each subscription that has any.
func (w *Watcher) heads(published uint64) (found heads) {
	for i := range w.subscriptions {
		s := &w.subscriptions[i]
		if s.reset != nil {
			found = append(found, head{subscription: s})
		} else if r := w.first(s); r != nil && r.revision <= published {
			found = append(found, head{s, r})
		}
	}
	heap.Init(&found)
	return found
}

// heads is a heap in log order.
type heads []head

func (h heads) Len() int           { return len(h) }
func (h heads) Less(i, j int) bool { return h[i].before(h[j]) }
func (h heads) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *heads) Push(x any)        { *h = append(*h, x.(head)) }
func (h *heads) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
