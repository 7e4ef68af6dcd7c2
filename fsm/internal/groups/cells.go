package groups

import (
	"encoding/binary"
	"sort"

	"tally/counter"
	"tally/internal/encoding/wire"
)

// Cell is one counter, unpacked.
type Cell struct {
	Key         string
	Value       int64
	ModRevision uint64 // see setValue in package fsm
	ExpiresMs   int64  // Unix time; 0: never
}

// Expired reports whether the counter has expired by log time timeMs.
func (c *Cell) Expired(timeMs int64) bool { return c.ExpiresMs != 0 && c.ExpiresMs <= timeMs }

// Cells holds the unpacked counters of one group, sorted by key, so that they can be changed.
type Cells struct {
	Count        int
	cells        [counter.GroupCountersMax]Cell
	shapeChanged bool // a key or an expiry was added or removed since unpack
}

// At returns the counter at a position. It is valid until the next Insert or Remove.
func (c *Cells) At(at int) *Cell { return &c.cells[at] }

// List returns all counters.
func (c *Cells) List() []Cell { return c.cells[:c.Count] }

// Unpack replaces c by the counters of g.
func (c *Cells) Unpack(g Group) {
	c.Count, c.shapeChanged = g.Size(), false
	if !g.Exists() {
		return
	}
	modRevision, at := wire.UvarintAt(g.record, g.countersAt())
	keys := g.shape.keys
	for i := range c.List() {
		length, keyAt := wire.UvarintAt(keys, 0)
		keyEnd := keyAt + int(length)
		zigzag, deltaAt := wire.UvarintAt(g.record, at)
		delta, next := wire.UvarintAt(g.record, deltaAt)
		expiresMs := uint64(0)
		if g.shape.expires(i) {
			expiresMs, next = wire.UvarintAt(g.record, next)
		}
		c.cells[i] = Cell{Key: keys[keyAt:keyEnd], Value: wire.Unzigzag(zigzag), ModRevision: modRevision - delta, ExpiresMs: int64(expiresMs)}
		keys, at = keys[keyEnd:], next
	}
}

// Find returns the position of a key, or where it belongs.
func (c *Cells) Find(key string) (at int, found bool) {
	at = sort.Search(c.Count, func(i int) bool { return c.cells[i].Key >= key })
	return at, at < c.Count && c.cells[at].Key == key
}

// ValueAt returns the value of a counter, 0 if it does not exist.
func (c *Cells) ValueAt(at int, exists bool) int64 {
	if !exists {
		return 0
	}
	return c.cells[at].Value
}

// Insert adds a counter at a position. The group must not be full.
func (c *Cells) Insert(at int, added Cell) {
	copy(c.cells[at+1:c.Count+1], c.cells[at:c.Count])
	c.cells[at] = added
	c.Count++
	c.shapeChanged = true
}

// Remove removes the counter at a position.
func (c *Cells) Remove(at int) {
	copy(c.cells[at:], c.cells[at+1:c.Count])
	c.Count--
	c.shapeChanged = true
}

// SetExpiry changes when a counter expires; 0 is never.
func (c *Cells) SetExpiry(at int, expiresMs int64) {
	c.shapeChanged = c.shapeChanged || (expiresMs == 0) != (c.cells[at].ExpiresMs == 0)
	c.cells[at].ExpiresMs = expiresMs
}

// Expire removes the counters that have expired by timeMs, and returns their keys.
func (c *Cells) Expire(timeMs int64) (expired []string) {
	for at := 0; at < c.Count; {
		if !c.cells[at].Expired(timeMs) {
			at++
			continue
		}
		expired = append(expired, c.cells[at].Key)
		c.Remove(at)
	}
	return expired
}

// appendPacked appends the counters as in group.record. modRevision is the group's
// revision.
func (c *Cells) appendPacked(dst []byte, modRevision uint64) []byte {
	dst = binary.AppendUvarint(dst, modRevision)
	for i := range c.List() {
		dst = binary.AppendVarint(dst, c.cells[i].Value)
		dst = binary.AppendUvarint(dst, modRevision-c.cells[i].ModRevision)
		if expiresMs := c.cells[i].ExpiresMs; expiresMs != 0 {
			dst = binary.AppendUvarint(dst, uint64(expiresMs))
		}
	}
	return dst
}

// appendKeys appends the keys in the format of shape.keys. It also returns a bit mask of the
// counters that have an expiry.
func (c *Cells) appendKeys(dst []byte) (_ []byte, expiring uint32) {
	for i := range c.List() {
		dst = wire.AppendText(dst, c.cells[i].Key)
		if c.cells[i].ExpiresMs != 0 {
			expiring |= 1 << i
		}
	}
	if expiring != 0 {
		dst = binary.AppendUvarint(append(dst, 0), uint64(expiring))
	}
	return dst, expiring
}
