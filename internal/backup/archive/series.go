package archive

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"tally/internal/backup/objstore"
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
//
// A busy week has hundreds of thousands of objects. Snapshots therefore share them: once a series is
// sorted, its slices are only appended to or replaced.
type series struct {
	name        string   // the folder; "" if the store is the series itself
	bases, logs []object // sorted by byName
	temporary   []string // the files that a crash has left, or that are being written
	markers     []object
	claims      []int // their numbers, sorted
	storedMs    int64 // the newest time of a file, by the store's clock

	rejected map[objectID]bool // see reject
	farthest []int             // farthest[i] is the position of farthestOf(i+1), or -1; filled on demand, never shared
	steps    int               // how many objects next has examined; tests limit this work
}

// spareLogs is the room for log objects that are uploaded during a listing.
const spareLogs = 256

// listSeries lists a folder. logs is about how many log objects it has, or 0 if that is unknown.
func listSeries(ctx context.Context, store Store, name string, logs int) (*series, error) {
	s := &series{name: name, logs: make([]object, 0, logs+spareLogs)}
	err := objstore.Walk(ctx, store, name, s.addFile)
	s.sort()
	return s, err
}

// listHead is series.head for a folder. It reads only names, which is much quicker in a directory.
func listHead(ctx context.Context, store Store, folder string) (head object, err error) {
	err = objstore.WalkNames(ctx, store, folder, func(name string) {
		if o, rest, ok := parseName(name); ok && rest == "" && o.kind != kindIdle {
			head = newest([]object{head, o})
		}
	})
	return head, err
}

func newSeries(name string, files []objstore.File) *series {
	s := &series{name: name}
	for _, file := range files {
		s.addFile(file)
	}
	s.sort()
	return s
}

// addFile adds a file of a listing. The caller sorts the series afterwards.
func (s *series) addFile(file objstore.File) {
	o, rest, ok := parseName(file.Name)
	o.bytes = file.Bytes
	if !file.Stored.IsZero() {
		o.storedMs = file.Stored.UnixMilli()
		s.storedMs = max(s.storedMs, o.storedMs)
	}
	switch {
	case !ok:
		number, _ := strconv.Atoi(strings.TrimPrefix(file.Name, objstore.ClaimPrefix)) // 0 for other files
		if number > 0 && file.Name == claimName(number) {
			s.claims = append(s.claims, number)
		}
	case strings.HasSuffix(rest, objstore.TemporarySuffix):
		s.temporary = append(s.temporary, file.Name)
	case rest != "":
	case o.kind == kindBase:
		s.bases = append(s.bases, o)
	case o.kind == kindIdle:
		s.markers = append(s.markers, o)
	default:
		s.logs = append(s.logs, o)
	}
}

func (s *series) sort() {
	slices.SortFunc(s.bases, byName)
	slices.SortFunc(s.logs, byName)
	slices.Sort(s.claims)
}

// byName orders the objects of one kind, above all by their first index.
func byName(a, b object) int {
	if a.first != b.first {
		return cmp.Compare(a.first, b.first)
	}
	return cmp.Or(cmp.Compare(a.timeMs, b.timeMs), cmp.Compare(a.last, b.last), cmp.Compare(a.mark, b.mark))
}

func (s *series) path(name string) string { return path.Join(s.name, name) }

// objects yields the bases, and then the log objects.
func (s *series) objects() iter.Seq[object] {
	return func(yield func(object) bool) {
		for _, objects := range [][]object{s.bases, s.logs} {
			for _, o := range objects {
				if !yield(o) {
					return
				}
			}
		}
	}
}

// snapshot returns a series with the same objects, without copying them.
func (s *series) snapshot() *series {
	return &series{name: s.name, bases: slices.Clip(s.bases), logs: slices.Clip(s.logs)}
}

func (s *series) has(o object) bool {
	objects := s.logs
	if o.kind == kindBase {
		objects = s.bases
	}
	_, found := slices.BinarySearchFunc(objects, o, byName)
	return found
}

// without returns the objects that the other series lacks.
func (s *series) without(other *series) (objects []object) {
	for o := range s.objects() {
		if !other.has(o) {
			objects = append(objects, o)
		}
	}
	return objects
}

// add adds a base or a log object.
func (s *series) add(o object) {
	if o.kind == kindBase {
		s.bases = inserted(s.bases, o)
		return
	}
	s.forgetFarthest(o)
	s.logs = inserted(s.logs, o)
}

// inserted returns sorted objects with one more. It does not move the elements of its argument.
func inserted(objects []object, o object) []object {
	at, _ := slices.BinarySearchFunc(objects, o, byName)
	if at == len(objects) {
		return append(objects, o)
	}
	return slices.Concat(objects[:at], []object{o}, objects[at:])
}

// drop forgets objects. It copies the others, so call it once for many objects.
func (s *series) drop(unwanted func(object) bool) {
	for _, objects := range []*[]object{&s.bases, &s.logs} {
		if slices.ContainsFunc(*objects, unwanted) {
			*objects = slices.DeleteFunc(slices.Clone(*objects), unwanted)
			s.farthest = nil
		}
	}
}

// among returns a function that reports whether an object is one of these.
func among(objects []object) func(object) bool {
	var set series
	for _, o := range slices.SortedFunc(slices.Values(objects), byName) {
		set.add(o)
	}
	return set.has
}

// reject keeps an unusable object out of all chains. It stays in the series until dropRejected.
func (s *series) reject(o object) {
	if s.rejected == nil {
		s.rejected = map[objectID]bool{}
	}
	s.rejected[o.id()] = true
	if o.kind == kindLog {
		s.forgetFarthest(o)
	}
}

func (s *series) dropRejected() {
	s.drop(func(o object) bool { return s.rejected[o.id()] })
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

// findSeries lists all series of a store, which is an archive or one of its series. The newest is last.
func findSeries(ctx context.Context, store Store) ([]*series, error) {
	files, err := store.List(ctx, "")
	if err != nil {
		return nil, err
	}
	all := []*series{newSeries("", files)}
	for _, name := range seriesNames(files) {
		s, err := listSeries(ctx, store, name, 0)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	if all = slices.DeleteFunc(all, func(s *series) bool { return s.head().last == 0 }); len(all) == 0 {
		return nil, errEmpty
	}
	// Log time that was ahead of the store's clock does not count, because the series that a reset of
	// the time abandons would otherwise end after the live one.
	endMs := func(s *series) int64 {
		head := s.head()
		return head.pastMs(head.storedMs)
	}
	slices.SortStableFunc(all, func(a, b *series) int { return cmp.Compare(endMs(a), endMs(b)) })
	return all, nil
}
