package groups

import (
	"hash/maphash"
	"slices"

	"github.com/cespare/xxhash/v2"

	"tally/counter"
)

// PrefetchMax is how many groups are prefetched at once.
const PrefetchMax = 32

// lookup says where the search for a group begins.
type lookup struct {
	table *table
	tag   uint32
}

// Prefetch loads the groups of operations into the CPU's cache, and returns a useless sum of what it
// has read.
func (s *Store) Prefetch(operations []counter.Operation) (sum byte) {
	for part := range slices.Chunk(operations, PrefetchMax) {
		var lookups [PrefetchMax]lookup
		for i := range part {
			lookups[i] = lookup{&s.shards[NameOf(part[i].Group).shard()], tagOf(s.seed, part[i].Group)}
		}
		sum += prefetch(lookups[:len(part)])
	}
	return sum
}

// PrefetchIDs is like Prefetch for up to PrefetchMax IDs in commands that are not decoded yet.
func (s *Store) PrefetchIDs(ids [][]byte) (sum byte) {
	var lookups [PrefetchMax]lookup
	for i, id := range ids {
		lookups[i] = lookup{&s.shards[xxhash.Sum64(id)%shardCount], tagOfHash(maphash.Bytes(s.seed, id))}
	}
	return prefetch(lookups[:len(ids)])
}

// prefetch reads the slots, and then the records. A lookup waits for memory at each of these steps.
// In short loops, the waits of many lookups overlap.
func prefetch(lookups []lookup) (sum byte) {
	for _, l := range lookups {
		if l.table.count > 0 {
			sum += byte(l.table.slots[l.table.home(l.tag)].tag)
		}
	}
	var records [PrefetchMax]string
	for i, l := range lookups {
		records[i] = l.likelyRecord()
	}
	for _, record := range records[:len(lookups)] {
		if record != "" {
			sum += record[0] + record[len(record)-1]
		}
	}
	return sum
}

// likelyRecord returns the first record with the tag, or "". It does not read the record.
func (l lookup) likelyRecord() string {
	t := l.table
	if t.count == 0 {
		return ""
	}
	at := t.home(l.tag)
	for t.slots[at].tag != 0 && t.slots[at].tag != l.tag {
		at = t.next(at)
	}
	return t.slots[at].record(t.records.String())
}
