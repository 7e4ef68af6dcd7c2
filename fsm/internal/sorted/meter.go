package sorted

import "bytes"

// Meter measures consecutive ranges of a map, which must not change meanwhile.
type Meter struct {
	cursor
	ended bool
	bytes int64 // of the current entry; the first entry of a page includes the page's overhead
}

// MeterFrom returns a meter that stands at the first key that is not less than start.
func (m *Map) MeterFrom(start []byte) *Meter {
	r := &Meter{cursor: m.cursorFrom(start)}
	r.advance()
	if !r.ended {
		if c, p := m.locate(start); bytes.Equal(r.key, firstKey(&m.chunks[c].pages[p])) {
			r.bytes += pageOverheadBytes
		}
	}
	return r
}

// Take passes the next entries as long as their keys have the prefix. It returns their number, and
// their memory as Map.Bytes estimates it. It does not read the pages in the middle of a large range.
func (r *Meter) Take(prefix []byte) (count, size int64) {
	var sum totals
	for !r.ended && bytes.HasPrefix(r.key, prefix) {
		sum.add(totals{count: 1, bytes: r.bytes})
		if len(r.rest) == 0 {
			sum.add(r.skip(prefix))
		}
		r.advance()
	}
	return int64(sum.count), sum.bytes + sum.bytes/8
}

// skip passes the pages or chunks whose successors still begin with the prefix. The meter must be at
// the end of a page.
func (r *Meter) skip(prefix []byte) (sum totals) {
	begins := func(p *page) bool { return bytes.HasPrefix(firstKey(p), prefix) }
	for ; len(r.pages) > 1 && begins(&r.pages[1]); r.pages = r.pages[1:] {
		sum.add(r.pages[0].totals)
	}
	for ; len(r.pages) == 0 && len(r.chunks) > 1 && begins(&r.chunks[1].pages[0]); r.chunks = r.chunks[1:] {
		sum.add(r.chunks[0].totals)
	}
	return sum
}

func (r *Meter) advance() {
	before := int64(len(r.rest))
	switch {
	case before > 0:
	case len(r.pages) > 0:
		before = r.pages[0].bytes
	case len(r.chunks) > 0:
		before = r.chunks[0].pages[0].bytes
	}
	r.ended = !r.next()
	r.bytes = before - int64(len(r.rest))
}

func firstKey(p *page) []byte {
	key, _ := p.first()
	return key
}
