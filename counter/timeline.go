package counter

import (
	"math/big"
	"time"
)

// Limits of a timeline.
const (
	TimelineStepsMax = 1500
	// TimelineKeysMax is more than a group can have at once, because counters come and go.
	TimelineKeysMax    = 2 * GroupCountersMax
	TimelineChangesMax = 1000
	// TimelineTimeout is how long a node may read its history for one request. It is below the minute
	// after which many proxies give up.
	TimelineTimeout = 50 * time.Second
)

// DefaultTimelineStep is the step of a timeline that names none.
const DefaultTimelineStep = time.Minute

// TimelineQuery selects a part of a group's past. Either Since or Last is required.
type TimelineQuery struct {
	// Since is when the first step begins.
	Since time.Time
	// Last replaces Since: the first step begins this long before the cluster's time.
	Last time.Duration
	// Until is the end of the range, and is not part of it. The zero value, or a time in the future,
	// means the cluster's time.
	Until time.Time
	// Step is a whole number of seconds. 0 means DefaultTimelineStep. The last step can be shorter.
	Step time.Duration
	// Keys names the counters. Nil means all.
	Keys []string
	// Changes is how many of the range's newest changes to return.
	Changes int
	// Types limits Timeline.Changes and Timeline.ChangeCount to some of Set, Increase, Decrease and
	// Delete. Nil means all four. It does not affect the points.
	Types []Kind
}

// ParseChangeType returns the kind for a word that can be in TimelineQuery.Types.
func ParseChangeType(word string) (Kind, *Error) {
	switch kind, _ := ParseKind(word); kind {
	case Set, Increase, Decrease, Delete:
		return kind, nil
	}
	return 0, Errorf(InvalidRequest, "the type of a change must be set, increase, decrease or delete")
}

// Timeline is the past of a group's counters, as a consumer of the change feed would compute it.
type Timeline struct {
	Group string
	// Revision is that of the newest write which the timeline takes into account.
	Revision     uint64
	Since, Until time.Time
	Step         time.Duration
	// Counters has the counters that exist now, or have changed since Since, by key.
	Counters map[string]CounterTimeline
	// ChangeCount is the number of changes in the range, and Changes has the newest of them, newest first.
	ChangeCount int64
	Changes     []Event
	// NamesHidden is true if Changes lacks users and contributors, because the caller may not see them.
	NamesHidden bool
}

// CounterTimeline is the past of one counter. While a counter does not exist, its value is 0.
type CounterTimeline struct {
	// Start is the value at Timeline.Since. It is nil if the first change after that is a set or a
	// delete from below cluster level 10, whose event lacks the previous value. Points then begins with the
	// step of that change.
	Start *int64
	// Peak is the greatest High of the points, or 0 if there are none. If Start is nil, the counter may
	// have been higher before the first point.
	Peak   int64
	Points []Point
}

// HasPeak reports whether Peak says anything about the counter. It does not if the start is unknown and
// no point is above 0, as after the delete of a counter that may have had any value.
func (c CounterTimeline) HasPeak() bool { return c.Start != nil || c.Peak > 0 }

// Point is one counter in one step.
type Point struct {
	// Time is when the step begins.
	Time time.Time
	// Value is the value at the end of the step. High is the highest value at its start, or after any
	// of its revisions.
	Value, High int64
	// Added and Removed are the sums of the increases and of the decreases, which can exceed 64 bits.
	// Sets and deletes do not count. Neither is nil.
	Added, Removed *big.Int
}
