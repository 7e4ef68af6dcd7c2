package top

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"tally/client"
)

// rates counts changes by group. A change of several counters counts once for each.
type rates struct {
	mu     sync.Mutex
	since  time.Time // of the last call of busiest
	groups map[string]*groupRate
}

type groupRate struct {
	changes uint64
	before  uint64              // changes at the last call of busiest
	keys    map[string]struct{} // counters that exist
}

func newRates(now time.Time) *rates {
	return &rates{since: now, groups: make(map[string]*groupRate)}
}

// begin starts the interval anew.
func (r *rates) begin(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.since = now
	for _, g := range r.groups {
		g.before = g.changes
	}
}

// add counts an event. A reset only tells which counters exist.
func (r *rates) add(e client.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.groups[e.Group]
	if g == nil {
		g = &groupRate{keys: make(map[string]struct{})}
		r.groups[e.Group] = g
	}
	if e.Reset != nil {
		clear(g.keys)
		for _, c := range e.Reset.Counters {
			g.keys[c.Key] = struct{}{}
		}
		return
	}
	g.changes++
	if e.Kind.Info().TakesKeys {
		delete(g.keys, e.Key)
	} else {
		g.keys[e.Key] = struct{}{}
	}
}

// Group is one line of the table of groups.
type Group struct {
	Group     string  `json:"group"`
	PerSecond float64 `json:"perSecond"`
	Changes   uint64  `json:"changes"` // since the start of the monitor
	Counters  int     `json:"counters"`
}

// busiest returns at most limit groups, the busiest first, and the rate of all groups. Rates are
// averages since the last call.
func (r *rates) busiest(limit int, now time.Time) (groups []Group, total float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	seconds := max(now.Sub(r.since), time.Millisecond).Seconds()
	r.since = now
	groups = make([]Group, 0, len(r.groups)) // not nil, which is null in JSON
	for name, g := range r.groups {
		perSecond := float64(g.changes-g.before) / seconds
		g.before = g.changes
		total += perSecond
		groups = append(groups, Group{name, perSecond, g.changes, len(g.keys)})
	}
	slices.SortFunc(groups, func(a, b Group) int {
		return cmp.Or(cmp.Compare(b.PerSecond, a.PerSecond), cmp.Compare(b.Changes, a.Changes), cmp.Compare(a.Group, b.Group))
	})
	return groups[:min(limit, len(groups))], total
}

// keep removes the groups that are not in listed, which is sorted.
func (r *rates) keep(listed []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name := range r.groups {
		if _, found := slices.BinarySearch(listed, name); !found {
			delete(r.groups, name)
		}
	}
}
