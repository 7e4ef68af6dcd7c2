package watch

import (
	"sync"
	"sync/atomic"

	"tally/counter"
)

// A run holds consecutive events with the same group and revision. A run in Hub.all instead holds
// the revision's per-group runs, in parts. Once visible to watchers, a run is immutable except for
// its links and cached encoding.
type run struct {
	revision uint64
	start    int // index of the first event within its revision
	events   []counter.Event
	parts    []run
	chain    *chain

	// older and newer are the neighbours in the chain. Both are nil in a dropped run. The
	// goroutine that indexes sets them, and watchers read them.
	older, newer atomic.Pointer[run]
	// following is the next run in the index. It is guarded by index.mu.
	following *run

	encodeOnce sync.Once
	encoded    []byte
	anonymous  atomic.Pointer[[]byte] // encoded without users; see Change.HideUsers
}

// encode returns the run's events in encoded form. The result is computed once and cached.
func (r *run) encode(encode func([]counter.Event) []byte) []byte {
	r.encodeOnce.Do(func() { r.encoded = encode(r.events) })
	return r.encoded
}

// shareRun reports whether two consecutive events of a revision belong to one run. Few watchers ask
// for the events of once. In a run of their own, they do not keep the others from sharing an encoding.
func shareRun(a, b *counter.Event) bool {
	return a.Group == b.Group && (a.Kind == counter.Once) == (b.Kind == counter.Once)
}

// endOfRun returns the end of the run of one group and revision that begins at start.
func endOfRun(events []counter.Event, start int) int {
	end := start + 1
	for end < len(events) && shareRun(&events[start], &events[end]) && events[end].Revision == events[start].Revision {
		end++
	}
	return end
}
