package writes

import (
	"slices"
	"sync"
	"sync/atomic"

	"tally/counter"
)

// fence holds back the mutations of some groups while transactions decide about them. Otherwise a
// stream of plain changes would refute every decision before it reaches the log.
type fence struct {
	raised atomic.Bool // spares other mutations the lock

	mu           sync.Mutex
	groups, kept map[string]bool
	held         []*proposal
}

func (p *proposal) changes(groups map[string]bool) bool {
	return slices.ContainsFunc(p.mutation.Operations, func(o counter.Operation) bool { return groups[o.Group] })
}

// holds keeps p, and reports true, if it is a plain change of a fenced group.
func (f *fence) holds(p *proposal) bool {
	if !f.raised.Load() || p.mutation == nil || p.mutation.Decision != nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !p.changes(f.groups) && !p.changes(f.kept) {
		return false
	}
	f.held = append(f.held, p)
	return true
}

// Fence queues the mutations that were held back, and from now on holds back those that change one
// of the groups. Those that change a kept group are held back without interruption. Decisions always
// pass. The caller must not change the maps afterwards.
func (q *Proposer) Fence(groups, kept map[string]bool) {
	f := &q.fence
	f.mu.Lock()
	defer f.mu.Unlock()
	var held []*proposal
	for _, p := range f.held {
		if p.changes(kept) {
			held = append(held, p)
		} else {
			q.queue <- []*proposal{p} // submit has counted it, so there is room
		}
	}
	f.groups, f.kept, f.held = groups, kept, held
	f.raised.Store(len(groups)+len(kept) > 0)
}

// HoldsBack reports whether a mutation waits at the fence.
func (q *Proposer) HoldsBack() bool {
	q.fence.mu.Lock()
	defer q.fence.mu.Unlock()
	return len(q.fence.held) > 0
}
