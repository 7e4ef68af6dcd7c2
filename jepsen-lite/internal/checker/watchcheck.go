package checker

import (
	"slices"
	"sort"
	"strconv"
	"time"

	"tally/jepsen-lite/history"
)

// follower tracks what a watcher must receive next.
type follower struct {
	name     string
	several  bool
	watch    []history.Part
	position string
	final    bool
	groups   map[string]*following
}

// following is the position of a watcher in the events of one group.
type following struct {
	events   []history.Event // of the keys that are watched
	next     int
	begun    bool
	revision uint64 // of the last event or reset
}

// watchCheck follows all watchers through the history.
type watchCheck struct {
	at        time.Duration // of the message that is being checked
	replay    *replay
	result    *Result
	followers map[string]*follower
	resets    int
	events    int

	prefixFollowers map[string]*prefixFollower
	copies          int // copies compared with the model's state
	listings        int // times that a watcher started a new copy
}

// resetQueries returns a query for the state in each reset. The replay checks it.
func resetQueries(h *history.History, result *Result) []query {
	keys := map[string]map[string][]string{} // by watcher and group
	var queries []query
	for _, m := range h.Messages {
		for _, part := range m.What.Watch {
			if keys[m.What.Watcher] == nil {
				keys[m.What.Watcher] = map[string][]string{}
			}
			keys[m.What.Watcher][part.Group] = part.Keys
		}
		for _, e := range m.What.Events {
			if e.Type != "reset" {
				continue
			}
			watched := keys[m.What.Watcher][e.Group]
			queries = append(queries, query{e.Revision, func(r *replay) {
				if want := selected(r.read(e.Group).counters, watched); !slices.Equal(e.Counters, want) {
					result.violationAt(m.At, "%s received %v as the state of %s at revision %d, but it was %v", m.What.Watcher, e.Counters, e.Group, e.Revision, want)
				}
			}})
		}
	}
	return queries
}

// watchedIn returns every group and every prefix that has a watcher.
func watchedIn(h *history.History) (w watched) {
	for _, m := range h.Messages {
		for _, part := range m.What.Watch {
			if !slices.Contains(w.groups, part.Group) {
				w.groups = append(w.groups, part.Group)
			}
		}
		if m.What.Prefix != nil && !slices.Contains(w.prefixes, *m.What.Prefix) {
			w.prefixes = append(w.prefixes, *m.What.Prefix)
		}
	}
	return w
}

// checkWatch compares the messages to each watcher, over all its connections, with the events of
// the log. A watcher must receive all of them once, in order, and those of one revision together. A
// reset may replace older events.
func checkWatch(r *replay, result *Result) {
	c := watchCheck{replay: r, result: result, followers: map[string]*follower{}, prefixFollowers: map[string]*prefixFollower{}}
	for i := range r.history.Messages {
		if m := &r.history.Messages[i].What; !m.Consumer {
			c.at = r.history.Messages[i].At
			c.message(m)
		}
	}
	for _, f := range c.followers {
		c.end(f)
	}
	for _, f := range c.prefixFollowers {
		c.endPrefix(f)
	}
	result.Checked = c.events
	result.summarize("%d watchers, %d messages, %d events, %d resets; %d copies of all groups with a prefix, begun %d times",
		len(c.followers)+len(c.prefixFollowers), len(r.history.Messages), c.events, c.resets, c.copies, c.listings)
}

func (c *watchCheck) message(m *history.Message) {
	if m.Malformed != "" {
		c.result.violationAt(c.at, "%s received a malformed message from %s: %s", m.Watcher, m.Node, m.Malformed)
		return
	}
	if m.Form.Prefix() {
		c.prefixMessage(m)
		return
	}
	f := c.followers[m.Watcher]
	if f == nil {
		f = c.newFollower(m)
	}
	if m.After != "" && m.After != f.position {
		c.result.unknown("%s started a connection from %q instead of %q: this is a bug in jepsen-lite", f.name, m.After, f.position)
	}
	var newest uint64 // revision of the events in this message
	for i := range m.Events {
		e := &m.Events[i]
		g := f.groups[e.Group]
		switch {
		case g == nil:
			c.result.violationAt(c.at, "%s received an event of %s, which it does not watch", f.name, e.Group)
		case e.Type == "reset":
			c.reset(f, g, e)
		default:
			c.event(f, g, e)
			if e.Revision < newest {
				c.result.violationAt(c.at, "%s received revision %d after %d in one message", f.name, e.Revision, newest)
			}
			newest = max(newest, e.Revision)
		}
	}
	c.position(f, m, newest)
	c.halves(f, m)
	f.position, f.final = m.Position, m.Final
}

func (c *watchCheck) newFollower(m *history.Message) *follower {
	f := &follower{name: m.Watcher, several: m.Form.Several(), watch: m.Watch, groups: map[string]*following{}}
	for _, part := range m.Watch {
		all := c.replay.events[part.Group]
		g := &following{events: all}
		if len(part.Keys) > 0 {
			g.events = nil
			for _, e := range all {
				if slices.Contains(part.Keys, e.Key) {
					g.events = append(g.events, e)
				}
			}
		}
		f.groups[part.Group] = g
	}
	c.followers[m.Watcher] = f
	return f
}

// reset moves a watcher to the events after a revision. resetQueries checks the state in the reset.
func (c *watchCheck) reset(f *follower, g *following, e *history.Event) {
	c.resets++
	if e.Revision < g.revision {
		c.result.violationAt(c.at, "%s received the state of %s at revision %d, but had already received %d", f.name, e.Group, e.Revision, g.revision)
	}
	g.begun, g.revision = true, e.Revision
	g.next = sort.Search(len(g.events), func(i int) bool { return g.events[i].Revision > e.Revision })
}

func (c *watchCheck) event(f *follower, g *following, e *history.Event) {
	c.events++
	switch {
	case !g.begun:
		c.result.violationAt(c.at, "%s received revision %d of %s before a state", f.name, e.Revision, e.Group)
	case !c.replay.log.sameCluster(g.revision, e.Revision):
		c.result.violationAt(c.at, "%s received revision %d of %s from a new cluster without a reset", f.name, e.Revision, e.Group)
	case g.next == len(g.events):
		c.result.violationAt(c.at, "%s received an event that is not in the log: %s", f.name, eventText(e))
	case !sameEvent(e, &g.events[g.next]):
		c.result.violationAt(c.at, "%s received %s, but the next event is %s", f.name, eventText(e), eventText(&g.events[g.next]))
		// Continue after the received event, so that one error is counted once.
		g.next = sort.Search(len(g.events), func(i int) bool { return g.events[i].Revision > e.Revision }) - 1
	}
	g.begun, g.revision = true, e.Revision
	g.next = min(g.next+1, len(g.events))
}

// position checks that a watcher has received everything up to its new position, and no partial
// revision.
func (c *watchCheck) position(f *follower, m *history.Message, newest uint64) {
	upTo := newest
	if !f.several {
		position, err := history.RevisionOf(m.Position)
		if err != nil {
			c.result.violationAt(c.at, "%s received the invalid position %q", f.name, m.Position)
			return
		}
		if before, err := history.RevisionOf(f.position); err == nil && position < before {
			c.result.violationAt(c.at, "the position of %s went back from %d to %d", f.name, before, position)
		}
		if position < newest {
			c.result.violationAt(c.at, "%s received revision %d, but its next position is %d", f.name, newest, position)
		}
		upTo = position
	}
	for name, g := range f.groups {
		if g.begun && g.next < len(g.events) && g.events[g.next].Revision <= upTo {
			c.result.violationAt(c.at, "%s has the position %d, but did not receive %s of %s", f.name, upTo, eventText(&g.events[g.next]), name)
			g.next = sort.Search(len(g.events), func(i int) bool { return g.events[i].Revision > upTo })
		}
	}
}

// halves reports resets that show only a part of a batch: the state of one group includes a
// revision whose events in another group have not been sent yet.
func (c *watchCheck) halves(f *follower, m *history.Message) {
	for i := range m.Events {
		e := &m.Events[i]
		if e.Type != "reset" {
			continue
		}
		for name, g := range f.groups {
			if name == e.Group || !g.begun || g.next == len(g.events) {
				continue
			}
			if missing := g.events[g.next].Revision; missing <= e.Revision && changedAt(c.replay.events[e.Group], missing) {
				c.result.violationAt(c.at, "%s received the state of %s at revision %d, which includes revision %d, but not the events of revision %d in %s",
					f.name, e.Group, e.Revision, missing, missing, name)
			}
		}
	}
}

// changedAt reports whether the events of a group include one of the revision.
func changedAt(events []history.Event, revision uint64) bool {
	at := sort.Search(len(events), func(i int) bool { return events[i].Revision >= revision })
	return at < len(events) && events[at].Revision == revision
}

// end checks that, by the end of the run, a watcher has received all events up to the last request.
func (c *watchCheck) end(f *follower) {
	if !f.final {
		c.result.unknown("%s did not catch up at the end", f.name)
		return
	}
	for name, g := range f.groups {
		if missing := c.missing(g.events[g.next:]); !g.begun || missing > 0 {
			c.result.violation("%s did not receive the last %d events of %s", f.name, missing, name)
		}
	}
}

// missing counts the events up to the last request.
func (c *watchCheck) missing(events []history.Event) int {
	last := c.replay.log.lastChange()
	return sort.Search(len(events), func(i int) bool { return events[i].Revision > last })
}

func sameEvent(a, b *history.Event) bool {
	return a.Revision == b.Revision && a.Type == b.Type && a.Group == b.Group && a.Key == b.Key && a.ID == b.ID &&
		history.SameNumber(a.Value, b.Value) && history.SameNumber(a.Delta, b.Delta) && a.Hold == b.Hold && a.Expired == b.Expired &&
		history.SameNumber(a.Previous, b.Previous) && history.SameNumber(a.Contribution, b.Contribution) &&
		a.Contributor == b.Contributor && a.User == b.User && a.TimeMs == b.TimeMs
}

func eventText(e *history.Event) string {
	number := func(n *int64) string {
		if n == nil {
			return "none"
		}
		return strconv.FormatInt(*n, 10)
	}
	return "{revision " + strconv.FormatUint(e.Revision, 10) + " " + e.Type + " " + e.Group + " " + e.Key +
		" value " + number(e.Value) + " delta " + number(e.Delta) + " hold " + strconv.Quote(e.Hold) +
		" previous " + number(e.Previous) + " contribution " + number(e.Contribution) +
		" contributor " + strconv.Quote(e.Contributor) + " expired " + strconv.FormatBool(e.Expired) + " time " + strconv.FormatInt(e.TimeMs, 10) + "}"
}
