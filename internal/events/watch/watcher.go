package watch

import (
	"context"
	"math"
	"slices"
	"time"

	"tally/counter"
	"tally/internal/overload/admission"
)

// Now is the position of a watch that starts with the next event published here.
const Now uint64 = math.MaxUint64

// Selection is one group to watch, or all groups whose IDs begin with a prefix.
type Selection struct {
	Group string
	// Prefix selects all groups whose IDs begin with Group. A prefix selection must be the
	// watcher's only selection, and cannot use Keys or Reset. It reads Config.History; if events
	// are missing there too, Poll fails.
	Prefix bool
	Keys   []string // which counters; nil for all of them
	// Reset requests the group's current state before any events. Set it if the client does not
	// know the group's state at the starting position.
	Reset bool
	// Confirms requests an event for each counter of a hold that is confirmed.
	Confirms bool
	// Once requests an event for each ID that the operation once records, whatever Keys says.
	Once bool
	// BatchEventsMax raises Config.BatchEventsMax for the watcher, if it is higher.
	BatchEventsMax int
}

// A Watcher follows the changes to a set of groups. Its position is a single revision, shared by
// all of the groups. It is not safe for concurrent use.
type Watcher struct {
	hub            *Hub
	class          admission.Class
	ready          chan struct{}
	position       uint64
	subscriptions  []subscription
	batchEventsMax int
	skipping       bool // see Skip
}

// subscription is a watcher's state for one Selection.
type subscription struct {
	filter
	chain  *chain
	prefix string // group ID prefix; used only if chain is Hub.all
	// needsReset is true if the next batch must have a reset for the group. Either events after the
	// position are missing, or the client asked for a reset.
	needsReset bool
	// reset is the group state to send. It is set only while Poll builds a batch.
	reset *counter.Reading
	// last is the newest run that was returned, if there is a backlog. The next batch
	// continues there and need not search the chain. It is nil without a backlog, because a
	// watcher that waits must not keep old runs in memory.
	last *run
}

// Watch returns a watcher for the given groups, each named once, that starts after
// position. The caller must close it. Watchers of a lower class cannot use up the reserve of a higher one.
//
// If events after the position have been dropped, the groups begin with a reset. If the hub has not
// reached the position yet, no events are delivered until it does. If any selection asks for
// a reset, Watch waits until the hub has reached the position or ctx ends. Otherwise the resets
// would be older than what the client already knows.
//
// Errors are counter.TooManyWatchers, counter.Overloaded, counter.ShuttingDown and counter.NoLeader.
func (h *Hub) Watch(ctx context.Context, class admission.Class, position uint64, selections ...Selection) (*Watcher, error) {
	resuming := 0
	for _, selection := range selections {
		if !selection.Reset {
			resuming++
		}
	}
	if resuming < len(selections) && position != Now {
		if err := h.WaitPublished(ctx, position); err != nil {
			return nil, err
		}
	}
	if resuming == 0 {
		position = 0
	}
	if err := h.admit(class, int64(len(selections))); err != nil {
		return nil, err
	}
	h.completeIndex() // the writer indexes new records from now on, but not the backlog
	w := &Watcher{hub: h, class: class, ready: make(chan struct{}, 1), position: position, subscriptions: make([]subscription, len(selections))}
	w.batchEventsMax = h.config.BatchEventsMax
	for i, selection := range selections {
		w.batchEventsMax = max(w.batchEventsMax, selection.BatchEventsMax)
		s := subscription{filter: filter{slices.Clone(selection.Keys), selection.Confirms, selection.Once}, needsReset: selection.Reset}
		slices.Sort(s.keys)
		if selection.Prefix {
			s.chain, s.prefix = h.all, selection.Group
			s.chain.use()
		} else {
			s.chain = h.acquire(selection.Group)
		}
		s.chain.join(w)
		w.subscriptions[i] = s
	}
	// From now on the chains remember the newest revision that they drop. Hub.dropped covers
	// what was dropped before, so it must be loaded after the chains were joined.
	if position == Now {
		w.position = h.published.Load()
	} else if position < h.dropped.Load() {
		for i := range w.subscriptions {
			w.subscriptions[i].needsReset = true
		}
	}
	w.signal()
	return w, nil
}

// Bounds of the polling interval in WaitPublished.
const (
	publishedIntervalMin = 50 * time.Microsecond
	publishedIntervalMax = 50 * time.Millisecond
)

// WaitPublished waits until everything up to revision has been published. It polls, so that the
// writer need not wake any goroutine.
func (h *Hub) WaitPublished(ctx context.Context, revision uint64) error {
	for interval := publishedIntervalMin; h.published.Load() < revision; interval = min(2*interval, publishedIntervalMax) {
		if err := h.refusal(); err != nil {
			return err
		}
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return h.behind(revision)
		}
	}
	return nil
}

// Close frees the resources of the watcher. It may be called twice.
func (w *Watcher) Close() {
	for i := range w.subscriptions {
		s := &w.subscriptions[i]
		s.chain.leave(w)
		w.hub.release(s.chain)
	}
	w.hub.dismiss(w.class, int64(len(w.subscriptions)))
	w.subscriptions = nil
}

// Ready returns a channel that receives a value when Poll may have something new, or when the hub
// has been closed or excluded.
func (w *Watcher) Ready() <-chan struct{} { return w.ready }

func (w *Watcher) signal() {
	select {
	case w.ready <- struct{}{}:
	default:
	}
}

// Behind reports whether the next Poll needs a reset, or must read more than a batch of events,
// including those of other keys. It reads no events itself, and is false for a prefix.
func (w *Watcher) Behind() bool {
	unread := 0
	for i := range w.subscriptions {
		s := &w.subscriptions[i]
		if s.chain == w.hub.all {
			return false
		}
		if s.needsReset {
			return true
		}
		for r := s.chain.newest.Load(); r != nil && r.revision > w.position; r = r.older.Load() {
			if unread += len(r.events); unread > w.batchEventsMax {
				return true
			}
		}
	}
	return false
}

// pollRoundsMax limits how often Poll restarts because events were dropped while it was reading
// them. Even one restart is rare if the ring holds more than a few milliseconds of events.
const pollRoundsMax = 100

// Poll returns the changes after the watcher's position, possibly none, and moves the
// position. It never waits for an event.
//
// After an error, the position is unchanged. The errors are:
//
//   - counter.ShuttingDown: the hub is closed.
//   - counter.NoLeader: the hub is excluded, or has no contact and no more events; see
//     [Hub.Exclude] and [Hub.SetContact].
//   - counter.Overloaded: events are dropped faster than Poll can read them, or the state is older
//     than the events in the ring, after an older snapshot, or another node may have the part of
//     the history that this one lacks.
//   - counter.PositionTooOld: the watcher watches a prefix and has missed events.
func (w *Watcher) Poll() (Batch, error) {
	select { // clear the signal first, so that any later signal is kept for the next Poll
	case <-w.ready:
	default:
	}
	for range pollRoundsMax {
		if err := w.hub.refusal(); err != nil {
			return Batch{}, err
		}
		w.findGaps()
		if w.needsHistory() {
			return w.pollHistory()
		}
		resets, err := w.readResets()
		if err != nil {
			return Batch{}, err
		}
		published := w.hub.published.Load()
		w.hub.completeIndex()
		changes, upTo, more := w.merge(published)
		switch {
		case w.findGaps():
		case more && resets:
			w.resetBacklog()
		case len(changes) == 0 && !more && w.hub.cutOff.Load():
			return Batch{}, lostContact()
		default:
			return w.advance(changes, upTo, more), nil
		}
		w.forgetLast()
	}
	return Batch{}, counter.Errorf(counter.Overloaded, "events are dropped faster than this watcher can read them; raise --watch-events-max and --watch-bytes-max")
}

// findGaps marks for a reset each group whose unread events have been dropped, and reports whether
// it found any.
func (w *Watcher) findGaps() (found bool) {
	for i := range w.subscriptions {
		s := &w.subscriptions[i]
		if start := w.start(s); start < s.chain.dropped.Load() || start < w.hub.missing.Load() {
			s.needsReset, found = true, true
		}
	}
	return found
}

// start returns the revision after which the events of a group are needed.
func (w *Watcher) start(s *subscription) uint64 {
	if s.reset != nil {
		return s.reset.Revision
	}
	return w.position
}

// readResets reads the state of the groups that need a reset, and reports whether there are
// any. A state can include a change that is applied but not published yet. Other groups would
// get their part of that change later, so readResets waits until it is published.
func (w *Watcher) readResets() (found bool, err error) {
	newest := uint64(0)
	published := w.hub.published.Load()
	for i := range w.subscriptions {
		if s := &w.subscriptions[i]; s.needsReset {
			if s.chain == w.hub.all {
				return false, w.hub.tooOld(w.position)
			}
			reading := w.hub.config.State(s.chain.group, s.keys)
			if reading.Revision < published {
				return false, outdated()
			}
			s.reset, s.last = &reading, nil
			newest, found = max(newest, reading.Revision), true
		}
	}
	return found, w.hub.WaitPublished(context.Background(), newest)
}

// resetBacklog marks for a reset every group with unread events. A batch that contains resets must
// not be cut short. All groups share one position, which cannot express that some were reset while
// others still have a backlog.
func (w *Watcher) resetBacklog() {
	for i := range w.subscriptions {
		s := &w.subscriptions[i]
		if newest := s.chain.newest.Load(); newest != nil && newest.revision > w.position {
			s.needsReset = true
		}
	}
}

func (w *Watcher) forgetLast() {
	for i := range w.subscriptions {
		w.subscriptions[i].last = nil
	}
}

// first returns the first run of a group that was not returned yet, nil if there is none.
func (w *Watcher) first(s *subscription) *run {
	if s.last != nil {
		if next := s.last.newer.Load(); next != nil {
			return next
		}
	}
	return s.chain.firstAfter(w.start(s))
}

// advance moves the position past the changes and returns them as a batch.
func (w *Watcher) advance(changes []Change, upTo uint64, more bool) Batch {
	w.position = max(w.position, upTo)
	for i := range w.subscriptions {
		if s := &w.subscriptions[i]; s.needsReset {
			s.needsReset, s.reset = false, nil
			w.hub.metrics.resets.Inc()
		}
	}
	if more {
		w.signal()
	} else {
		w.forgetLast()
	}
	w.skipping = false
	if w.hub.cutOff.Load() { // the next Poll reports it
		w.signal()
	}
	return Batch{Position: w.position, Changes: changes, More: more}
}
