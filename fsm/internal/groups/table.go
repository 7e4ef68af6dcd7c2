package groups

import (
	"hash/maphash"
	"strings"
)

// table is a hash table of groups, with linear probing. It consists of two arrays without pointers,
// so the garbage collector's work does not grow with the number of groups. Both grow in small steps:
// all shards grow at the same time, so doubling them would double most of a node's memory.
//
// The order of the slots differs between nodes, and never affects the state.
type table struct {
	slots []slot
	count int
	// records is append-only, so that a Group stays valid without a lock. When it is full, the
	// records in use move to a new array.
	records   strings.Builder
	liveBytes int // size of the records in use
}

// slot is a group in a table.
type slot struct {
	tag   uint32 // 0 for a free slot, otherwise the hash of the group's ID
	shape uint32 // see shape.number
	place uint64 // the offset of the record, followed by lengthBits bits with its length
}

// lengthBits allows for records that are much larger than a section of a snapshot.
const lengthBits = 24

func (s slot) length() int { return int(s.place % (1 << lengthBits)) }

// record returns the slot's part of records. It is empty for a free slot.
func (s slot) record(records string) string { return records[s.place>>lengthBits:][:s.length()] }

// tagOf returns the hash of an ID. The seed is secret, so that nobody can choose IDs that collide.
func tagOf(seed maphash.Seed, id string) uint32 { return tagOfHash(maphash.String(seed, id)) }

func tagOfHash(hash uint64) uint32 { return uint32(hash) | 1 }

// home returns the position at which the search for a tag begins.
func (t *table) home(tag uint32) int { return int(uint64(tag) * uint64(len(t.slots)) >> 32) }

func (t *table) next(at int) int {
	if at++; at == len(t.slots) {
		return 0
	}
	return at
}

// find returns the position of a group, or of the free slot in which it belongs.
func (t *table) find(tag uint32, id string) int {
	for at := t.home(tag); ; at = t.next(at) {
		if s := t.slots[at]; s.tag == 0 || s.tag == tag && idOf(s.record(t.records.String())) == id {
			return at
		}
	}
}

// group returns the group at a position. shapes has the shapes by their numbers.
func (t *table) group(at int, shapes []*shape) Group {
	s := t.slots[at]
	if s.tag == 0 {
		return Group{}
	}
	return Group{shape: shapes[s.shape], record: s.record(t.records.String())}
}

func (t *table) get(tag uint32, id string, shapes []*shape) Group {
	if t.count == 0 {
		return Group{}
	}
	return t.group(t.find(tag, id), shapes)
}

// put stores a copy of a group whose shape is acquired.
func (t *table) put(tag uint32, g Group) {
	t.reserve(0, len(g.record))
	s := &t.slots[t.find(tag, g.ID())]
	if s.tag == 0 {
		t.count++
	}
	t.liveBytes += len(g.record) - s.length()
	*s = slot{tag: tag, shape: g.shape.number, place: t.write(g.record)}
	if t.count > len(t.slots)*7/8 {
		t.resize(t.count + t.count/8)
	}
}

// write appends a record, and returns its place.
func (t *table) write(record string) uint64 {
	offset := t.records.Len()
	t.records.WriteString(record)
	return uint64(offset)<<lengthBits | uint64(len(record))
}

// delete removes a group, and moves later groups into the gap if a search would stop there.
func (t *table) delete(tag uint32, id string) {
	if t.count == 0 {
		return
	}
	free := t.find(tag, id)
	if t.slots[free].tag == 0 {
		return
	}
	t.count--
	t.liveBytes -= t.slots[free].length()
	for at := t.next(free); t.slots[at].tag != 0; at = t.next(at) {
		if size := len(t.slots); (at-t.home(t.slots[at].tag)+size)%size >= (at-free+size)%size {
			t.slots[free], free = t.slots[at], at
		}
	}
	t.slots[free] = slot{}
	if t.count < len(t.slots)/3 {
		t.resize(t.count)
	}
}

// reserve makes room for more groups, and for more bytes of records.
func (t *table) reserve(groups, bytes int) {
	if t.slots == nil || t.count+groups > len(t.slots)*7/8 {
		t.resize(t.count + groups)
	}
	if t.records.Len()+bytes > t.records.Cap() {
		t.compact(recordsCapacity(t.count+groups, t.liveBytes+bytes))
	}
}

// trim frees memory after groups have shrunk or were removed.
func (t *table) trim() {
	if needed := recordsCapacity(t.count, t.liveBytes); t.records.Cap() > needed+needed/2 {
		t.compact(needed)
	}
}

// recordsCapacity returns the size of the array for count records of bytes in total. More spare room
// would make compactions rarer. This much is about what groupOverheadBytes allows for.
func recordsCapacity(count, bytes int) int { return bytes + bytes/8 + 12*count + 256 }

// compact moves the records in use to a new array.
func (t *table) compact(capacity int) {
	old := t.records.String()
	t.records.Reset()
	t.records.Grow(capacity)
	for at, s := range t.slots {
		if s.tag != 0 {
			t.slots[at].place = t.write(s.record(old))
		}
	}
}

// resize gives the table the size at which count groups fill it to three quarters.
func (t *table) resize(count int) {
	old := t.slots
	t.slots = make([]slot, count+count/3+3)
	for _, s := range old {
		if s.tag == 0 {
			continue
		}
		at := t.home(s.tag)
		for t.slots[at].tag != 0 {
			at = t.next(at)
		}
		t.slots[at] = s
	}
}

// appendAll appends every group to dst. It reads no records.
func (t *table) appendAll(dst []Group, shapes []*shape) []Group {
	for at := range t.slots {
		if g := t.group(at, shapes); g.Exists() {
			dst = append(dst, g)
		}
	}
	return dst
}
