package checker

// overdue finds counters and shares that should have expired. Normally, the leader removes them
// within 100 ms. While the disks are nearly full, it does so only every 10 seconds. Log time can
// also jump. So this type counts the consecutive seconds in which something was overdue under one
// leader.
type overdue struct {
	term     uint64
	lookedMs int64
	seconds  map[due]int
}

// overdueSecondsMax is longer than a correct leader ever takes to remove something.
const overdueSecondsMax = 15

// checkOverdue reports counters and shares that stay overdue for too long. It runs at most once per
// second of log time.
func (r *replay) checkOverdue(e *entry) {
	o := &r.overdue
	if o.term != e.term {
		o.term, o.seconds = e.term, nil
	}
	if e.timeMs < o.lookedMs+1000 {
		return
	}
	o.lookedMs = e.timeMs
	seconds := map[due]int{}
	for _, d := range r.state.due(e.timeMs) {
		seconds[d] = o.seconds[d] + 1
		if seconds[d] == overdueSecondsMax {
			r.result.violationAt(e.at, "entry %d: something in %s (%+v) should have expired at log time %d, and it is %d", e.index, d.group, d.share, d.timeMs, e.timeMs)
		}
	}
	o.seconds = seconds
}
