package fsm

import (
	"github.com/hashicorp/raft"

	"tally/fsm/internal/groups"
	"tally/internal/wire"
)

// preparedMax is the most entries for one call of prepare.
const preparedMax = groups.PrefetchMax

// prefetchGroupsMin is about the number of groups that no longer fit into a CPU's cache.
const prefetchGroupsMin = 10_000

// prepare does work for the next entries that is cheaper at once than for each. It
// never affects their results. It needs no lock on the goroutine that applies entries.
func (s *state) prepare(entries []*raft.Log) {
	if len(entries) == 1 || s.groups.Count < prefetchGroupsMin {
		return
	}
	var ids [preparedMax][]byte
	for i, entry := range entries {
		ids[i] = firstGroup(entry.Data)
	}
	s.scratch.prefetched = s.groups.PrefetchIDs(ids[:len(entries)])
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
