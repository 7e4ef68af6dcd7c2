package archive

import (
	"cmp"
	"fmt"
	"iter"
	"sort"
	"strings"
)

// next returns the log object that continues farthest after an index, if there is one.
func (s *series) next(after uint64) (best object, found bool) {
	// Objects can overlap, but those before start are too short to reach the index.
	start := sort.Search(len(s.logs), func(i int) bool { return s.logs[i].first+s.span > after })
	for _, o := range s.logs[start:] {
		s.steps++
		if o.first > after+1 {
			break
		}
		if o.last > max(after, best.last) && !s.rejected[o.id()] {
			best, found = o, true
		}
	}
	return best, found
}

// chain yields the fewest log objects that continue after an index without a gap.
func (s *series) chain(after uint64) iter.Seq[object] {
	return func(yield func(object) bool) {
		o, found := s.next(after)
		for found && yield(o) {
			o, found = s.next(o.last)
		}
	}
}

// reach returns the newest state that can be restored from a base.
func (s *series) reach(base object) Point {
	last := base
	for o := range s.chain(base.last) {
		last = o
	}
	return last.end()
}

// start returns the oldest revision that can be restored, or 0.
func (s *series) start() uint64 {
	if len(s.bases) == 0 {
		return 0
	}
	return s.bases[0].last
}

// end returns the newest revision that can be restored, or 0.
func (s *series) end() uint64 {
	if len(s.bases) == 0 {
		return 0
	}
	return s.reach(newest(s.bases)).Revision
}

// ranges returns what can be restored if all objects are intact, oldest first.
func (s *series) ranges() (ranges []Range) {
	var end Point // of the last range
	for _, base := range s.bases {
		if base.last < end.Revision {
			continue // its chain was already followed
		}
		if len(ranges) == 0 || base.last > end.Revision+1 {
			ranges = append(ranges, Range{From: base.end()})
		}
		end = s.reach(base)
		ranges[len(ranges)-1].To = end
	}
	return ranges
}

// describeRanges returns one indented line for each range, each after a newline.
func (s *series) describeRanges() string {
	var text strings.Builder
	for _, r := range s.ranges() {
		fmt.Fprintf(&text, "\n  from %v to %v", r.From, r.To)
	}
	return cmp.Or(text.String(), "\n  nothing")
}
