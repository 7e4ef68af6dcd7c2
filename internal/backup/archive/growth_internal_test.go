package archive

import (
	"context"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"testing"

	"tally/internal/backup/objstore"
)

// emptied is a Store whose files have all vanished since they were listed.
type emptied struct{ Store }

func (emptied) Get(context.Context, string) (io.ReadCloser, error) { return nil, fs.ErrNotExist }

func TestWorkIsLinearInTheObjects(t *testing.T) {
	const logs, logsPerBase, stepsPerLog = 2000, 10, 4
	var files []objstore.File
	for i := uint64(1); i <= logs; i++ {
		files = append(files, objstore.File{Name: object{kind: kindLog, first: 100*i + 1, last: 100*i + 100}.name()})
		if i%logsPerBase == 1 {
			files = append(files, objstore.File{Name: object{kind: kindBase, first: 100 * i, last: 100 * i}.name()})
		}
	}
	// A burst leaves an object that is much longer than the others, and a merged object contains others.
	burst := object{kind: kindLog, first: 100*logs + 101, last: 200 * logs}
	merged := object{kind: kindLog, first: 101, last: 50 * logs}
	files = append(files, objstore.File{Name: burst.name()}, objstore.File{Name: merged.name()})
	for name, work := range map[string]func(*series){
		"ranges without the merged object": func(s *series) {
			s.ranges()
			s.reject(merged)
			s.ranges()
		},
		"ranges": func(s *series) { s.ranges() },
		"the first step from each base": func(s *series) {
			for _, base := range s.bases {
				s.next(base.last)
			}
		},
		"a restore that tries each base": func(s *series) {
			r := &reader{store: emptied{}, series: s}
			if _, err := r.read(t.Context(), Until{}, s.head().last); err != nil || len(r.problems) != logs/logsPerBase {
				t.Errorf("got %d problems, %v", len(r.problems), err)
			}
		},
	} {
		s := newSeries("", files)
		work(s)
		if s.steps == 0 || s.steps > stepsPerLog*logs {
			t.Errorf("%s: %d steps for %d log objects", name, s.steps, logs)
		}
	}
}

// The objects overlap, contain each other, leave gaps, and arrive in any order.
func TestRangesHaveExactlyTheRestorableStates(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var s series
		for range 16 {
			first := 1 + random.Uint64N(60)
			if random.IntN(4) == 0 {
				s.add(object{kind: kindBase, first: first, last: first})
			} else {
				s.add(object{kind: kindLog, first: first, last: first + random.Uint64N(12)})
			}
		}
		ranges, want := s.ranges(), false
		for at := range uint64(80) {
			has := func(o object) bool { return o.first <= at && at <= o.last }
			want = slices.ContainsFunc(s.bases, has) || want && slices.ContainsFunc(s.logs, has)
			if got := slices.ContainsFunc(ranges, func(r Range) bool { return r.From.Revision <= at && at <= r.To.Revision }); got != want {
				t.Fatalf("revision %d: got %t from %v for %+v", at, got, ranges, s)
			}
		}
	}
}

func TestNextFollowsChangesOfTheSeries(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 200 {
		var s series
		for range 40 {
			switch first := 1 + random.Uint64N(40); {
			case len(s.logs) == 0 || random.IntN(3) > 0:
				s.add(object{kind: kindLog, first: first, last: first + random.Uint64N(12)})
			case random.IntN(3) > 0:
				s.reject(s.logs[random.IntN(len(s.logs))])
			default:
				s.dropRejected()
			}
			after := random.Uint64N(50)
			var want object
			for _, o := range s.logs {
				if o.first <= after+1 && o.last > max(after, want.last) && !s.rejected[o.id()] {
					want = o
				}
			}
			if got, found := s.next(after); got != want || found != (want.last > 0) {
				t.Fatalf("after %d: got %+v, want %+v of %+v", after, got, want, s)
			}
		}
	}
}

func TestSnapshotDoesNotChange(t *testing.T) {
	log := func(index uint64) object { return object{kind: kindLog, first: index, last: index} }
	for name, change := range map[string]func(*series){
		"append": func(s *series) { s.add(log(5)) },
		"insert": func(s *series) { s.add(log(3)) },
		"drop":   func(s *series) { s.drop(among([]object{log(2)})) },
	} {
		s := &series{logs: append(make([]object, 0, 8), log(2), log(4))}
		snapshot := s.snapshot()
		change(s)
		if len(s.logs) == 2 || !slices.Equal(snapshot.logs, []object{log(2), log(4)}) {
			t.Errorf("%s: the series has %v, and its snapshot %v", name, s.logs, snapshot.logs)
		}
	}
}
