package groups

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"tally/counter"
	"tally/internal/encoding/wire"
)

// Group holds the counters of one group. It is immutable: a change creates a new one. So it can
// be read without a lock, and undoing a change means storing the old group again.
// The zero group has no counters and is never stored. A group from the store, and its ID, keep the
// records of a whole shard in memory, so use them only briefly.
//
//	record: the ID as text, followed by the packed counters:
//	+---------------------+-----------+---------+-----------+---------+- - -
//	| modRevision uvarint | v0 varint | uvarint | v1 varint | uvarint |
//	+---------------------+-----------+---------+-----------+---------+- - -
//	                        value       modRevision of the group
//	                                    minus that of the counter
//
// There is one (value, revision) pair for each key in the shape, in key order. If a counter has an
// expiry, its pair is followed by the expiry time in Unix milliseconds, as a uvarint.
type Group struct {
	shape  *shape
	record string
}

// ID returns the ID of a group that is stored.
func (g Group) ID() string { return idOf(g.record) }

func idOf(record string) string {
	length, at := wire.UvarintAt(record, 0)
	return record[at : at+int(length)]
}

// countersAt returns where in g.record the packed counters begin.
func (g Group) countersAt() int {
	length, at := wire.UvarintAt(g.record, 0)
	return at + int(length)
}

func (g Group) packed() string { return g.record[g.countersAt():] }

// Exists reports whether g has counters.
func (g Group) Exists() bool { return g.shape != nil }

// groupOverheadBytes is the approximate memory that a group uses in its shard and among the sorted
// IDs, in addition to its record.
const groupOverheadBytes = 56

// deadlineOverheadBytes is the approximate memory that a group with an expiry uses in the indexes,
// in addition to its ID.
const deadlineOverheadBytes = 16

// groupBytes estimates how much memory a group takes, without its shape. The result is at least
// half the size of the keys, because a delete or an expiry can give the group its own copy of them.
// That happens even if the state is full.
func groupBytes(g Group) int64 {
	if !g.Exists() {
		return 0
	}
	bytes := int64(len(g.record)) + groupOverheadBytes
	if g.shape.expiring != 0 {
		bytes += int64(len(g.ID())) + deadlineOverheadBytes
	}
	return max(bytes, int64(len(g.shape.keys)/2))
}

// Size returns the number of counters.
func (g Group) Size() int {
	if !g.Exists() {
		return 0
	}
	return g.shape.count
}

// ModRevision returns the revision of the last change, or 0 if g does not exist.
func (g Group) ModRevision() uint64 {
	if !g.Exists() {
		return 0
	}
	revision, _ := wire.UvarintAt(g.record, g.countersAt())
	return revision
}

// Cell returns one counter.
func (g Group) Cell(key string) (c Cell, found bool) {
	if !g.Exists() {
		return Cell{}, false
	}
	position := g.shape.find(key)
	if position < 0 {
		return Cell{}, false
	}
	modRevision, at := wire.UvarintAt(g.record, g.countersAt())
	for i := range position {
		at = skipUvarint(g.record, skipUvarint(g.record, at))
		if g.shape.expires(i) {
			at = skipUvarint(g.record, at)
		}
	}
	zigzag, at := wire.UvarintAt(g.record, at)
	delta, at := wire.UvarintAt(g.record, at)
	c = Cell{Key: key, Value: wire.Unzigzag(zigzag), ModRevision: modRevision - delta}
	if g.shape.expires(position) {
		ms, _ := wire.UvarintAt(g.record, at)
		c.ExpiresMs = int64(ms)
	}
	return c, true
}

// expires reports whether any counter in g has an expiry.
func (g Group) expires() bool { return g.Exists() && g.shape.expiring != 0 }

// Expiries returns the Unix times at which the first counter and the whole group expire, 0 for never.
func (g Group) Expiries() (firstMs, lastMs int64) {
	if !g.expires() {
		return 0, 0
	}
	first, last := uint64(math.MaxInt64), uint64(0)
	_, at := wire.UvarintAt(g.record, g.countersAt())
	for i := range g.shape.count {
		at = skipUvarint(g.record, skipUvarint(g.record, at))
		if g.shape.expires(i) {
			var ms uint64
			ms, at = wire.UvarintAt(g.record, at)
			first, last = min(first, ms), max(last, ms)
		}
	}
	if g.shape.expiring != 1<<g.shape.count-1 {
		last = 0
	}
	return int64(first), int64(last)
}

// At returns g without the counters that have expired by log time timeMs.
func (g Group) At(timeMs int64) Group {
	if firstMs, _ := g.Expiries(); firstMs == 0 || firstMs > timeMs {
		return g
	}
	return g.withoutExpired(timeMs)
}

func (g Group) withoutExpired(timeMs int64) Group {
	var cells Cells
	cells.Unpack(g)
	cells.Expire(timeMs)
	if cells.Count == 0 {
		return Group{}
	}
	keys, expiring := cells.appendKeys(nil)
	record := cells.appendPacked(wire.AppendText(nil, ""), g.ModRevision())
	return Group{shape: &shape{keys: string(keys), count: cells.Count, expiring: expiring}, record: string(record)}
}

func skipUvarint(packed string, at int) int {
	for packed[at] >= 0x80 {
		at++
	}
	return at + 1
}

// Counters returns the counters with the wanted keys, sorted by key, or all if wanted is empty.
// expires has the expiry times by key, and is nil if none of them expires.
func (g Group) Counters(wanted []string) (list []counter.Counter, expires map[string]int64) {
	if len(wanted) == 1 {
		if c, found := g.Cell(wanted[0]); found {
			return []counter.Counter{{Key: c.Key, Value: c.Value}}, AddExpiry(nil, c.Key, c.ExpiresMs)
		}
		return nil, nil
	}
	if !g.Exists() {
		return nil, nil
	}
	return g.unpackCounters(wanted)
}

// unpackCounters is apart from Counters, because it needs over 1 KiB of stack.
func (g Group) unpackCounters(wanted []string) (list []counter.Counter, expires map[string]int64) {
	list = make([]counter.Counter, 0, g.shape.count)
	var cells Cells
	cells.Unpack(g)
	for i := range cells.List() {
		c := &cells.cells[i]
		if len(wanted) > 0 && !slices.Contains(wanted, c.Key) {
			continue
		}
		list = append(list, counter.Counter{Key: c.Key, Value: c.Value})
		expires = AddExpiry(expires, c.Key, c.ExpiresMs)
	}
	return list, expires
}

// AddExpiry sets expires[key] unless expiresMs is 0. It returns the map, allocating it if needed.
func AddExpiry(expires map[string]int64, key string, expiresMs int64) map[string]int64 {
	if expiresMs == 0 {
		return expires
	}
	if expires == nil {
		expires = make(map[string]int64, 1)
	}
	expires[key] = expiresMs
	return expires
}

// Read unpacks the counters that exist at log time timeMs. It needs no lock, because groups are immutable.
func (g Group) Read(groupID string, keys []string, revision uint64, timeMs int64) counter.Reading {
	if g.expires() {
		g = g.At(timeMs)
	}
	reading := counter.Reading{Group: groupID, Revision: revision, ModRevision: g.ModRevision()}
	reading.Counters, reading.Expires = g.Counters(keys)
	return reading
}

// groupHash returns the hash of one group.
func groupHash(name Name, g Group) uint64 {
	if !g.Exists() {
		return 0
	}
	var parts [24]byte
	binary.BigEndian.PutUint64(parts[0:], name.hash)
	binary.BigEndian.PutUint64(parts[8:], g.shape.hash)
	binary.BigEndian.PutUint64(parts[16:], xxhash.Sum64String(g.packed()))
	return xxhash.Sum64(parts[:])
}
