package watch

import (
	"math"
	"sync"
	"sync/atomic"
)

// index organizes the ring's records into per-group chains of runs. While there are no watchers, no
// records are added, but records dropped from the ring are still removed.
//
// The methods in this file require mu to be held, unless they lock it themselves. Publish never
// waits for mu: if another goroutine holds it, the work is deferred to the waker.
type index struct {
	// complete is the revision up to which every record has been indexed or dropped.
	complete atomic.Uint64
	// pending is true if updateIndex has deferred work to the waker.
	pending atomic.Bool

	mu             sync.Mutex
	last           *record           // the newest indexed record, nil if there is none
	seen           uint64            // revision of the newest record that was indexed or missed
	oldest, newest *run              // ends of the list of all runs, in log order
	chains         map[string]*chain // chains that have runs, by group
}

// recordsAtOnce is the maximum number of records that one call to updateIndex indexes. A larger
// backlog builds up only while there are no watchers, and the next Watch indexes it.
const recordsAtOnce = 16

// completeIndex makes sure that everything published has been indexed or dropped.
func (h *Hub) completeIndex() {
	if h.index.complete.Load() >= h.published.Load() {
		return
	}
	h.index.mu.Lock()
	defer h.index.mu.Unlock()
	h.extendIndex(math.MaxInt)
}

// updateIndex updates the index after a change to the ring. It never blocks, and defers to the
// waker any work that it cannot finish.
func (h *Hub) updateIndex() {
	done := false
	if h.index.mu.TryLock() {
		done = h.watchers.Load() == 0 || h.extendIndex(recordsAtOnce)
		h.trimIndex()
		h.index.mu.Unlock()
	}
	if !done {
		h.index.pending.Store(true)
		h.waker.start()
	}
}

// finishIndex is called by the waker and does what updateIndex left undone.
func (h *Hub) finishIndex() {
	if !h.index.pending.Swap(false) {
		return
	}
	h.index.mu.Lock()
	defer h.index.mu.Unlock()
	if h.watchers.Load() > 0 {
		h.extendIndex(math.MaxInt)
	}
	h.trimIndex()
}

// extendIndex indexes up to recordsMax further records. The waker then signals their
// watchers. It reports whether the index is complete. Records that are not published are
// left out, because a watcher that is woken for them would find nothing.
func (h *Hub) extendIndex(recordsMax int) (complete bool) {
	published := h.published.Load()
	queued := false
	for range recordsMax {
		r := h.nextRecord()
		if r == nil || r.revision > published {
			complete = true
			h.index.complete.Store(published)
			break
		}
		queued = h.indexRecord(r) || queued
	}
	if queued {
		h.waker.start()
	}
	return complete
}

// nextRecord returns the first record that is not indexed, nil if there is none.
func (h *Hub) nextRecord() *record {
	x := &h.index
	if x.last != nil {
		if next := x.last.next.Load(); next != nil {
			return next
		}
		if x.last.revision > h.dropped.Load() {
			return nil // last is the newest record
		}
	}
	// last has been dropped and unlinked, so continue with the oldest record that is left.
	missed := h.ring.appended.Load() // used if the ring is empty
	next := h.ring.oldest.Load()
	if next != nil {
		if next.revision <= x.seen {
			return nil // already indexed, and about to be dropped
		}
		missed = next.before
	}
	if missed > x.seen {
		x.seen = missed
		h.setMissing(missed)
		h.waker.wakeAll()
	}
	return next
}

// indexRecord appends the events of a record to the chains of their groups. It reports
// whether one of these has watchers, which the waker must then signal.
func (h *Hub) indexRecord(r *record) (watched bool) {
	x := &h.index
	events := r.unpack()
	// One allocation for all runs is enough, because they leave the index together.
	runs := make([]run, r.runs+1)
	all, parts := &runs[0], runs[1:]
	start := 0
	for i := range parts {
		end := endOfRun(events, start)
		one := &parts[i]
		one.revision, one.start, one.events = r.revision, start, events[start:end:end]
		one.chain = h.chainForRun(events[start].Group)
		watched = h.indexRun(one) || watched
		start = end
	}
	all.revision, all.parts, all.chain = r.revision, parts, h.all
	all.chain.runs++
	watched = h.indexRun(all) || watched
	x.last, x.seen = r, r.revision
	return watched
}

// indexRun appends a run to its chain, and reports whether the chain has watchers.
func (h *Hub) indexRun(r *run) (watched bool) {
	r.chain.append(r)
	h.index.append(r)
	// A watcher that joins the chain after this check finds the event itself, because it polls
	// after joining.
	if watched = r.chain.watched.Load(); watched {
		h.waker.enqueue(r.chain)
	}
	return watched
}

func (x *index) append(r *run) {
	if x.newest == nil {
		x.oldest = r
	} else {
		x.newest.following = r
	}
	x.newest = r
}

// trimIndex removes the runs of records that the ring has dropped.
func (h *Hub) trimIndex() {
	x := &h.index
	for dropped := h.dropped.Load(); x.oldest != nil && x.oldest.revision <= dropped; {
		r := x.oldest
		x.oldest, r.following = r.following, nil
		if x.oldest == nil {
			x.newest = nil
		}
		r.chain.remove(r)
		if r.chain.runs--; r.chain.runs == 0 {
			delete(x.chains, r.chain.group)
			h.release(r.chain)
		}
	}
	if x.last != nil && x.last.revision <= h.dropped.Load() && x.last.next.Load() == nil {
		x.last = nil // it would keep its events in memory until the next write
	}
}

// chainForRun returns a group's chain and increments its run count. It tries index.chains first,
// which usually avoids a lookup in the concurrent map Hub.chains.
func (h *Hub) chainForRun(group string) *chain {
	c := h.index.chains[group]
	if c == nil {
		c = h.acquire(group)
		h.index.chains[c.group] = c
	}
	c.runs++
	return c
}
