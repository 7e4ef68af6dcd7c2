package checker

import (
	"slices"
	"time"

	"tally/jepsen-lite/history"
)

// noTime is the time of a violation that cannot be placed in the history.
const noTime time.Duration = -1

// timeOf returns when a request ended, or when it began if it never did.
func timeOf(o *history.Operation) time.Duration { return max(o.Invoked, o.Returned) }

// timeAt returns the time of the last entry up to an index.
func (l *committedLog) timeAt(index uint64) time.Duration {
	if next := l.after(index); next > 0 {
		return l.entries[next-1].at
	}
	return noTime
}

// place sets the time of an entry from its log time. An entry without one gets that of the last line.
func (r *logReader) place(e *entry) {
	switch {
	case r.began.IsZero():
		e.at = noTime
	case e.command.TimeMs == 0:
		e.at = r.at
	default:
		e.at = time.UnixMilli(e.command.TimeMs).Sub(r.began)
	}
}

// stuckAt returns the time of the first response that the longest linearization cannot explain.
func (p Partition) stuckAt() time.Duration {
	var longest []int
	for _, order := range slices.Concat(p.Info.PartialLinearizations()...) {
		if len(order) > len(longest) {
			longest = order
		}
	}
	first := never
	for i, o := range p.Operations {
		if !slices.Contains(longest, i) {
			first = min(first, time.Duration(o.Return))
		}
	}
	if first == never {
		return noTime
	}
	return first
}
