package groups

import (
	"github.com/cespare/xxhash/v2"

	"tally/internal/encoding/wire"
)

// A shape is a sorted list of unique keys, plus a record of which counters have an expiry. Groups
// with the same keys share one shape. Most applications use the same few keys in every group, and
// keys need more memory than values.
//
// All fields except references and number are immutable and may be read without a lock.
type shape struct {
	// keys is the concatenation of the length-prefixed keys. If any counter has an expiry, the keys
	// are followed by a 0 byte and the expiring mask as a uvarint. The 0 byte is unambiguous,
	// because no key is empty.
	keys     string
	hash     uint64 // hash of keys
	count    int    // number of keys
	expiring uint32 // bit i is set if counter i has an expiry

	references int    // number of groups with this shape; see acquire and release
	number     uint32 // position in shapes.byNumber, while there are references
}

// expires reports whether the counter at a position has an expiry.
func (s *shape) expires(position int) bool { return s.expiring&(1<<position) != 0 }

// find returns the position of key, or -1.
func (s *shape) find(key string) int {
	text := s.keys
	for position := 0; position < s.count; position++ {
		length, at := wire.UvarintAt(text, 0)
		end := at + int(length)
		if text[at:end] == key {
			return position
		}
		text = text[end:]
	}
	return -1
}

// shapeOverheadBytes is the approximate memory that a shape uses in addition to its keys.
const shapeOverheadBytes = 96

// shapes has one copy of each shape that is in use.
type shapes struct {
	byKeys   map[string]*shape
	byNumber []*shape // tables refer to shapes by number, so that they need no pointers
	free     []uint32 // unused positions in byNumber
	bytes    int64    // approximate memory used by all shapes
}

// intern returns the shape with these keys, which are encoded as in shape.keys. A new shape is not
// registered until acquire is called. The caller must either acquire it during the same change or
// discard it.
func (s *shapes) intern(keys []byte, count int, expiring uint32) *shape {
	if known := s.byKeys[string(keys)]; known != nil {
		return known
	}
	text := string(keys)
	return &shape{keys: text, hash: xxhash.Sum64String(text), count: count, expiring: expiring}
}

// acquire increments the reference count of sh, and registers sh on first use.
func (s *shapes) acquire(sh *shape) {
	if sh.references == 0 {
		sh.number = s.takeNumber()
		s.byKeys[sh.keys], s.byNumber[sh.number] = sh, sh
		s.bytes += int64(len(sh.keys)) + shapeOverheadBytes
	}
	sh.references++
}

func (s *shapes) takeNumber() uint32 {
	if len(s.free) == 0 {
		s.byNumber = append(s.byNumber, nil)
		return uint32(len(s.byNumber) - 1)
	}
	number := s.free[len(s.free)-1]
	s.free = s.free[:len(s.free)-1]
	return number
}

// release decrements the reference count of sh, and unregisters sh when the count reaches 0. Frozen
// views can continue to use sh.
func (s *shapes) release(sh *shape) {
	sh.references--
	if sh.references == 0 {
		delete(s.byKeys, sh.keys)
		s.byNumber[sh.number] = nil
		s.free = append(s.free, sh.number)
		s.bytes -= int64(len(sh.keys)) + shapeOverheadBytes
	}
}
