package archive

import (
	"context"
	"fmt"
	"time"
)

// Report is the result of replaying a series.
type Report struct {
	Series  string  `json:"series"` // "" if the location is the series itself
	Objects int     `json:"objects"`
	Bytes   int64   `json:"bytes"`
	Ranges  []Range `json:"ranges"`
	// CompleteAt is the last time at which the series is known to have had every change.
	CompleteAt time.Time `json:"completeAt"`
	// Problems describes the corrupt objects and the gaps.
	Problems []string `json:"problems"`
}

// Check replays every series of an archive, and reports them with the newest last. An error means
// that the store cannot be read.
func Check(ctx context.Context, store Store, progress Progress) ([]Report, error) {
	store = &retrying{Store: store}
	all, err := findSeries(ctx, store)
	if err != nil {
		return nil, err
	}
	var reports []Report
	for _, s := range all {
		report, err := checkLiveSeries(ctx, store, s, progress)
		if err != nil {
			return nil, err
		}
		reports = append(reports, report)
	}
	return reports, nil
}

// checkLiveSeries checks a series again if its leader has pruned it meanwhile. The deleted objects
// would otherwise count as corrupt.
func checkLiveSeries(ctx context.Context, store Store, s *series, progress Progress) (Report, error) {
	oldest := s.start()
	report, err := checkSeries(ctx, store, s, progress)
	if err != nil || len(report.Problems) == 0 {
		return report, err
	}
	if s, err = listSeries(ctx, store, s.name, len(s.logs)); err != nil || s.start() <= oldest {
		return report, err
	}
	return checkSeries(ctx, store, s, progress)
}

func checkSeries(ctx context.Context, store Store, s *series, progress Progress) (Report, error) {
	report := Report{Series: s.name, Problems: []string{}}
	for o := range s.objects() {
		report.Objects++
		report.Bytes += o.bytes
	}
	head := s.head()
	r := &reader{store: store, series: s, progress: progress, total: report.Bytes}
	if err := r.replayAll(ctx); err != nil {
		return Report{}, err
	}
	s.dropRejected()
	for _, problem := range r.problems {
		report.Problems = append(report.Problems, problem.Error())
	}
	report.Ranges = append([]Range{}, s.ranges()...)
	report.CompleteAt = s.completeAt(time.Now())
	for i, one := range report.Ranges {
		if i+1 < len(report.Ranges) {
			report.Problems = append(report.Problems, fmt.Sprintf("there is a gap between %v and %v", one.To, report.Ranges[i+1].From))
		}
	}
	if end := s.end(); end < head.last {
		report.Problems = append(report.Problems, fmt.Sprintf("the changes after revision %d cannot be restored, although the series ends at %v", end, head.end()))
	}
	return report, nil
}

// completeAt returns the time of the last change, or of a later marker that says that none followed.
func (s *series) completeAt(now time.Time) time.Time {
	last := s.head()
	if marker := newest(s.markers); marker.last == last.last {
		last = marker
	}
	return time.UnixMilli(last.pastMs(now.UnixMilli())).UTC()
}

// replayAll loads every base, and applies the entries after it. Where the entries lead to the next
// base, both must have the same state.
func (r *reader) replayAll(ctx context.Context) error {
	var current *replay // nil after an error
	for _, base := range r.series.bases {
		expected := ""
		if current != nil && current.reached <= base.last {
			state, err := current.run(ctx, Until{Revision: base.last})
			switch {
			case isUnusable(err):
				current = nil
			case err != nil:
				return err
			case state != nil:
				expected = state.Hash
				state.Release()
			}
		}
		next, err := r.load(ctx, base)
		if hash := next.machine.StateHash().Hash; err == nil && expected != "" && hash != expected {
			err = r.reject(base, fmt.Errorf("it has the state hash %s, but the entries before it lead to %s", hash, expected))
		}
		if err == nil {
			current = next
		} else if !isUnusable(err) {
			return err
		}
	}
	if current == nil {
		return nil
	}
	if _, err := current.run(ctx, Until{}); !isUnusable(err) {
		return err
	}
	return nil
}
