package watch

import (
	"strings"
	"sync"
	"sync/atomic"
)

// A chain is the linked list of one group's runs, together with the group's watchers. It exists as
// long as it has runs or watchers. The special chain Hub.all covers all groups.
//
// "The indexer" below is the goroutine that holds index.mu.
type chain struct {
	group string
	// uses is a reference count: one per watcher, plus one if the chain has runs. When it reaches
	// zero, it is set to deadChain. The chain is then removed from Hub.chains and never reused.
	uses atomic.Int64
	runs int // number of runs; guarded by index.mu

	// newest is the newest run, nil if there is none. The indexer sets it.
	newest atomic.Pointer[run]
	// dropped is the revision of the newest run that was removed. It is stored before the
	// run is unlinked. So a watcher that loads it after reading runs knows whether it missed
	// any.
	dropped atomic.Uint64

	// queued is true while the chain is on the waker's stack. below is the next chain on the stack.
	queued atomic.Bool
	below  *chain

	// watched reports whether there are watchers. It is written under mu. The indexer reads it
	// without mu, because the indexer may be the goroutine that applies the log, which must not
	// block.
	watched atomic.Bool

	mu       sync.Mutex
	watchers map[*Watcher]struct{}
}

// acquire returns a group's chain, creating it if needed, and increments its reference count. It
// takes no lock, because Publish must not block.
func (h *Hub) acquire(group string) *chain {
	for {
		if found, ok := h.chains.Load(group); ok {
			c := found.(*chain)
			if c.use() {
				return c
			}
			h.chains.CompareAndDelete(group, c) // dead, but not yet removed by release
		}
		c := &chain{group: strings.Clone(group)}
		c.uses.Store(1)
		if _, loaded := h.chains.LoadOrStore(c.group, c); !loaded {
			h.groups.Add(1)
			return c
		}
	}
}

// release drops a reference to c, and removes c from the hub if that was the last.
func (h *Hub) release(c *chain) {
	if c.unuse() {
		h.chains.CompareAndDelete(c.group, c)
		h.groups.Add(-1)
	}
}

// newChainOfAll returns the chain of Hub.all, which lives as long as the hub.
func newChainOfAll() *chain {
	c := &chain{runs: 1}
	c.uses.Store(1)
	return c
}

const deadChain = -1

// use increments the reference count. It reports false if the chain is dead.
func (c *chain) use() bool {
	for {
		n := c.uses.Load()
		if n == deadChain {
			return false
		}
		if c.uses.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// unuse decrements the reference count and reports whether the chain is now dead.
func (c *chain) unuse() (dead bool) {
	return c.uses.Add(-1) == 0 && c.uses.CompareAndSwap(0, deadChain)
}

// append makes r the newest run. Only the indexer calls it.
func (c *chain) append(r *run) {
	if last := c.newest.Load(); last != nil {
		r.older.Store(last)
		last.newer.Store(r)
	}
	c.newest.Store(r)
}

// remove removes r, which must be the oldest run. Only the indexer calls it.
func (c *chain) remove(r *run) {
	c.dropped.Store(r.revision)
	if next := r.newer.Load(); next != nil {
		next.older.Store(nil)
		r.newer.Store(nil)
	} else {
		c.newest.Store(nil)
	}
}

// firstAfter returns the oldest run after position, nil if there is none. It visits every
// run after position. Runs may be dropped meanwhile, so the caller must compare dropped with
// position after it has read them.
func (c *chain) firstAfter(position uint64) (first *run) {
	for r := c.newest.Load(); r != nil && r.revision > position; r = r.older.Load() {
		first = r
	}
	return first
}

func (c *chain) join(w *Watcher) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.watchers == nil {
		c.watchers = make(map[*Watcher]struct{}, 1)
	}
	c.watchers[w] = struct{}{}
	c.watched.Store(true)
}

func (c *chain) leave(w *Watcher) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.watchers, w)
	if len(c.watchers) == 0 {
		c.watchers = nil // an emptied map would keep its memory
		c.watched.Store(false)
	}
}

// wake signals the watchers of the chain.
func (c *chain) wake() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for w := range c.watchers {
		w.signal()
	}
}
