package sorted

import "bytes"

// SeekSuffix stops after suffixPagesMax pages, which bounds its time. It also stops after suffixRunMax
// keys in a row that share as many bytes with their predecessors as start has, because its caller can
// probably jump over the rest of such a run.
const (
	suffixPagesMax = 16
	suffixRunMax   = 96
)

// SeekSuffix returns a key that is not less than start, and skips no key that ends with suffix. It
// returns nil if it has skipped all remaining keys. The suffix must not be empty.
//
// The result need not end with suffix, so the caller must check it. SeekSuffix is fast because it
// decodes no keys: it skips an entry if the bytes that the page stores for it rule out the suffix.
func (m *Map) SeekSuffix(start, suffix []byte) (key []byte) {
	if m.count == 0 {
		return nil
	}
	c, p := m.locate(start)
	place := m.chunks[c].pages[p].find(start)
	at, index, run, last := place.at, place.index, 0, suffix[len(suffix)-1]
	for pages := 0; ; pages++ {
		for data := m.chunks[c].pages[p].data; at < len(data); index++ {
			common, restAt, valueAt, end := header(data, at)
			if run++; common < len(start) && at > 0 { // the first key of a page shares nothing
				run = 0
			}
			// A key is greater than its predecessor, so the page stores at least its last byte.
			mayMatch := data[valueAt-1] == last && bytes.HasSuffix(suffix, data[max(restAt, valueAt-len(suffix)):valueAt])
			if mayMatch || pages == suffixPagesMax || run > suffixRunMax {
				return m.cursorAt(c, p, index+1).key
			}
			at = end
		}
		if p, at, index = p+1, 0, 0; p == len(m.chunks[c].pages) {
			if c, p = c+1, 0; c == len(m.chunks) {
				return nil
			}
		}
	}
}
