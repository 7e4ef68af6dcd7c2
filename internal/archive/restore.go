package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"tally/fsm"
)

var errEmpty = errors.New("there is no archive; check the location, which is the backup-to of the nodes")

// Until selects a state: the last one at a revision or at a time. The zero value selects the newest.
type Until struct {
	Revision uint64
	Time     time.Time
}

// ParseUntil reads a revision, or a time with its zone.
func ParseUntil(text string) (Until, error) {
	if revision, err := strconv.ParseUint(text, 10, 64); err == nil && revision > 0 {
		return Until{Revision: revision}, nil
	}
	if at, err := time.Parse(time.RFC3339Nano, text); err == nil && !at.IsZero() {
		return Until{Time: at}, nil
	}
	return Until{}, fmt.Errorf("%q is neither a revision nor a time with seconds and a zone, such as 2030-01-01T14:02:00Z or 2030-01-01T15:02:00+01:00", text)
}

// includes reports whether a change is part of the selected state.
func (u Until) includes(revision uint64, timeMs int64) bool {
	return (u.Revision == 0 || revision <= u.Revision) && (u.Time.IsZero() || timeMs <= u.Time.UnixMilli())
}

// count returns how many of the entries precede the first one that is not included.
func (u Until) count(entries []raft.Log) int {
	for i := range entries {
		if !u.includes(entries[i].Index, fsm.TimeOf(&entries[i])) {
			return i
		}
	}
	return len(entries)
}

// State is a verified state from an archive.
type State struct {
	frozen *fsm.Frozen
	// End is the newest state in the series.
	End Point
}

// Backup returns the state in the form of a backup file. The caller closes it.
func (s *State) Backup() io.ReadCloser {
	reader, writer := io.Pipe()
	go func() { writer.CloseWithError(s.frozen.Write(writer)) }() // closing the reader ends this
	return reader
}

// Read returns a state of the only series in the store. If it cannot, the error says what can be
// restored. It never returns an earlier state in place of one that is lost.
func Read(ctx context.Context, store Store, until Until) (*State, error) {
	all, err := findSeries(ctx, store)
	if err != nil {
		return nil, err
	}
	if len(all) > 1 {
		text := ""
		for _, s := range all {
			text += "\n" + s.name + s.describeRanges()
		}
		return nil, fmt.Errorf("the archive has %d series; choose one by adding /SERIES to its location:%s", len(all), text)
	}
	r := &reader{store: store, series: all[0]}
	head := r.series.head()
	frozen, err := r.read(ctx, until, head.last)
	switch {
	case err != nil:
		return nil, err
	case frozen != nil:
		return &State{frozen: frozen, End: head.end()}, nil
	case len(r.problems) > 0:
		err = errors.Join(r.problems...)
	case until == Until{}:
		err = fmt.Errorf("the series ends at %v, but it has a gap before that, and no later base", head.end())
	case until.includes(head.last, head.timeMs):
		err = errors.New("the archive does not have that state; if the cluster is running, try again after its next upload (--backup-interval)")
	default:
		err = errors.New("the archive does not have that state")
	}
	return nil, fmt.Errorf("%w\nWith --until, you can restore:%s", err, r.series.describeRanges())
}

// read returns the selected state, or nil if the series lacks it. head is its newest entry.
func (r *reader) read(ctx context.Context, until Until, head uint64) (*fsm.Frozen, error) {
	for _, base := range slices.Backward(slices.Clone(r.series.bases)) {
		if !until.includes(base.last, base.timeMs) {
			continue
		}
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
