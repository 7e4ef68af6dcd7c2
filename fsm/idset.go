package fsm

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"sort"
)

// idSet holds the IDs of all groups, sorted by their bytes, for listings. Only creating or deleting
// a group changes it.
//
// The IDs are in blocks with front coding: an ID is stored as the number of bytes that it has in
// common with the previous ID of its block, followed by its other bytes. So an ID takes only a few
// bytes, and the garbage collector has no pointers to follow:
//
//	+----------------+---------------+--------+----------------+---------------+-----+- - -
//	| common uvarint | rest uvarint  | "room" | common uvarint | rest uvarint  | "s" |
//	| 0              | 4             |        | 4              | 1             |     |
//	+----------------+---------------+--------+----------------+---------------+-----+- - -
//	  "room"                                    "rooms"
type idSet struct {
	blocks []idBlock // no block is empty
}

type idBlock struct {
	start idStart // prefix of the first ID; lets a search skip most blocks without reading ids
	ids   []byte
	count int
}

// idStart is a fixed-size prefix of an ID, padded with zeros.
type idStart [24]byte

func startOf[T []byte | string](id T) (s idStart) {
	copy(s[:], id)
	return s
}

// blockIDsMax is the maximum number of IDs in a block. It balances two costs: on average, an
// insertion scans half a block, and a split moves half the list of blocks.
const blockIDsMax = 128

// packedID is an ID in a block.
type packedID struct {
	common int // length of the prefix shared with the previous ID
	rest   []byte
	end    int // offset of the next ID
}

func idAt(ids []byte, at int) packedID {
	common, width := binary.Uvarint(ids[at:])
	at += width
	length, width := binary.Uvarint(ids[at:])
	at += width
	end := at + int(length)
	return packedID{common: int(common), rest: ids[at:end], end: end}
}

func appendID[T []byte | string](ids []byte, common int, rest T) []byte {
	ids = binary.AppendUvarint(binary.AppendUvarint(ids, uint64(common)), uint64(len(rest)))
	return append(ids, rest...)
}

// inCommon returns the length of the common prefix of a and b.
func inCommon[T []byte | string](a string, b T) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// place is the position in a block at which an ID was found or would be inserted.
type place struct {
	at    int // offset of the first ID >= the wanted ID
	found bool
	// before and there are the lengths of the prefixes that the wanted ID shares with the preceding
	// ID and with the ID at this position.
	before, there int
}

// find returns the position of id in a block. Most entries are ordered by prefix length alone.
// Suppose id shares n bytes with the previous entry. An entry that shares more than n bytes with
// the previous entry is less than id, and an entry that shares fewer is greater. Bytes are compared
// only if it shares exactly n.
func find(ids []byte, id string) (p place) {
	for p.at < len(ids) {
		next := idAt(ids, p.at)
		if next.common < p.before {
			p.there = next.common
			return p
		}
		if next.common == p.before {
			wanted := id[p.before:]
			same := inCommon(wanted, next.rest)
			if same == len(wanted) || same < len(next.rest) && wanted[same] < next.rest[same] {
				p.there, p.found = p.before+same, same == len(wanted) && same == len(next.rest)
				return p
			}
			p.before += same
		}
		p.at = next.end
	}
	return p
}

// block returns the index of the block in which id belongs, or 0 if the set is empty.
func (s *idSet) block(id string) int {
	start := startOf(id)
	greater := sort.Search(len(s.blocks), func(i int) bool {
		b := &s.blocks[i]
		if order := bytes.Compare(b.start[:], start[:]); order != 0 {
			return order > 0
		}
		return string(idAt(b.ids, 0).rest) > id
	})
	return max(0, greater-1)
}

// insert adds an ID that is not in the set.
func (s *idSet) insert(id string) {
	if len(s.blocks) == 0 {
		s.blocks = append(s.blocks, idBlock{})
	}
	index := s.block(id)
	b := &s.blocks[index]
	p := find(b.ids, id)
	var buffer [256]byte
	changed, end := appendID(buffer[:0], p.before, id[p.before:]), p.at
	if p.at < len(b.ids) {
		next := idAt(b.ids, p.at)
		changed, end = appendID(changed, p.there, next.rest[p.there-next.common:]), next.end
	}
	b.ids = slices.Replace(b.ids, p.at, end, changed...)
	if p.at == 0 {
		b.start = startOf(id)
	}
	if b.count++; b.count > blockIDsMax {
		s.split(index)
	}
}

// split moves the second half of a block into a new one.
func (s *idSet) split(index int) {
	b := s.blocks[index]
	kept := b.count / 2
	var id []byte
	start, end := 0, 0
	for range kept + 1 {
		next := idAt(b.ids, end)
		id, start, end = append(id[:next.common], next.rest...), end, next.end
	}
	second := append(appendID(nil, 0, id), b.ids[end:]...)
	s.blocks[index] = idBlock{b.start, slices.Clone(b.ids[:start]), kept}
	s.blocks = slices.Insert(s.blocks, index+1, idBlock{startOf(id), second, b.count - kept})
}

// remove removes an ID that is in the set.
func (s *idSet) remove(id string) {
	index := s.block(id)
	b := &s.blocks[index]
	if b.count--; b.count == 0 {
		s.blocks = slices.Delete(s.blocks, index, index+1)
		return
	}
	p := find(b.ids, id)
	end := idAt(b.ids, p.at).end
	var changed []byte
	if end < len(b.ids) {
		next := idAt(b.ids, end)
		common := min(p.before, next.common)
		changed, end = appendID(nil, common, id[common:next.common]+string(next.rest)), next.end
	}
	b.ids = slices.Replace(b.ids, p.at, end, changed...)
	if len(b.ids) < cap(b.ids)/2 {
		b.ids = slices.Clone(b.ids)
	}
	b.start = startOf(idAt(b.ids, 0).rest)
}

// from yields the IDs >= start, in order. Each slice is valid only until the next iteration.
func (s *idSet) from(start string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var id []byte
		for _, b := range s.blocks[s.block(start):] {
			for at := 0; at < len(b.ids); {
				next := idAt(b.ids, at)
				id, at = append(id[:next.common], next.rest...), next.end
				if string(id) >= start && !yield(id) {
					return
				}
			}
		}
	}
}

// idRun is a sorted list of IDs. It is encoded like a block, but has no size limit.
type idRun struct {
	ids  []byte
	last []byte
}

// add appends an ID that is greater than all others.
func (r *idRun) add(id string) {
	common := inCommon(id, r.last)
	r.ids, r.last = appendID(r.ids, common, id[common:]), append(r.last[:common], id[common:]...)
}

// newIDSet merges one or more disjoint runs into a set.
func newIDSet(runs []idRun) *idSet {
	s := new(idSet)
	var block idRun
	for m := newMerge(runs); m.id != nil; {
		b := idBlock{start: startOf(m.id)}
		for ; b.count < blockIDsMax/2 && m.id != nil; m.next() {
			block.add(string(m.id))
			b.count++
		}
		b.ids = slices.Clone(block.ids)
		s.blocks = append(s.blocks, b)
		block = idRun{ids: block.ids[:0]}
	}
	return s
}

// merge reads the IDs of several runs in order. It is a tournament tree whose leaves are the runs.
type merge struct {
	id            []byte // the smallest unread ID; nil at the end
	winner, loser *merge // subtrees; id comes from winner; both are nil in a leaf
	rest          []byte // in a leaf, the unread part of the run
}

func newMerge(runs []idRun) *merge {
	if len(runs) == 1 {
		leaf := &merge{rest: runs[0].ids}
		leaf.next()
		return leaf
	}
	m := &merge{winner: newMerge(runs[:len(runs)/2]), loser: newMerge(runs[len(runs)/2:])}
	m.compare()
	return m
}

// next moves to the next ID. It may overwrite the bytes of the current one.
func (m *merge) next() {
	switch {
	case m.winner != nil:
		m.winner.next()
		m.compare()
	case len(m.rest) == 0:
		m.id = nil
	default:
		next := idAt(m.rest, 0)
		m.id, m.rest = append(m.id[:next.common], next.rest...), m.rest[next.end:]
	}
}

func (m *merge) compare() {
	if m.winner.id == nil || m.loser.id != nil && bytes.Compare(m.loser.id, m.winner.id) < 0 {
		m.winner, m.loser = m.loser, m.winner
	}
	m.id = m.winner.id
}
