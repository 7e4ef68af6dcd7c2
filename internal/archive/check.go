package archive

import (
	"context"
	"fmt"
	"slices"
)

// Report is the result of replaying a series.
type Report struct {
	Series  string  `json:"series"` // "" if the location is the series itself
	Objects int     `json:"objects"`
	Bytes   int64   `json:"bytes"`
	Ranges  []Range `json:"ranges"`
	// Problems describes the corrupt objects and the gaps.
	Problems []string `json:"problems"`
}

// Check replays every series of an archive, and reports them in the order of their last changes. An
// error means that the store cannot be read.
func Check(ctx context.Context, store Store) ([]Report, error) {
	all, err := findSeries(ctx, store)
	if err != nil {
		return nil, err
	}
	var reports []Report
	for _, s := range all {
		report, err := checkLiveSeries(ctx, store, s)
		if err != nil {
			return nil, err
		}
		reports = append(reports, report)
	}
	return reports, nil
}

// checkLiveSeries checks a series again if its leader has pruned it meanwhile. The deleted objects
// would otherwise count as corrupt.
func checkLiveSeries(ctx context.Context, store Store, s *series) (Report, error) {
	oldest := s.start()
	report, err := checkSeries(ctx, store, s)
	if err != nil || len(report.Problems) == 0 {
		return report, err
	}
	if s, err = listSeries(ctx, store, s.name); err != nil || s.start() <= oldest {
		return report, err
	}
	return checkSeries(ctx, store, s)
}

func checkSeries(ctx context.Context, store Store, s *series) (Report, error) {
	report := Report{Series: s.name, Problems: []string{}}
	for _, o := range slices.Concat(s.bases, s.logs) {
		report.Objects++
		report.Bytes += o.bytes
	}
	head := s.head()
	r := &reader{store: store, series: s}
	if err := r.replayAll(ctx); err != nil {
		return Report{}, err
	}
	for _, problem := range r.problems {
		report.Problems = append(report.Problems, problem.Error())
	}
	report.Ranges = append([]Range{}, s.ranges()...)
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

// replayAll loads every base, and applies the entries after it. Where the entries lead to the next
// base, both must have the same state.
func (r *reader) replayAll(ctx context.Context) error {
	var current *replay // nil after an error
	for _, base := range slices.Clone(r.series.bases) {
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
