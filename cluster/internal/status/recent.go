package status

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tally/cluster/internal/message"
)

const (
	// recentWindow is how long an event is remembered, as in the alert TallyNodeRestarts.
	recentWindow = 30 * time.Minute
	// recentMax limits the remembered events of each member.
	recentMax = 10
)

// Recent remembers when one kind of event, such as a restart, has happened to each member. The
// members pass these times on to each other, because a node that crashes forgets them.
type Recent struct {
	mu    sync.Mutex // for changes
	times atomic.Pointer[map[string][]int64]
}

// Times returns Unix milliseconds by member ID. The caller must not change them.
func (r *Recent) Times() map[string][]int64 {
	if times := r.times.Load(); times != nil {
		return *times
	}
	return nil
}

// Add records an event of a member.
func (r *Recent) Add(id string, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	times := map[string][]int64{}
	maps.Copy(times, r.Times())
	times[id] = append(slices.Clone(times[id]), now.UnixMilli())
	r.times.Store(&times)
}

// MergeRecent adds the events that the members have reported in a round, and forgets old ones.
func (e *Exchange) MergeRecent(view View) {
	e.Restarts.merge(view, restartsOf)
	e.Handovers.merge(view, handoversOf)
	e.Resignations.merge(view, resignationsOf)
}

// hearResignations takes them from a request, because a leader that stops is gone before the next round.
func (e *Exchange) hearResignations(self, other message.NodeInfo) {
	view := View{Self: self, Answers: map[string]message.NodeInfo{other.ID: other}}
	e.Resignations.merge(view, resignationsOf)
}

func restartsOf(info message.NodeInfo) map[string][]int64     { return info.Restarts }
func handoversOf(info message.NodeInfo) map[string][]int64    { return info.Handovers }
func resignationsOf(info message.NodeInfo) map[string][]int64 { return info.Resignations }

func (r *Recent) merge(view View, reported func(message.NodeInfo) map[string][]int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	isOld := func(ms int64) bool {
		return time.UnixMilli(view.Self.ClockMs).Sub(time.UnixMilli(ms)).Abs() > recentWindow
	}
	merged := map[string][]int64{}
	for _, id := range view.Self.Members {
		times := slices.Clone(r.Times()[id])
		for _, answer := range view.Answers {
			times = append(times, reported(answer)[id]...)
		}
		slices.Sort(times)
		times = slices.DeleteFunc(slices.Compact(times), isOld)
		if len(times) > 0 {
			merged[id] = times[max(0, len(times)-recentMax):]
		}
	}
	r.times.Store(&merged)
}
