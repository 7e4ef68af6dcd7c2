package fsm

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"sort"

	"tally/internal/wire"
)

const (
	// pageBytes is the size at which a page is split. Small pages are fast to search and copy;
	// large ones keep the list of pages short. A record larger than pageBytes gets its own page.
	pageBytes = 4 << 10
	// chunkPagesMax is the most pages in a chunk. Adding or removing a page shifts the rest of its
	// chunk. With a single list of pages, removing many records would take quadratic time.
	chunkPagesMax = 256
)

// pages is a sorted, copy-on-write set of records. A record is a byte string, and usually begins
// with a unique key. Adding at the end and removing at the start, the usual operations, move only a
// few bytes. Other insertions and removals move the bytes of at most two pages.
//
// Records are packed without pointers, so the garbage collector does not scan them. freeze copies
// only the list of pages. The first change of a page that is shared with a view copies that page.
//
// The caller must hold Machine.mu. Views are immutable and need no lock.
type pages struct {
	chunks [][]page // sorted; no chunk and no page is empty
	count  int      // number of records
	epochs epochs

	framed []byte // scratch memory for insertions
}

// page holds consecutive records:
//
//	+----------------+-------------------+----------------+- - -
//	| length uvarint | record            | length uvarint |
//	+----------------+-------------------+----------------+- - -
type page struct {
	data  []byte
	epoch uint64 // epoch in which data was allocated
}

func (p *page) first() []byte {
	record, _ := recordAt(p.data, 0)
	return record
}

func newPages() pages { return pages{epochs: newEpochs()} }

// recordAt returns the record whose length is at data[at], and the offset of the next one.
func recordAt(data []byte, at int) (record []byte, next int) {
	length, size := binary.Uvarint(data[at:])
	next = at + size + int(length)
	return data[at+size : next], next
}

// find returns the first record that begins with the key. It is valid until the next change.
func (p *pages) find(key []byte) (record []byte, found bool) {
	for record := range p.from(key) {
		return record, bytes.HasPrefix(record, key)
	}
	return nil, false
}

// locate returns the chunk, page and offset at which record would be inserted. If the offset is the
// end of the page, the first record >= record is on the next page.
func (p *pages) locate(record []byte) (chunk, at, offset int) {
	chunk = sort.Search(len(p.chunks), func(i int) bool { return bytes.Compare(p.chunks[i][0].first(), record) > 0 }) - 1
	if chunk < 0 {
		return 0, 0, 0
	}
	list := p.chunks[chunk]
	at = sort.Search(len(list), func(i int) bool { return bytes.Compare(list[i].first(), record) > 0 }) - 1
	data := list[at].data
	for offset < len(data) {
		other, next := recordAt(data, offset)
		if bytes.Compare(other, record) >= 0 {
			break
		}
		offset = next
	}
	return chunk, at, offset
}

// from yields the records >= start, in order. The set must not change during the iteration.
func (p *pages) from(start []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for chunk, at, offset := p.locate(start); chunk < len(p.chunks); offset = 0 {
			for data := p.chunks[chunk][at].data; offset < len(data); {
				record, next := recordAt(data, offset)
				if !yield(record) {
					return
				}
				offset = next
			}
			if at++; at == len(p.chunks[chunk]) {
				chunk, at = chunk+1, 0
			}
		}
	}
}

// remove removes a record, which must exist.
func (p *pages) remove(record []byte) {
	chunk, at, offset := p.locate(record)
	list := p.chunks[chunk]
	page := p.own(chunk, at)
	_, next := recordAt(page.data, offset)
	page.data = slices.Delete(page.data, offset, next)
	p.count--
	switch {
	case len(page.data) == 0:
		p.removePage(chunk, at)
	case len(page.data) < pageBytes/4 && at+1 < len(list) && len(list[at+1].data) < pageBytes/2:
		page.data = append(page.data, list[at+1].data...)
		p.removePage(chunk, at+1)
	case len(page.data) < cap(page.data)/3:
		page.data = bytes.Clone(page.data) // frees the unused memory
	}
}

// insert adds a new record.
func (p *pages) insert(record []byte) {
	chunk, at, offset := p.locate(record)
	if p.count == 0 || chunk == len(p.chunks)-1 && at == len(p.chunks[chunk])-1 && offset == len(p.chunks[chunk][at].data) {
		p.append(record)
		return
	}
	page := p.own(chunk, at)
	p.framed = wire.AppendText(p.framed[:0], record)
	page.data = slices.Insert(page.data, offset, p.framed...)
	p.count++
	if len(page.data) > pageBytes {
		p.split(chunk, at)
	}
}

// append adds a record that sorts after all others. It starts a new page if the last is full,
// so that records added in order fill their pages.
func (p *pages) append(record []byte) {
	if p.count == 0 {
		p.chunks = append(p.chunks, nil)
	}
	p.count++
	chunk := len(p.chunks) - 1
	last := len(p.chunks[chunk]) - 1
	if size := len(record) + binary.MaxVarintLen32; last < 0 || len(p.chunks[chunk][last].data)+size > pageBytes {
		p.insertPage(chunk, last+1, wire.AppendText(make([]byte, 0, max(size, pageBytes)), record))
		return
	}
	page := p.own(chunk, last)
	page.data = wire.AppendText(page.data, record)
}

// insertPage adds a page with newly allocated data, and splits its chunk if that is too long.
func (p *pages) insertPage(chunk, at int, data []byte) {
	list := slices.Insert(p.chunks[chunk], at, page{data: data, epoch: p.epochs.current})
	p.chunks[chunk] = list
	if half := len(list) / 2; len(list) > chunkPagesMax {
		p.chunks = slices.Replace(p.chunks, chunk, chunk+1, slices.Clone(list[:half]), slices.Clone(list[half:]))
	}
}

// removePage removes a page, and its chunk if that becomes empty.
func (p *pages) removePage(chunk, at int) {
	switch list := slices.Delete(p.chunks[chunk], at, at+1); {
	case len(list) == 0:
		p.chunks = slices.Delete(p.chunks, chunk, chunk+1)
	case len(list) < cap(list)/3:
		p.chunks[chunk] = slices.Clone(list) // frees the unused memory
	default:
		p.chunks[chunk] = list
	}
}

// own returns a page that can be changed. It copies the page if it is shared.
func (p *pages) own(chunk, at int) *page {
	page := &p.chunks[chunk][at]
	if p.epochs.isShared(page.epoch) {
		page.data, page.epoch = bytes.Clone(page.data), p.epochs.current
	}
	return page
}

// split divides a page into two of about the same size, without spare capacity.
func (p *pages) split(chunk, at int) {
	data := p.chunks[chunk][at].data
	start, next := 0, 0 // offsets of the middle record and of the one after it
	for next < len(data)/2 {
		start = next
		_, next = recordAt(data, start)
	}
	if next == len(data) {
		next = start // the last record is larger than half of the page
	}
	if next == 0 {
		return // the page has only one record
	}
	p.chunks[chunk][at].data = bytes.Clone(data[:next])
	p.insertPage(chunk, at+1, bytes.Clone(data[next:]))
}

// first returns the record with the smallest key, valid until the next change. The set must not be
// empty.
func (p *pages) first() []byte { return p.chunks[0][0].first() }

// removeFirst removes the record with the smallest key. It writes nothing to the page, so a
// shared page is not copied.
func (p *pages) removeFirst() {
	first := &p.chunks[0][0]
	_, next := recordAt(first.data, 0)
	first.data = first.data[next:]
	if len(first.data) == 0 {
		p.removePage(0, 0)
	}
	p.count--
}

// pagesView holds all records as they were when freeze was called.
type pagesView struct {
	list  []page
	count int
	epoch uint64
}

// freeze returns all records as they are now. Call thaw exactly once afterwards.
func (p *pages) freeze() *pagesView {
	return &pagesView{list: slices.Concat(p.chunks...), count: p.count, epoch: p.epochs.freeze()}
}

// thaw releases a view.
func (p *pages) thaw(v *pagesView) { p.epochs.thaw(v.epoch) }

// all yields every record in order.
func (v *pagesView) all(yield func(record []byte) bool) {
	for _, page := range v.list {
		for at := 0; at < len(page.data); {
			record, next := recordAt(page.data, at)
			if !yield(record) {
				return
			}
			at = next
		}
	}
}
