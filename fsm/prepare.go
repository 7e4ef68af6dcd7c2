package fsm

import (
	"github.com/hashicorp/raft"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/internal/encoding/wire"
)

// preparedMax is the most entries for one call of prepare.
const preparedMax = groups.PrefetchMax

// prefetchGroupsMin is about the number of groups that no longer fit into a CPU's cache.
const prefetchGroupsMin = 10_000

// prepare does work for the next entries that is cheaper at once than for each. It
// never affects their results. It needs no lock on the goroutine that applies entries.
func (s *state) prepare(entries []*raft.Log) {
	s.scratch.results = newResults(len(entries))
	if len(entries) == 1 || s.groups.Count < prefetchGroupsMin {
		return
	}
	var ids [preparedMax][]byte
	for i, entry := range entries {
		ids[i] = firstGroup(entry.Data)
	}
	s.scratch.prefetched = s.groups.PrefetchIDs(ids[:len(entries)])
}

// results is memory for the results of the next entries. Most entries change one counter. The memory
// is never reused, because callers keep their results.
type results struct {
	answers  block[Applied]
	outcomes block[counter.Outcome]
	counters block[counter.Counter]
}

func newResults(entries int) results {
	return results{make([]Applied, entries), make([]counter.Outcome, entries), make([]counter.Counter, entries)}
}

// block has zero values that were allocated together.
type block[T any] []T

// take returns count zero values. It allocates them if the block has too few.
func (b *block[T]) take(count int) []T {
	if count == 0 || count > len(*b) {
		return make([]T, count)
	}
	taken := (*b)[:count:count]
	*b = (*b)[count:]
	return taken
}

// firstGroup returns the group of the first operation in an encoded mutation. It verifies nothing,
// so its result for other data has no meaning.
func firstGroup(data []byte) []byte {
	r := wire.Reader[[]byte]{Data: data}
	r.Take(bodyAt + 1) // with the flags
	r.Text()           // user
	r.Text()           // request ID
	r.Text()           // idempotency key
	r.Uvarint()        // number of operations
	r.Take(2)          // kind and flags
	return r.Text()
}
