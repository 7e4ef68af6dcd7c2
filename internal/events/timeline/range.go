package timeline

import (
	"cmp"
	"time"

	"tally/counter"
)

// A Range is the steps from SinceMs up to UntilMs, which is excluded. The last step can be shorter.
type Range struct{ SinceMs, UntilMs, StepMs int64 }

// A Bound is the start or the end of a range, as a caller gives it: a time, or else a duration
// before the cluster's time.
type Bound struct {
	Time time.Time
	Ago  time.Duration
}

func (b Bound) ms(nowMs int64) int64 {
	if b.Time.IsZero() {
		return max(0, nowMs-b.Ago.Milliseconds())
	}
	return b.Time.Add(time.Millisecond - 1).UnixMilli() // events have whole milliseconds
}

// NewRange returns the range that a caller has asked for at the cluster's time now. step is 0 for the
// default, or a whole number of seconds.
func NewRange(since, until Bound, step time.Duration, now time.Time) (Range, *counter.Error) {
	nowMs := now.UnixMilli() + 1 // a write of this millisecond belongs to the range
	r := Range{since.ms(nowMs), min(until.ms(nowMs), nowMs), cmp.Or(step, counter.DefaultTimelineStep).Milliseconds()}
	switch {
	case r.SinceMs >= nowMs:
		return r, counter.Errorf(counter.InvalidRequest, "since is not before the cluster's time, which is %s; send an earlier time, or a duration such as 1h",
			counter.TimeText(now.UnixMilli())).WithParam("since")
	case r.SinceMs >= r.UntilMs:
		return r, counter.Errorf(counter.InvalidRequest, "until is not after since; send a later time, or leave it out").WithParam("until")
	case r.steps() > counter.TimelineStepsMax:
		seconds := (r.UntilMs-r.SinceMs-1)/(counter.TimelineStepsMax*1000) + 1
		return r, counter.Errorf(counter.InvalidRequest, "the timeline would have %d steps, and at most %d are allowed; choose a shorter range, or a step of at least %v",
			r.steps(), counter.TimelineStepsMax, time.Duration(seconds)*time.Second).WithParam("step")
	}
	return r, nil
}

func (r Range) steps() int64 { return (r.UntilMs-r.SinceMs-1)/r.StepMs + 1 }
