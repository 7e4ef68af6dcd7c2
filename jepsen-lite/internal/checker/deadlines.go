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

// hasStaleDeadline reports whether a part is refused because its deadline is more than 15 seconds old.
func hasStaleDeadline(p *history.Part, now stamp) bool {
	if now.level < 8 || p.TTL == "" || p.TTL == "none" {
		return false
	}
	return (p.IfNone || p.Min != nil || p.Max != nil) && now.timeMs-deadlineOf(p.TTL, now.timeMs) > 15_000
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

// sharedExpiry returns the time at which all counters expire, or 0 if there is no such time.
func (g *group) sharedExpiry() int64 {
	differs := func(c history.Counter) bool { return c.Value != g.expires[0].Value }
	if len(g.expires) == 0 || len(g.expires) < len(g.counters) || slices.ContainsFunc(g.expires, differs) {
		return 0
	}
	return g.expires[0].Value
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
		events = append(events, history.Event{Type: string(history.Delete), Group: name, Key: key, Previous: new(valueOf(s[name].counters, key)), Expired: true})
	}
	now.lapsed.noteLapsed(name, s[name], g, now)
	g.modRevision = now.revision
	s.put(name, g)
	return events
}

// settle removes all that a change of a group must not see, and returns the events. From level 5 on,
// that includes expired holds and contributions.
func (s groups) settle(name string, now stamp) []history.Event {
	w := sweep{groups: s, now: now}
	if w.removeCounters(name); now.level < 5 {
		return w.events
	}
	list := groups{name: s[name]}.due(now.timeMs)
	slices.SortStableFunc(list, func(a, b due) int {
		return cmp.Or(boolToInt(a.share.contribution)-boolToInt(b.share.contribution), cmp.Compare(a.timeMs, b.timeMs), shorterFirst(a.share.id, b.share.id))
	})
	for _, d := range list {
		if w.has(d) {
			w.undo(d)
		}
	}
	return w.events
}

// overdueMax is how many expired shares a change undoes at most, in the test build of the nodes.
const overdueMax = 4

// hasBacklog reports whether the nodes may refuse an entry because too many shares have expired.
func (r *replay) hasBacklog(e *entry) bool {
	named := groups{}
	for _, p := range e.parts {
		named[p.Group] = r.read(p.Group)
	}
	for _, p := range e.premises() {
		named[p.Group] = r.read(p.Group)
	}
	return r.level >= 5 && len(named.due(r.timeMs)) > overdueMax
}

func shorterFirst(x, y string) int { return cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(x, y)) }

// due is the first expired counter of a group, or an expired share.
type due struct {
	timeMs    int64
	group     string
	share     share
	isCounter bool
}

// compare orders by time, then by name with shorter ones first, and counters before shares.
func (a due) compare(b due) int {
	return cmp.Or(cmp.Compare(a.timeMs, b.timeMs), shorterFirst(a.group, b.group), shorterFirst(a.share.key, b.share.key), shorterFirst(a.share.id, b.share.id))
}

// due returns everything that has expired at a log time, the earliest first.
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
		for _, one := range g.shares {
			if one.deadlineMs != 0 && one.deadlineMs <= timeMs {
				list = append(list, due{timeMs: one.deadlineMs, group: name, share: one})
			}
		}
	}
	slices.SortFunc(list, due.compare)
	return list
}

// sweep applies one command that removes expired counters and undoes expired shares.
type sweep struct {
	groups
	now    stamp
	due    []due
	left   int // how many more may expire; it can become negative, because each step runs to its end
	events []history.Event
}

// expire applies a command that lets about `most` things expire. From level 4 on, holds,
// contributions and counters each get that many, in this order. Before, they share them.
func (s groups) expire(most int, now stamp) []history.Event {
	w := sweep{groups: s, now: now, due: s.due(now.timeMs), left: most}
	if now.level >= 4 {
		for _, contributions := range []bool{false, true} {
			w.takeTurns(contributions)
			w.left = most
		}
	}
	for _, d := range w.due {
		switch {
		case w.left <= 0:
		case d.isCounter:
			w.removeCounters(d.group)
		case now.level < 4 && w.has(d):
			w.undo(d)
		}
	}
	return w.events
}

// takeTurns undoes holds or contributions in rounds. In a round, each counter loses its earliest
// one. Expired counters are removed first, so their shares are not undone.
func (w *sweep) takeTurns(contributions bool) {
	pending := func(d due) bool { return !d.isCounter && d.share.contribution == contributions && w.has(d) }
	for w.left > 0 && slices.ContainsFunc(w.due, pending) {
		var round []due
		for _, d := range w.due {
			if len(round) < w.left && pending(d) && !slices.ContainsFunc(round, d.sameCounter) {
				round = append(round, d)
			}
		}
		for i := 0; i < len(round) && w.left > 0; i++ {
			w.removeCounters(round[i].group)
			if at := slices.IndexFunc(w.due, func(d due) bool { return d.sameCounter(round[i]) && pending(d) }); at >= 0 {
				w.undo(w.due[at])
			}
		}
	}
}

func (a due) sameCounter(b due) bool { return a.group == b.group && a.share.key == b.share.key }

// has reports whether a share is still there. It may have ended with its counter, or be undone.
func (w *sweep) has(d due) bool { return slices.Contains(w.groups[d.group].shares, d.share) }

// removeCounters removes all expired counters of a group.
func (w *sweep) removeCounters(name string) {
	expired := w.expireCounters(name, w.now)
	w.left -= len(expired)
	w.events = append(w.events, expired...)
}

// undo undoes a share. A hold is undone on all counters where it has the same deadline.
func (w *sweep) undo(d due) {
	g := w.groups[d.group].clone()
	for _, s := range w.groups[d.group].shares {
		if s == d.share || !s.contribution && !d.share.contribution && s.id == d.share.id && s.deadlineMs == d.timeMs {
			w.events = append(w.events, g.undo(s, d.group, w.now)...)
			w.left--
		}
	}
	w.put(d.group, g)
}
