package archive

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"tally/internal/objstore"
)

// Point is a state of a cluster.
type Point struct {
	Revision uint64    `json:"revision"`
	Time     time.Time `json:"time"` // of the last change
}

func pointAt(revision uint64, timeMs int64) Point {
	return Point{Revision: revision, Time: time.UnixMilli(timeMs).UTC()}
}

// String implements fmt.Stringer.
func (p Point) String() string {
	return fmt.Sprintf("%s (revision %d)", p.Time.Format(time.RFC3339Nano), p.Revision)
}

// Range is a time in which every state can be restored.
type Range struct {
	From Point `json:"from"`
	To   Point `json:"to"`
}

// seriesName matches the folder of a series: the cluster's ID, and from its second series on a number.
var seriesName = regexp.MustCompile(`^([0-9a-f]{32})(?:-([1-9]\d{0,8}))?$`)

func nameOfSeries(clusterID string, number int) string {
	if number == 1 {
		return clusterID
	}
	return fmt.Sprintf("%s-%d", clusterID, number)
}

func numberOfSeries(name string) int {
	_, text, _ := strings.Cut(name, "-")
	number, _ := strconv.Atoi(text) // the first series has none
	return max(1, number)
}

// seriesNames returns the series in an archive.
func seriesNames(files []objstore.File) (names []string) {
	for _, file := range files {
		if seriesName.MatchString(file.Name) {
			names = append(names, file.Name)
		}
	}
	slices.Sort(names)
	return names
}

// series is what a list of a folder has found. Files with other names are ignored.
type series struct {
	name        string   // the folder; "" if the store is the series itself
	bases, logs []object // sorted by their first index
	temporary   []string // the files that a crash has left, or that are being written
	markers     []object
	claims      []int // their numbers, sorted
	storedMs    int64 // the newest time of a file, by the store's clock
}

func listSeries(ctx context.Context, store Store, name string) (*series, error) {
	files, err := store.List(ctx, name)
	return newSeries(name, files), err
}

func newSeries(name string, files []objstore.File) *series {
	s := &series{name: name}
	for _, file := range files {
		o, ok := parseName(file.Name)
		o.bytes = file.Bytes
		if !file.Stored.IsZero() {
			o.storedMs = file.Stored.UnixMilli()
			s.storedMs = max(s.storedMs, o.storedMs)
		}
		number, _ := strconv.Atoi(strings.TrimPrefix(file.Name, objstore.ClaimPrefix)) // 0 for other files
		switch {
		case number > 0 && file.Name == claimName(number):
			s.claims = append(s.claims, number)
		case !ok:
		case strings.HasSuffix(file.Name, objstore.TemporarySuffix):
			s.temporary = append(s.temporary, file.Name)
		case file.Name != o.name():
		case o.kind == kindBase:
			s.bases = append(s.bases, o)
		case o.kind == kindIdle:
			s.markers = append(s.markers, o)
		default:
			s.logs = append(s.logs, o)
		}
	}
	slices.SortFunc(s.bases, byFirst)
	slices.SortFunc(s.logs, byFirst)
	slices.Sort(s.claims)
	return s
}

func byFirst(a, b object) int {
	return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.timeMs, b.timeMs))
}

func (s *series) path(name string) string { return path.Join(s.name, name) }

// objects returns the bases, and then the log objects.
func (s *series) objects() []object { return slices.Concat(s.bases, s.logs) }

// clone returns a series with the same objects.
func (s *series) clone() *series {
	return &series{name: s.name, bases: slices.Clone(s.bases), logs: slices.Clone(s.logs)}
}

// among returns a function that reports whether an object is one of these.
func among(objects []object) func(object) bool {
	ids := make(map[objectID]bool, len(objects))
	for _, o := range objects {
		ids[o.id()] = true
	}
	return func(o object) bool { return ids[o.id()] }
}

// without returns the objects that the other series lacks.
func (s *series) without(other *series) []object {
	return slices.DeleteFunc(s.objects(), among(other.objects()))
}

// drop forgets objects that cannot be used.
func (s *series) drop(objects ...object) {
	dropped := among(objects)
	s.bases, s.logs = slices.DeleteFunc(s.bases, dropped), slices.DeleteFunc(s.logs, dropped)
}

// newest returns the object that ends last, or the zero value.
func newest(objects []object) (last object) {
	for _, o := range objects {
		if o.last > last.last || o.last == last.last && o.timeMs > last.timeMs {
			last = o
		}
	}
	return last
}

// head returns the object with the newest entry of the series, or the zero value.
func (s *series) head() object { return newest([]object{newest(s.bases), newest(s.logs)}) }

// chain returns the fewest log objects that continue after an index without a gap.
func (s *series) chain(after uint64) (chain []object) {
	for rest := s.logs; ; {
		best := object{last: after}
		for ; len(rest) > 0 && rest[0].first <= after+1; rest = rest[1:] {
			if rest[0].last > best.last {
				best = rest[0]
			}
		}
		if best.last == after {
			return chain
		}
		chain, after = append(chain, best), best.last
	}
}

// reach returns the newest state that can be restored from a base.
func (s *series) reach(base object) Point {
	return newest(append(s.chain(base.last), base)).end()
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
	for _, base := range s.bases {
		if last := len(ranges) - 1; last >= 0 && base.last <= ranges[last].To.Revision+1 {
			ranges[last].To = s.reach(base)
		} else {
			ranges = append(ranges, Range{From: base.end(), To: s.reach(base)})
		}
	}
	return ranges
}

// describeRanges returns one indented line for each range, each after a newline.
func (s *series) describeRanges() string {
	text := ""
	for _, r := range s.ranges() {
		text += fmt.Sprintf("\n  from %v to %v", r.From, r.To)
	}
	return cmp.Or(text, "\n  nothing")
}

// findSeries lists all series of a store, which is an archive or one of its series.
func findSeries(ctx context.Context, store Store) ([]*series, error) {
	files, err := store.List(ctx, "")
	if err != nil {
		return nil, err
	}
	all := []*series{newSeries("", files)}
	for _, name := range seriesNames(files) {
		s, err := listSeries(ctx, store, name)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	if all = slices.DeleteFunc(all, func(s *series) bool { return s.head().last == 0 }); len(all) == 0 {
		return nil, errEmpty
	}
	slices.SortStableFunc(all, func(a, b *series) int { return cmp.Compare(a.head().timeMs, b.head().timeMs) })
	return all, nil
}
