package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"tally/fsm"
)

var errEmpty = errors.New("there is no archive; check the location, which is the backup-to of the nodes")

// State is a verified state from an archive.
type State struct {
	frozen *fsm.Frozen
	// Reached is this state, and End the newest one in the series.
	Reached, End Point
	// Warning says why this may not be the state that was meant, or is "".
	Warning string
}

// Backup returns the state in the form of a backup file. The caller closes it.
func (s *State) Backup() io.ReadCloser {
	reader, writer := io.Pipe()
	go func() { writer.CloseWithError(s.frozen.Write(writer)) }() // closing the reader ends this
	return reader
}

// Read returns a state of the only series in the store. If it cannot, the error says what can be
// restored. It never returns an earlier state in place of one that is lost.
func Read(ctx context.Context, store Store, until Until, progress Progress) (*State, error) {
	r := &reader{store: &retrying{Store: store}, progress: progress}
	return r.readState(ctx, until)
}

func (r *reader) readState(ctx context.Context, until Until) (*State, error) {
	all, err := findSeries(ctx, r.store)
	if err != nil {
		return nil, err
	}
	if len(all) > 1 {
		var text strings.Builder
		for _, s := range all {
			text.WriteString("\n" + s.name + s.describeRanges())
		}
		return nil, fmt.Errorf("the archive has %d series; choose one by adding /SERIES to its location (check the times and revisions, because the last series may belong to an abandoned cluster):%s", len(all), text.String())
	}
	r.series = all[0]
	until, warning := until.resolve(r.series, time.Now())
	head := r.series.head()
	frozen, err := r.read(ctx, until, head.last)
	switch {
	case err != nil:
		return nil, err
	case frozen != nil:
		return &State{frozen: frozen, Reached: pointAt(frozen.Index, frozen.TimeMs), End: head.end(), Warning: warning}, nil
	case len(r.problems) > 0:
		err = errors.Join(r.problems...)
	case until == Until{}:
		err = fmt.Errorf("the series ends at %v, but it has a gap before that, and no later base backup", head.end())
	case until.includes(head.last, head.timeMs):
		err = errors.New("the archive does not have the state at that time or revision; if the cluster is running, try again after its next upload (--backup-interval)")
	default:
		err = errors.New("the archive does not have the state at that time or revision")
	}
	r.series.dropRejected()
	return nil, fmt.Errorf("%w\nWith --until, you can restore:%s", err, r.series.describeRanges())
}

// Newest returns the newest series, and its end. It reads only the names of objects.
// The result is the zero value if there is no archive.
func Newest(ctx context.Context, store Store) (series string, end Point, err error) {
	all, err := findSeries(ctx, store)
	if errors.Is(err, errEmpty) {
		return "", Point{}, nil
	}
	if err != nil {
		return "", Point{}, err
	}
	last := all[len(all)-1]
	return last.name, last.head().end(), nil
}

// read returns the selected state, or nil if the series lacks it. head is its newest entry.
func (r *reader) read(ctx context.Context, until Until, head uint64) (*fsm.Frozen, error) {
	unplanned := head // the last entry that r.total does not count yet
	for _, base := range slices.Backward(r.series.bases) {
		if !until.includes(base.last, base.timeMs) || r.observed.isMissedBy(base) {
			continue
		}
		r.plan(base, unplanned, until)
		unplanned = base.last
		p, err := r.load(ctx, base)
		if isUnusable(err) {
			continue // an older base may lead to the same state
		}
		if err != nil {
			return nil, err
		}
		state, err := p.run(ctx, until)
		switch {
		case isUnusable(err):
			return nil, nil
		case err != nil || state != nil:
			return state, err
		case until.Revision == 0 && p.reached == head:
			return p.machine.Freeze()
		case !until.Time.IsZero() && until.Time.UnixMilli() == p.machine.TimeMs(): // the end of a range
			return p.machine.Freeze()
		}
		return nil, nil
	}
	return nil, nil
}
