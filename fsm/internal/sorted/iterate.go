package sorted

import (
	"iter"
	"math"
)

// cursor reads the entries of a map in order.
type cursor struct {
	pageReader
	chunks []chunk // those after the current one
	pages  []page  // those of the current chunk after the current page
	floor  int64   // chunks and pages without a heavier entry are skipped
}

// cursorAt returns a cursor whose next entry is number index of a page.
func (m *Map) cursorAt(c, p, index int) cursor {
	pages := m.chunks[c].pages
	r := cursor{rest: pages[p].data, key: make([]byte, 0, 64), chunks: m.chunks[c+1:], pages: pages[p+1:], floor: math.MinInt64}
	for range index {
		r.pageReader.next()
	}
	return r
}

// cursorFrom returns a cursor whose next entry is the first that is not less than start.
func (m *Map) cursorFrom(start []byte) cursor {
	if m.count == 0 {
		return cursor{}
	}
	c, p := m.locate(start)
	r := m.cursorAt(c, p, 0)
	// The entry at the place takes only bytes from its predecessor that start has, too.
	r.key, r.rest = append(r.key, start...), r.rest[m.chunks[c].pages[p].find(start).at:]
	return r
}

func (r *cursor) next() bool {
	for !r.pageReader.next() {
		if len(r.pages) == 0 {
			if len(r.chunks) == 0 {
				return false
			}
			if r.floor == math.MinInt64 || r.chunks[0].heaviest > r.floor {
				r.pages = r.chunks[0].pages
			}
			r.chunks = r.chunks[1:]
			continue
		}
		if r.floor == math.MinInt64 || r.pages[0].heaviest > r.floor {
			r.rest = r.pages[0].data
		}
		r.pages = r.pages[1:]
	}
	return true
}

// Seek returns the first entry whose key is not less than start, or nil.
func (m *Map) Seek(start []byte) (key, value []byte) {
	if r := m.cursorFrom(start); r.next() {
		return r.key, r.value
	}
	return nil, nil
}

// From yields the entries whose keys are not less than start, in order. With all iterators, a key is
// valid until the next one is yielded, and the map must not change.
func (m *Map) From(start []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for r := m.cursorFrom(start); r.next() && yield(r.key, r.value); {
		}
	}
}

// Above is like From, but leaves out the entries whose weight is floor or less. It skips whole pages
// and chunks of them.
func (m *Map) Above(start []byte, floor int64) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		r := m.cursorFrom(start)
		for r.floor = floor; r.next() && (m.Weigh(r.value) <= floor || yield(r.key, r.value)); {
		}
	}
}

// FromRank yields the entries in order, without the first rank of them.
func (m *Map) FromRank(rank int) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		if rank >= m.count {
			return
		}
		c, p, index := 0, 0, rank
		for ; index >= m.chunks[c].count; c++ {
			index -= m.chunks[c].count
		}
		for pages := m.chunks[c].pages; index >= pages[p].count; p++ {
			index -= pages[p].count
		}
		for r := m.cursorAt(c, p, index); r.next() && yield(r.key, r.value); {
		}
	}
}
