package checker

import (
	"cmp"
	"slices"
	"time"

	"tally/jepsen-lite/history"
)

const (
	gapMaxDefault     = 10 * time.Second
	refusedMaxDefault = 0.2
)

// checkAvailable checks availability during fault-free periods. It bounds the share of failed
// changes, and the longest gap in which a change was pending but none was served. A fault-free
// period starts as soon as the last fault is healed, so it includes recovery.
func checkAvailable(h *history.History, floors Floors) Result {
	result := newResult("available")
	quiet := quietPeriods(h)
	var served []time.Duration // when changes were answered
	for i := range h.Operations {
		if o := &h.Operations[i]; !o.Op.Kind.IsRead() && WasServed(o) {
			served = append(served, o.Returned)
		}
	}
	slices.Sort(served)
	var changes, refused int
	var gap, gapBegan time.Duration
	for i := range h.Operations {
		o := &h.Operations[i]
		if o.Op.Kind.IsRead() || o.Outcome == "" {
			continue
		}
		for _, p := range quiet {
			from, to := max(p.begin, o.Invoked), p.end
			if o.Returned <= from || to <= from {
				continue
			}
			if next, _ := slices.BinarySearch(served, from); next < len(served) {
				to = min(to, served[next])
			}
			if to-from > gap {
				gap, gapBegan = to-from, from
			}
			if o.Invoked >= p.begin && o.Returned <= p.end {
				changes++
				if !WasServed(o) {
					refused++
				}
			}
		}
	}
	if most := cmp.Or(floors.GapMax, gapMaxDefault); gap > most {
		result.violationAt(gapBegan, "without a fault, no change was served for %v: more than %v", gap, most)
	}
	if most := cmp.Or(floors.RefusedMax, refusedMaxDefault); float64(refused) > most*float64(changes) {
		result.violation("without a fault, %d of %d changes were refused: more than %.0f %%", refused, changes, most*100)
	}
	result.Checked = changes
	result.summarize("without a fault, %d of %d changes were refused (%s), and the longest wait for one to be served was %v", refused, changes, percent(refused, changes), gap.Round(time.Millisecond))
	return *result
}

// WasServed reports whether the cluster processed a request. Refusals count as served if the state
// of the cluster is the reason: for example a failed condition, the call limit, or an expired key.
func WasServed(o *history.Operation) bool {
	code := o.Reply.Code
	return o.OK() || o.Outcome == history.TypeFail && (decided(code) || code == "rate_limited" || code == keyExpired || code == keyReused)
}

type period struct{ begin, end time.Duration }

// quietPeriods returns the times without faults.
func quietPeriods(h *history.History) []period {
	var periods []period
	var begin time.Duration
	faults := 0
	for _, f := range h.Faults {
		if f.What.Phase == history.Begin {
			if faults == 0 {
				periods = append(periods, period{begin, f.At})
			}
			faults++
			continue
		}
		if faults--; faults == 0 {
			begin = f.At
		}
	}
	if faults == 0 {
		periods = append(periods, period{begin, h.Duration})
	}
	return periods
}
