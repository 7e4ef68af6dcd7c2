package sorted

import "iter"

// Shared returns the length of the longest prefix that key, which is not in the map, has in common
// with a key that is. Apart from the first keys of pages, the map would store only the rest.
func (m *Map) Shared(key []byte) int {
	if m.count == 0 {
		return 0
	}
	c, p := m.locate(key)
	pages := m.chunks[c].pages
	place := pages[p].find(key)
	switch {
	case place.index < pages[p].count:
		return max(place.before, place.there)
	case p+1 < len(pages):
		return max(place.before, inCommon(key, firstKey(&pages[p+1])))
	case c+1 < len(m.chunks):
		return max(place.before, inCommon(key, firstKey(&m.chunks[c+1].pages[0])))
	}
	return place.before
}

// Coded is an entry, with the length of the prefix that its key has in common with the key before.
type Coded struct {
	Key, Value []byte
	Shared     int
}

// CodedFrom is like From. For the first entry, Shared is 0.
func (m *Map) CodedFrom(start []byte) iter.Seq[Coded] {
	return func(yield func(Coded) bool) {
		var previous []byte
		for key, value := range m.From(start) {
			if !yield(Coded{key, value, inCommon(previous, key)}) {
				return
			}
			previous = append(previous[:0], key...)
		}
	}
}
