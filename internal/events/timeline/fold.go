package timeline

import (
	"math"
	"math/big"
	"math/bits"
	"slices"
	"time"

	"tally/counter"
	"tally/internal/events/packed"
)

// A Request asks for the timeline of a group.
type Request struct {
	Range
	Keys    []string       // nil for all; without duplicates
	Changes int            // how many of the newest changes to return
	Types   []counter.Kind // of the changes to count and return; nil for all
	// Current is a reading of the group with those keys. The timeline includes no later revision.
	Current counter.Reading
}

// A fold computes a timeline from the events of its group.
type fold struct {
	Request
	lines   []*line
	count   int64         // of the changes in the range
	newest  []packed.View // a ring, whose next element is at count % Changes
	tooMany bool          // the group has had more than counter.TimelineKeysMax counters
}

// A line is one counter.
type line struct {
	key      string
	start    *int64  // nil if the first event is a set or a delete from below cluster level 10
	points   []point // only of the steps with events
	revision uint64  // of the last event in the range
}

type point struct {
	step  int64
	value int64
	// high is the highest value after the step's earlier revisions. The value of the last revision is
	// not included, because that revision may change the counter again.
	high           int64
	added, removed sum
}

// A sum has 128 bits, so no history has enough events to overflow it.
type sum struct{ high, low uint64 }

func (s *sum) add(amount uint64) {
	var carry uint64
	s.low, carry = bits.Add64(s.low, amount, 0)
	s.high += carry
}

func (s sum) big() *big.Int {
	low := new(big.Int).SetUint64(s.low)
	if s.high == 0 {
		return low
	}
	high := new(big.Int).SetUint64(s.high)
	return high.Lsh(high, 64).Add(high, low)
}

// add adds the next event of the group.
func (f *fold) add(e *packed.View) {
	if e.Kind == counter.Confirm || e.Kind == counter.Once {
		return
	}
	l := f.lineOf(e)
	if l == nil || e.TimeMs >= f.UntilMs {
		return
	}
	l.add(e, (e.TimeMs-f.SinceMs)/f.StepMs)
	if f.Types != nil && !slices.Contains(f.Types, e.Kind) {
		return
	}
	if f.Changes > 0 {
		if len(f.newest) < f.Changes {
			f.newest = append(f.newest, packed.View{})
		}
		e.CopyTo(&f.newest[f.count%int64(f.Changes)])
	}
	f.count++
}

// lineOf returns the line of an event's counter, which it begins if necessary, or nil if the counter
// is not wanted.
func (f *fold) lineOf(e *packed.View) *line {
	for _, l := range f.lines {
		if l.key == string(e.Key) {
			return l
		}
	}
	if f.Keys != nil && !slices.ContainsFunc(f.Keys, func(key string) bool { return key == string(e.Key) }) {
		return nil
	}
	if len(f.lines) == counter.TimelineKeysMax {
		f.tooMany = true
		return nil
	}
	l := &line{key: string(e.Key)}
	switch {
	case e.HasPrevious:
		l.start = new(e.Previous)
	case e.Kind == counter.Increase:
		l.start = new(e.Value - e.Delta)
	case e.Kind == counter.Decrease:
		l.start = new(e.Value + e.Delta)
	}
	f.lines = append(f.lines, l)
	return l
}

func (l *line) add(e *packed.View, step int64) {
	if len(l.points) == 0 || l.points[len(l.points)-1].step != step {
		l.points = append(l.points, point{step: step, value: math.MinInt64, high: math.MinInt64})
	}
	p := &l.points[len(l.points)-1]
	if e.Revision != l.revision { // nobody could read the values inside a revision
		p.high = max(p.high, p.value)
	}
	p.value, l.revision = e.Value, e.Revision
	amount := uint64(e.Delta)
	if e.Delta < 0 {
		amount = -amount
	}
	if (e.Delta < 0) == (e.Kind == counter.Decrease) {
		p.added.add(amount)
	} else {
		p.removed.add(amount)
	}
}

// isComplete reports whether events from timeMs on cannot change the result.
func (f *fold) isComplete(timeMs int64) bool {
	return f.tooMany || timeMs >= f.UntilMs && f.Keys != nil && len(f.lines) == len(f.Keys)
}

// finish returns the timeline, after the last event has been added.
func (f *fold) finish() (counter.Timeline, error) {
	for _, c := range f.Current.Counters {
		if !slices.ContainsFunc(f.lines, func(l *line) bool { return l.key == c.Key }) {
			f.lines = append(f.lines, &line{key: c.Key, start: new(c.Value)})
		}
	}
	if f.tooMany || len(f.lines) > counter.TimelineKeysMax {
		return counter.Timeline{}, counter.Errorf(counter.InvalidRequest, "the group has had more than %d counters since %s; name at most that many keys",
			counter.TimelineKeysMax, counter.TimeText(f.SinceMs)).WithParam("key")
	}
	t := counter.Timeline{
		Group: f.Current.Group, Revision: f.Current.Revision, ChangeCount: f.count, Counters: map[string]counter.CounterTimeline{},
		Since: time.UnixMilli(f.SinceMs).UTC(), Until: time.UnixMilli(f.UntilMs).UTC(), Step: time.Duration(f.StepMs) * time.Millisecond,
	}
	for _, l := range f.lines {
		t.Counters[l.key] = l.finish(f.Range)
	}
	for i := range f.newest {
		t.Changes = append(t.Changes, f.newest[(f.count-1-int64(i))%int64(f.Changes)].Event())
	}
	return t, nil
}

// finish adds the steps without events, from the first one whose value is known.
func (l *line) finish(r Range) counter.CounterTimeline {
	c := counter.CounterTimeline{Start: l.start}
	before, changed := l.start, l.points
	for step := range r.steps() {
		var p point
		switch {
		case len(changed) > 0 && changed[0].step == step:
			p, changed = changed[0], changed[1:]
		case before != nil:
			p.value, p.high = *before, *before
		default:
			continue
		}
		high := max(p.high, p.value)
		if before != nil {
			high = max(high, *before)
		}
		if c.Points == nil || high > c.Peak {
			c.Peak = high
		}
		c.Points = append(c.Points, counter.Point{
			Time: time.UnixMilli(r.SinceMs + step*r.StepMs).UTC(), Value: p.value, High: high, Added: p.added.big(), Removed: p.removed.big(),
		})
		before = new(p.value)
	}
	return c
}
