package fsm

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"sort"
)

const (
	// pageBytes is the size at which a page is split. Small pages are fast to search and copy;
	// large ones keep the list of pages short. A record larger than pageBytes gets its own page.
	pageBytes = 4 << 10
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
	list   []page // sorted; no page is empty
	count  int    // number of records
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

func newPages() pages { return pages{epochs: newEpochs()} }

// recordAt returns the record whose length is at data[at], and the offset of the next one.
func recordAt(data []byte, at int) (record []byte, next int) {
	length, size := binary.Uvarint(data[at:])
	next = at + size + int(length)
	return data[at+size : next], next
}

func appendRecord(dst, record []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(record))), record...)
}

// find returns the first record that begins with the key. It is valid until the next change.
func (p *pages) find(key []byte) (record []byte, found bool) {
	at, offset := p.locate(key)
	if at < len(p.list) && offset == len(p.list[at].data) {
		at, offset = at+1, 0
	}
	if at == len(p.list) {
		return nil, false
	}
	record, _ = recordAt(p.list[at].data, offset)
	return record, bytes.HasPrefix(record, key)
}

// locate returns the page and offset at which record would be inserted. If the offset is the end of
// the page, the first record >= record is on the next page.
func (p *pages) locate(record []byte) (at, offset int) {
	after := sort.Search(len(p.list), func(i int) bool {
		first, _ := recordAt(p.list[i].data, 0)
		return bytes.Compare(first, record) > 0
	})
	if after == 0 {
		return 0, 0
	}
	data := p.list[after-1].data
	for offset < len(data) {
		other, next := recordAt(data, offset)
		if bytes.Compare(other, record) >= 0 {
			break
		}
		offset = next
	}
	return after - 1, offset
}

// from yields the records >= start, in order. The set must not change during the iteration.
func (p *pages) from(start []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for at, offset := p.locate(start); at < len(p.list); at, offset = at+1, 0 {
			for data := p.list[at].data; offset < len(data); {
				record, next := recordAt(data, offset)
				if !yield(record) {
					return
				}
				offset = next
			}
		}
	}
}

// remove removes a record, which must exist.
func (p *pages) remove(record []byte) {
	at, offset := p.locate(record)
	p.own(at)
	page := &p.list[at]
	_, next := recordAt(page.data, offset)
	page.data = slices.Delete(page.data, offset, next)
	p.count--
	switch {
	case len(page.data) == 0:
		p.list = slices.Delete(p.list, at, at+1)
	case len(page.data) < pageBytes/4 && at+1 < len(p.list) && len(p.list[at+1].data) < pageBytes/2:
		page.data = append(page.data, p.list[at+1].data...)
		p.list = slices.Delete(p.list, at+1, at+2)
	case len(page.data) < cap(page.data)/3:
		page.data = bytes.Clone(page.data) // frees the unused memory
	}
}

// insert adds a new record.
func (p *pages) insert(record []byte) {
	at, offset := p.locate(record)
	if last := len(p.list) - 1; last < 0 || at == last && offset == len(p.list[last].data) {
		p.append(record)
		return
	}
	p.own(at)
	page := &p.list[at]
	p.framed = appendRecord(p.framed[:0], record)
	page.data = slices.Insert(page.data, offset, p.framed...)
	p.count++
	if len(page.data) > pageBytes {
		p.split(at)
	}
}

// append adds a record that sorts after all others. It starts a new page if the last is full,
// so that records added in order fill their pages.
func (p *pages) append(record []byte) {
	size := len(record) + binary.MaxVarintLen32
	if last := len(p.list) - 1; last < 0 || len(p.list[last].data)+size > pageBytes {
		p.list = append(p.list, page{data: make([]byte, 0, max(size, pageBytes)), epoch: p.epochs.current})
	} else {
		p.own(last)
	}
	page := &p.list[len(p.list)-1]
	page.data = appendRecord(page.data, record)
	p.count++
}

// own copies a page if it is shared, so that it can be changed.
func (p *pages) own(at int) {
	if page := &p.list[at]; p.epochs.isShared(page.epoch) {
		page.data, page.epoch = bytes.Clone(page.data), p.epochs.current
	}
}

// split divides a page into two of about the same size, without spare capacity.
func (p *pages) split(at int) {
	data := p.list[at].data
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
	second := page{data: bytes.Clone(data[next:]), epoch: p.epochs.current}
	p.list[at].data = bytes.Clone(data[:next])
	p.list = slices.Insert(p.list, at+1, second)
}

// first returns the record with the smallest key, valid until the next change. The set must not be
// empty.
func (p *pages) first() []byte {
	record, _ := recordAt(p.list[0].data, 0)
	return record
}

// removeFirst removes the record with the smallest key. It writes nothing to the page, so a
// shared page is not copied.
func (p *pages) removeFirst() {
	first := &p.list[0]
	_, next := recordAt(first.data, 0)
	first.data = first.data[next:]
	if len(first.data) == 0 {
		*first = page{} // let the data be collected; the backing array still holds this element
		p.list = p.list[1:]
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
	return &pagesView{list: slices.Clone(p.list), count: p.count, epoch: p.epochs.freeze()}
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
