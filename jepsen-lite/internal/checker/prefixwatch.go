package checker

import (
	"maps"
	"slices"
	"sort"
	"strings"

	"tally/jepsen-lite/history"
)

// prefixFollower tracks what a watcher of a prefix must receive next.
type prefixFollower struct {
	name     string
	events   []history.Event // of all groups with the prefix
	next     int
	listed   bool
	position uint64
	final    bool
}

// copyQueries returns a query for each copy that a watcher of a prefix has made. The replay checks
// it.
func copyQueries(h *history.History, watched, consumed *Result) []query {
	prefixes := map[string]string{} // by watcher
	var queries []query
	for _, m := range h.Messages {
		if m.What.Prefix != nil {
			prefixes[m.What.Watcher] = *m.What.Prefix
		}
		revision, err := history.RevisionOf(m.What.Position)
		if m.What.Copy == nil || err != nil {
			continue
		}
		prefix, result := prefixes[m.What.Watcher], watched
		if m.What.Consumer {
			result = consumed
		}
		queries = append(queries, query{revision, func(r *replay) {
			for _, name := range r.namesIn(prefix, m.What.Copy) {
				if got, want := r.unexpired(name, m.What.Copy[name]), r.read(name).counters; !slices.Equal(got, want) {
					result.violationAt(m.At, "%s has %v as its copy of %s at revision %d, but the state was %v", m.What.Watcher, got, name, revision, want)
				}
			}
		}})
	}
	return queries
}

// namesIn returns the union of the existing groups with the prefix and the groups in copied.
func (r *replay) namesIn(prefix string, copied map[string][]history.Counter) []string {
	names := slices.Collect(maps.Keys(copied))
	for name := range r.state {
		if _, found := copied[name]; !found && strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	return names
}

// unexpired returns the counters of a copy without those that have expired. Watchers are told about
// an expired counter only when the leader removes it.
func (r *replay) unexpired(name string, copied []history.Counter) []history.Counter {
	g := r.state[name]
	return slices.DeleteFunc(slices.Clone(copied), func(c history.Counter) bool {
		at, expires := find(g.expires, c.Key)
		return expires && g.expires[at].Value <= r.timeMs
	})
}

// prefixMessage checks a message to a watcher of a prefix. The watcher must receive every event
// once, in log order over all groups, and everything up to its new position.
func (c *watchCheck) prefixMessage(m *history.Message) {
	f := c.prefixFollowers[m.Watcher]
	if f == nil {
		f = &prefixFollower{name: m.Watcher}
		if m.Prefix != nil {
			f.events = c.replay.prefixed[*m.Prefix]
		}
		if !m.OnceIDs {
			f.events = slices.DeleteFunc(slices.Clone(f.events), isOnceEvent)
		}
		c.prefixFollowers[m.Watcher] = f
	}
	position, err := history.RevisionOf(m.Position)
	if err != nil {
		c.result.violationAt(c.at, "%s received the invalid position %q", f.name, m.Position)
		return
	}
	if after, _ := history.RevisionOf(m.After); m.After != "" && after != f.position {
		c.result.unknown("%s started a connection from %q instead of %d: this is a bug in jepsen-lite", f.name, m.After, f.position)
	}
	if m.Copy != nil {
		c.copies++
	}
	if m.Listed {
		c.listings++
		f.listed, f.position, f.next = true, position, f.after(position)
		return
	}
	for i := range m.Events {
		c.events++
		e := &m.Events[i]
		switch {
		case !f.listed:
			c.result.violationAt(c.at, "%s received revision %d before it had a position", f.name, e.Revision)
		case f.next == len(f.events):
			c.result.violationAt(c.at, "%s received an event that is not in the log: %s", f.name, eventText(e))
			continue
		case !sameEvent(e, &f.events[f.next]):
			c.result.violationAt(c.at, "%s received %s, but the next event is %s", f.name, eventText(e), eventText(&f.events[f.next]))
			// Continue after the received event, so that one error is counted once.
			f.next = f.after(e.Revision)
			continue
		}
		f.next = min(f.next+1, len(f.events))
	}
	// A recovered cluster has the history of its survivor, so a position that it has kept can continue.
	if !c.replay.log.sameCluster(f.position, position) && c.replay.log.isLost(f.position) {
		c.result.violationAt(c.at, "%s continued from the lost revision %d without a new list", f.name, f.position)
	}
	if position < f.position {
		c.result.violationAt(c.at, "the position of %s went back from %d to %d", f.name, f.position, position)
	}
	if count := len(m.Events); count > 0 && position < m.Events[count-1].Revision {
		c.result.violationAt(c.at, "%s received revision %d, but its next position is %d", f.name, m.Events[count-1].Revision, position)
	}
	if f.next < len(f.events) && f.events[f.next].Revision <= position {
		c.result.violationAt(c.at, "%s has the position %d, but did not receive %s", f.name, position, eventText(&f.events[f.next]))
		f.next = f.after(position)
	}
	f.position, f.final = position, m.Final
}

// after returns the index of the first event after a revision.
func (f *prefixFollower) after(revision uint64) int {
	return sort.Search(len(f.events), func(i int) bool { return f.events[i].Revision > revision })
}

// endPrefix checks that, by the end of the run, a prefix watcher has received all events up to the
// last request.
func (c *watchCheck) endPrefix(f *prefixFollower) {
	if !f.final {
		c.result.unknown("%s did not catch up at the end", f.name)
	} else if missing := c.missing(f.events[f.next:]); missing > 0 {
		c.result.violation("%s did not receive the last %d events", f.name, missing)
	}
}
