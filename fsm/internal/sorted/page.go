package sorted

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// A page is split when it exceeds one of these. A search scans half a page on average.
const (
	pageBytesMax   = 4 << 10 // more for long keys; see bytesMax
	pageEntriesMax = 128
)

// pageOverheadBytes is the size of a page without its data.
const pageOverheadBytes = 112

// page holds consecutive entries, with front coding: a key is stored as the number of bytes that it
// has in common with the previous key of the page, followed by the rest.
//
//	+--------+-------------+--------------+------+-------+--------+- - -
//	| common | rest length | value length | rest | value | common |
//	+--------+-------------+--------------+------+-------+--------+- - -
//	  uvarints
type page struct {
	// head has the beginning of the first key, so that a search rarely waits for the memory of data.
	head      [47]byte
	headBytes uint8
	data      []byte
	totals
	heaviest   int64  // greatest weight of any entry; see Options.Weigh
	generation uint64 // of the map that may change data
}

// totals describe the entries of a page, a chunk or a map.
type totals struct {
	count int
	bytes int64
	hash  uint64
}

func (t *totals) add(other totals) {
	t.count += other.count
	t.bytes += other.bytes
	t.hash += other.hash
}

func (t totals) negated() totals { return totals{-t.count, -t.bytes, -t.hash} }

// header decodes the entry at data[at]. Its rest is data[restAt:valueAt], and its value
// data[valueAt:end].
func header(data []byte, at int) (common, restAt, valueAt, end int) {
	common, rest, value := int(data[at]), int(data[at+1]), int(data[at+2])
	if common|rest|value >= 0x80 {
		return longHeader(data, at)
	}
	return common, at + 3, at + 3 + rest, at + 3 + rest + value
}

func longHeader(data []byte, at int) (common, restAt, valueAt, end int) {
	var numbers [3]int
	for i := range numbers {
		number, width := binary.Uvarint(data[at:])
		numbers[i], at = int(number), at+width
	}
	return numbers[0], at, at + numbers[1], at + numbers[1] + numbers[2]
}

func appendHeader(dst []byte, common, rest, value int) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(dst, uint64(common)), uint64(rest)), uint64(value))
}

func appendEntry(dst []byte, common int, key, value []byte) []byte {
	return append(append(appendHeader(dst, common, len(key)-common, len(value)), key[common:]...), value...)
}

func (p *page) first() (key, value []byte) {
	_, restAt, valueAt, end := header(p.data, 0)
	return p.data[restAt:valueAt], p.data[valueAt:end]
}

// bytesMax returns the size at which a page is split. It grows with the first key, which is stored
// whole. Otherwise a long key would fill its page alone, and no entry could share its bytes.
func (p *page) bytesMax() int {
	key, _ := p.first()
	return max(pageBytesMax, 8*len(key))
}

func (p *page) setHead() {
	if len(p.data) > 0 {
		first, _ := p.first()
		p.headBytes = uint8(copy(p.head[:], first))
	}
}

// isAfter reports whether the first key is greater than key.
func (p *page) isAfter(key []byte) bool {
	first := p.head[:p.headBytes]
	if len(first) == len(p.head) && bytes.HasPrefix(key, first) {
		first, _ = p.first()
	}
	return bytes.Compare(first, key) > 0
}

// inCommon returns the length of the common prefix of a and b.
func inCommon(a, b []byte) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// place is where in a page a key was found or would be inserted.
type place struct {
	at, index int // offset and number of the first entry that is not less than the key
	found     bool
	// before and there are the lengths of the prefixes that the key shares with the preceding entry
	// and with the entry at this place.
	before, there int
}

// find returns the place of key. Most entries are ordered by prefix length alone. Suppose key shares
// n bytes with the previous entry. An entry that shares more than n bytes with the previous entry is
// less than key, and an entry that shares fewer is greater. Bytes are compared only if it shares
// exactly n.
func (p *page) find(key []byte) place {
	data, at, index, before := p.data, 0, 0, 0
	for ; at < len(data); index++ {
		if h := data[at : at+3]; int(h[0]) > before && h[0]|h[1]|h[2] < 0x80 { // the usual case
			at += 3 + int(h[1]) + int(h[2])
			continue
		}
		common, restAt, valueAt, end := header(data, at)
		if common < before {
			return place{at, index, false, before, common}
		}
		if common == before {
			wanted, rest := key[common:], data[restAt:valueAt]
			same := inCommon(wanted, rest)
			if same == len(wanted) || same < len(rest) && wanted[same] < rest[same] {
				return place{at, index, same == len(wanted) && same == len(rest), before, common + same}
			}
			before += same
		}
		at = end
	}
	return place{at: at, index: index, before: before}
}

// replace replaces data[from:to] by with. It keeps the spare capacity small, because most of the
// memory of a large state is in pages.
func (p *page) replace(from, to int, with []byte, generation uint64) {
	if from == 0 {
		defer p.setHead()
	}
	size := len(p.data) - (to - from) + len(with)
	if p.generation == generation && size <= cap(p.data) && size >= cap(p.data)/2 {
		p.data = slices.Replace(p.data, from, to, with...)
		return
	}
	data := slices.Grow([]byte(nil), size+size/8)
	p.data, p.generation = append(append(append(data, p.data[:from]...), with...), p.data[to:]...), generation
}

// fits reports whether two pages can be joined without being split again soon.
func fits(a, b *page) bool {
	return a.count+b.count <= pageEntriesMax*3/4 && len(a.data)+len(b.data) <= a.bytesMax()*3/4
}

// pageReader reads the entries of a page in order.
type pageReader struct {
	rest       []byte
	key, value []byte // of the current entry; key is overwritten by next
}

func (r *pageReader) next() bool {
	if len(r.rest) == 0 {
		return false
	}
	common, restAt, valueAt, end := header(r.rest, 0)
	r.key, r.value, r.rest = append(r.key[:common], r.rest[restAt:valueAt]...), r.rest[valueAt:end], r.rest[end:]
	return true
}

// pageWriter makes pages from entries that are added in order.
type pageWriter struct {
	Options
	page
	last []byte // the previous key, and after it the value if entries are hashed
	key  int    // length of that key
}

func (w *pageWriter) add(key, value []byte) {
	if w.count == 0 {
		w.heaviest = math.MinInt64
	}
	w.data = appendEntry(w.data, inCommon(w.last[:w.key], key), key, value)
	w.last, w.key = append(w.last[:0], key...), len(key)
	w.count++
	if w.Hashed {
		w.last = append(w.last, value...)
		w.hash += xxhash.Sum64(w.last)
	}
	if w.Weigh != nil {
		w.heaviest = max(w.heaviest, w.Weigh(w.data[len(w.data)-len(value):]))
	}
}

// take returns the page, and begins the next one.
func (w *pageWriter) take(generation uint64) page {
	p := w.page
	p.data, p.bytes, p.generation = slices.Clone(p.data), int64(len(p.data))+pageOverheadBytes, generation
	p.setHead()
	w.page, w.key = page{data: w.data[:0]}, 0
	return p
}
