package archive

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"sort"
	"strings"
)

// next returns the log object that continues farthest after an index, if there is one.
func (s *series) next(after uint64) (best object, found bool) {
	candidates := sort.Search(len(s.logs), func(i int) bool { return s.logs[i].first > after+1 })
	best = s.farthestOf(candidates)
	if best.last <= after {
		return object{}, false
	}
	return best, true
}

// farthestOf returns the object that ends last among the first count log objects, or the zero value.
// It ignores rejected objects. The answers are kept, because objects overlap and differ greatly in
// length: a search among the neighbors at each step of a chain would take quadratic time.
func (s *series) farthestOf(count int) object {
	for i := len(s.farthest); i < count; i++ {
		s.steps++
		best := s.farthestAt(i - 1)
		if o := s.logs[i]; (best < 0 || o.last > s.logs[best].last) && !s.rejected[o.id()] {
			best = i
		}
		s.farthest = append(s.farthest, best)
	}
	if best := s.farthestAt(count - 1); best >= 0 {
		return s.logs[best]
	}
	return object{}
}

func (s *series) farthestAt(i int) int {
	if i < 0 {
		return -1
	}
	return s.farthest[i]
}

// forgetFarthest discards the answers of farthestOf that depend on a log object.
func (s *series) forgetFarthest(o object) {
	at, _ := slices.BinarySearchFunc(s.logs, o, byName)
	s.farthest = s.farthest[:min(at, len(s.farthest))]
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
