package status

import (
	"slices"
	"sync/atomic"
	"time"
)

const (
	// restartsWindow is how long a restart is remembered, as in the alert TallyNodeRestarts.
	restartsWindow = 30 * time.Minute
	// restartsMax limits the remembered restarts of each member.
	restartsMax = 10
)

// Restarts remembers when members have recently restarted. The members pass these times on to each
// other, because a node that crashes forgets them.
type Restarts struct {
	times atomic.Pointer[map[string][]int64]
}

// Times returns message.NodeInfo.Restarts. The caller must not change it.
func (r *Restarts) Times() map[string][]int64 {
	if times := r.times.Load(); times != nil {
		return *times
	}
	return nil
}

// Begin records the restart of this node. Call it before the first round.
func (r *Restarts) Begin(self string, now time.Time) {
	r.times.Store(&map[string][]int64{self: {now.UnixMilli()}})
}

// Observe merges what the members have reported in a round, and forgets old restarts.
func (r *Restarts) Observe(view View) {
	isOld := func(ms int64) bool {
		return time.UnixMilli(view.Self.ClockMs).Sub(time.UnixMilli(ms)).Abs() > restartsWindow
	}
	merged := map[string][]int64{}
	for _, id := range view.Self.Members {
		times := slices.Clone(r.Times()[id])
		for _, answer := range view.Answers {
			times = append(times, answer.Restarts[id]...)
		}
		slices.Sort(times)
		times = slices.DeleteFunc(slices.Compact(times), isOld)
		if len(times) > 0 {
			merged[id] = times[max(0, len(times)-restartsMax):]
		}
	}
	r.times.Store(&merged)
}
