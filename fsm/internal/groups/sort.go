package groups

import (
	"slices"
	"strings"
)

// radixSortMin is the number of groups from which a pass of radix sort is faster than comparing.
const radixSortMin = 24

// sorter sorts the groups of a shard by ID, with a radix sort that begins at the first byte. IDs
// have long prefixes in common, which a comparison sort would read again and again.
type sorter struct {
	ids   []string
	order []uint32 // positions in ids
	spare []uint32
}

// sort returns the positions of the groups in the order of their IDs, valid until the next call.
func (s *sorter) sort(groups []Group) []uint32 {
	s.ids, s.order = s.ids[:0], s.order[:0]
	for i, g := range groups {
		s.ids = append(s.ids, g.ID())
		s.order = append(s.order, uint32(i))
	}
	s.sortFrom(s.order, 0)
	return s.order
}

// sortFrom sorts a part of s.order whose IDs are equal in their first depth bytes.
func (s *sorter) sortFrom(part []uint32, depth int) {
	if len(part) < radixSortMin {
		slices.SortFunc(part, func(a, b uint32) int { return strings.Compare(s.ids[a], s.ids[b]) })
		return
	}
	depth = s.commonBytes(part, depth)
	var counts, next [257]uint32
	for _, i := range part {
		counts[bucketOf(s.ids[i], depth)]++
	}
	total := uint32(0)
	for bucket, count := range &counts {
		next[bucket] = total
		total += count
	}
	s.spare = append(s.spare[:0], part...)
	for _, i := range s.spare {
		bucket := bucketOf(s.ids[i], depth)
		part[next[bucket]] = i
		next[bucket]++
	}
	for bucket := 1; bucket < len(counts); bucket++ {
		if counts[bucket] > 1 {
			s.sortFrom(part[next[bucket-1]:next[bucket]], depth+1)
		}
	}
}

// commonBytes returns the length of the prefix that the IDs of part share, which is at least depth.
func (s *sorter) commonBytes(part []uint32, depth int) int {
	common := s.ids[part[0]][depth:]
	for i := 1; i < len(part) && common != ""; i++ {
		for !strings.HasPrefix(s.ids[part[i]][depth:], common) {
			common = common[:len(common)-1]
		}
	}
	return depth + len(common)
}

// bucketOf returns 0 if id ends at depth, and otherwise its byte there plus 1.
func bucketOf(id string, depth int) int {
	if depth == len(id) {
		return 0
	}
	return int(id[depth]) + 1
}
