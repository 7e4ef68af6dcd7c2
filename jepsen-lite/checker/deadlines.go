package checker

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"tally/jepsen-lite/history"
)

// deadlineOf returns the log time at which a ttl set at timeMs expires, or 0 for never.
func deadlineOf(ttl string, timeMs int64) int64 {
	if ttl == "none" {
		return 0
	}
	if d, err := time.ParseDuration(ttl); err == nil {
		return timeMs + d.Milliseconds()
	}
	at, _ := time.Parse(time.RFC3339, ttl) // the log has only valid times
	return max(1, at.UnixMilli())
}

// at returns the group as a read at this log time shows it: without expired counters.
func (g group) at(timeMs int64) group {
	if !g.hasExpired(timeMs) {
		return g
	}
	g = g.clone()
	g.dropExpired(timeMs)
	if len(g.counters) == 0 {
		return group{}
	}
	return g
}

func (g *group) hasExpired(timeMs int64) bool {
	return slices.ContainsFunc(g.expires, func(c history.Counter) bool { return c.Value <= timeMs })
}

// dropExpired removes the expired counters and returns their keys.
func (g *group) dropExpired(timeMs int64) (keys []string) {
	for _, c := range slices.Clone(g.expires) {
		if c.Value <= timeMs {
			g.drop(c.Key)
			keys = append(keys, c.Key)
		}
	}
	return keys
}

// expireCounters removes the expired counters of a group, and returns their events.
func (s groups) expireCounters(name string, now stamp) (events []history.Event) {
	g := s[name]
	if !g.hasExpired(now.timeMs) {
		return nil
	}
	g = g.clone()
	for _, key := range g.dropExpired(now.timeMs) {
		events = append(events, history.Event{Type: string(history.Delete), Group: name, Key: key, Expired: true})
	}
	g.modRevision = now.revision
	s.put(name, g)
	return events
}

// due is the first expired counter of a group, or an expired hold.
type due struct {
	timeMs    int64
	group     string
	hold      hold
	isCounter bool
}

// compare orders by time, then by name with shorter ones first, and counters before holds.
func (a due) compare(b due) int {
	text := func(x, y string) int { return cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(x, y)) }
	return cmp.Or(cmp.Compare(a.timeMs, b.timeMs), text(a.group, b.group), text(a.hold.key, b.hold.key), text(a.hold.id, b.hold.id))
}

// due returns everything that has expired at a log time.
func (s groups) due(timeMs int64) (list []due) {
	for name, g := range s {
		first := int64(0)
		for _, c := range g.expires {
			if c.Value <= timeMs && (first == 0 || c.Value < first) {
				first = c.Value
			}
		}
		if first != 0 {
			list = append(list, due{timeMs: first, group: name, isCounter: true})
		}
		for _, h := range g.holds {
			if h.deadlineMs <= timeMs {
				list = append(list, due{timeMs: h.deadlineMs, group: name, hold: h})
			}
		}
	}
	return list
}

// expire removes expired counters and undoes expired holds, the earliest first. It stops after
// `most` removals, but may overshoot. A group's expired counters are removed together, and a hold
// is undone on all counters where it has the same deadline.
func (s groups) expire(most uint64, now stamp) (events []history.Event) {
	list := s.due(now.timeMs)
	slices.SortFunc(list, due.compare)
	taken := 0
	for _, d := range list {
		if uint64(taken) >= most {
			break
		}
		if d.isCounter {
			expired := s.expireCounters(d.group, now)
			taken += len(expired)
			events = append(events, expired...)
			continue
		}
		g := s[d.group].clone()
		if _, held := g.findHold(d.hold.key, d.hold.id); !held {
			continue // the hold has ended with its expired counter, or is already undone
		}
		for _, h := range s[d.group].holds {
			if h.id == d.hold.id && h.deadlineMs == d.timeMs {
				events = append(events, g.undo(h, d.group, now)...)
				taken++
			}
		}
		s.put(d.group, g)
	}
	return events
}
