package checker

import (
	"maps"
	"math"
	"slices"
	"strings"

	"tally/fsm"
	"tally/jepsen-lite/history"
)

// The model describes what changes do to a group. It implements the promises of the API a second
// time, as simply as possible, and shares no code with the state machine.

// Codes of refusals by the state machine.
const (
	outOfRange       = "out_of_range"
	outOfBounds      = "out_of_bounds"
	tooManyCounters  = "too_many_counters"
	revisionMismatch = "revision_mismatch"
	holdNotFound     = "hold_not_found"
	counterNotFound  = "counter_not_found"
	alreadyApplied   = "already_applied"
	conditionFailed  = "condition_failed"
	holdConfirmed    = "hold_confirmed"
	counterInUse     = "counter_in_use"
	invalidRequest   = "invalid_request"
	keyReused        = "idempotency_key_reused"
	keyExpired       = "idempotency_key_expired"
)

// groupCountersMax is the maximum number of counters in a group.
const groupCountersMax = 20

// stamp is the position of a change in the log.
type stamp struct {
	revision uint64
	timeMs   int64     // log time, Unix milliseconds
	level    fsm.Level // the active cluster level
	user     string    // of the change
	// lapsed says until when a settlement may name a counter that has expired with holds. It outlasts
	// the groups.
	lapsed ids
}

// group is the immutable state of one group. A change returns a new one.
type group struct {
	modRevision uint64            // 0 if the group has no counters
	counters    []history.Counter // sorted by key
	expires     []history.Counter // Unix times in milliseconds, for the counters that expire; sorted by key
	reached     []history.Counter // the revision at which each counter reached its value; sorted by key
	shares      []share           // holds and contributions, sorted by key and ID
}

func find(list []history.Counter, key string) (at int, found bool) {
	return slices.BinarySearchFunc(list, key, func(c history.Counter, key string) int { return strings.Compare(c.Key, key) })
}

// valueOf returns the value of a key, 0 if the list does not have it.
func valueOf(list []history.Counter, key string) int64 {
	if at, found := find(list, key); found {
		return list[at].Value
	}
	return 0
}

func put(list *[]history.Counter, key string, value int64) {
	remove(list, key)
	at, _ := find(*list, key)
	*list = slices.Insert(*list, at, history.Counter{Key: key, Value: value})
}

func remove(list *[]history.Counter, key string) (found bool) {
	at, found := find(*list, key)
	if found {
		*list = slices.Delete(*list, at, at+1)
	}
	return found
}

func (g group) clone() group {
	g.counters, g.expires, g.reached, g.shares = slices.Clone(g.counters), slices.Clone(g.expires), slices.Clone(g.reached), slices.Clone(g.shares)
	return g
}

// equal reports whether two groups have the same state, except for their order in rankings.
func (g group) equal(h group) bool {
	return g.modRevision == h.modRevision && slices.Equal(g.counters, h.counters) && slices.Equal(g.expires, h.expires) && slices.Equal(g.shares, h.shares)
}

// selected returns the elements with the given keys, or all if there are no keys.
func selected(list []history.Counter, keys []string) []history.Counter {
	if len(keys) == 0 {
		return list
	}
	var found []history.Counter
	for _, c := range list {
		if slices.Contains(keys, c.Key) {
			found = append(found, c)
		}
	}
	return found
}

// draft is a group that one operation is changing.
type draft struct {
	group
	part    *history.Part
	now     stamp
	changed bool
	outcome history.Outcome
	events  []history.Event // without revision, user and time
	refused history.Outcome // the counter whose change was out of bounds, with its value and expiry
}

// change returns the group after one operation, and either its outcome and events, or the code of a
// refusal. A refusal because of the bounds or a require has an outcome, too: the counter with its
// value.
func (g group) change(p *history.Part, now stamp) (after group, outcome history.Outcome, events []history.Event, code string) {
	if p.Kind == history.Require {
		outcome, code = g.require(p)
		return g, outcome, nil, code
	}
	if p.IfRevision != nil && *p.IfRevision != g.modRevision {
		return g, outcome, nil, revisionMismatch
	}
	if hasStaleDeadline(p, now) {
		return g, outcome, nil, invalidRequest
	}
	d := draft{group: g.clone(), part: p, now: now, outcome: history.Outcome{Group: p.Group}}
	switch {
	case p.Kind == history.Once: // see ids.go
	case p.Kind == history.Delete:
		code = d.delete()
	case p.Kind == history.Confirm || p.Kind == history.Release:
		code = d.endHold()
	case p.Kind.Contributes():
		code = d.contribute()
	case p.Whole:
		code = d.whole()
	default:
		for i := 0; i < len(p.Counters) && code == ""; i++ {
			if p.Hold != "" {
				code = d.hold(p.Counters[i])
			} else {
				code = d.counter(p.Counters[i])
			}
		}
	}
	switch {
	case code == outOfBounds:
		return g, d.refused, nil, code
	case code != "":
		return g, history.Outcome{}, nil, code
	case len(d.counters) == 0:
		return group{}, d.outcome, d.events, ""
	case d.changed:
		d.modRevision = now.revision
	}
	return d.group, d.outcome, d.events, ""
}

// delete deletes counters. The outcome has their keys in the order of the request, or sorted if all
// were deleted.
func (d *draft) delete() (code string) {
	keys := d.part.Keys
	if d.part.All {
		keys = nil
		for _, c := range d.counters {
			keys = append(keys, c.Key)
		}
	}
	endsHolds := slices.ContainsFunc(keys, d.isHeld)
	for _, key := range keys {
		previous := valueOf(d.counters, key)
		if d.drop(key) {
			d.outcome.Deleted = append(d.outcome.Deleted, key)
			d.events = append(d.events, history.Event{Type: string(history.Delete), Group: d.part.Group, Key: key, Previous: &previous})
			d.changed = true
		}
	}
	if d.part.All {
		d.outcome.DeletedCount = len(d.outcome.Deleted)
	}
	if d.now.level >= 9 && endsHolds && d.hasHoldAfter(0) {
		return counterInUse
	}
	return ""
}

// whole makes a counter the only one of its group, or changes the expiry of all counters.
func (d *draft) whole() (code string) {
	given, all := d.part.Counters[0], slices.Clone(d.counters)
	for _, c := range all {
		if d.part.Kind != history.Set {
			d.outcome = history.Outcome{Group: d.part.Group} // it has only the last counter
			code = d.counter(history.Counter{Key: c.Key})
		} else if c.Key != given.Key {
			d.drop(c.Key)
			d.events = append(d.events, history.Event{Type: string(history.Delete), Group: d.part.Group, Key: c.Key, Previous: &c.Value})
		}
	}
	if d.part.Kind == history.Set || len(all) == 0 {
		return d.counter(given)
	}
	return code
}

// drop removes a counter with its expiry, its holds and its contributions.
func (g *group) drop(key string) (found bool) {
	remove(&g.expires, key)
	remove(&g.reached, key)
	g.shares = slices.DeleteFunc(g.shares, func(s share) bool { return s.key == key })
	return remove(&g.counters, key)
}

// write sets or creates a counter. From level 4 on, a counter that keeps its value keeps its place in
// rankings.
func (g *group) write(key string, value int64, now stamp) {
	if at, found := find(g.counters, key); !found || g.counters[at].Value != value || now.level < 4 {
		put(&g.counters, key, value)
		put(&g.reached, key, int64(now.revision))
	}
}

// counter sets, increases or decreases a counter.
func (d *draft) counter(given history.Counter) (code string) {
	_, existed := find(d.counters, given.Key)
	old := valueOf(d.counters, given.Key)
	if existed && d.keeps(old, given.Value) {
		if up, down := d.held(given.Key, ""); d.now.level >= 9 && up.Cmp(down) != 0 {
			return counterInUse
		}
		d.addResult(given.Key, old, 0)
		return ""
	}
	if d.isInUse(given) {
		return counterInUse
	}
	d.outcome.Changed = d.part.Keep != ""
	sharedMs := d.sharedExpiry()
	value, applied, code := d.compute(given)
	if code != "" {
		return code
	}
	if d.part.Inherit && !existed && sharedMs != 0 {
		put(&d.expires, given.Key, sharedMs)
	}
	if _, expires := find(d.expires, given.Key); d.part.TTL != "" && !(expires && d.part.IfNone) {
		remove(&d.expires, given.Key)
		if deadlineMs := deadlineOf(d.part.TTL, d.now.timeMs); deadlineMs != 0 {
			put(&d.expires, given.Key, deadlineMs)
		}
	}
	d.addResult(given.Key, value, applied)
	d.addEvent(given.Key, value, applied)
	if d.part.Kind == history.Set {
		d.events[len(d.events)-1].Previous = &old
	}
	return ""
}

// keeps reports whether an old value stands, because the new one is no better.
func (d *draft) keeps(old, given int64) bool {
	return d.part.Keep == "highest" && given <= old || d.part.Keep == "lowest" && given >= old
}

// compute changes a counter, and returns its value and how much of the operand was applied.
func (d *draft) compute(given history.Counter) (value, applied int64, code string) {
	_, found := find(d.counters, given.Key)
	old := valueOf(d.counters, given.Key)
	value, applied, code = compute(d.besideHolds(given.Key), old, given.Value)
	switch {
	case !found && d.part.Existing:
		return 0, 0, counterNotFound
	case code != "":
		d.refused.Counters = []history.Counter{{Key: given.Key, Value: old}}
		if d.now.level >= 8 {
			d.refused.Expires = selected(d.expires, []string{given.Key})
		}
		return 0, 0, code
	case !found && len(d.counters) == groupCountersMax:
		return 0, 0, tooManyCounters
	}
	d.write(given.Key, value, d.now)
	d.changed = true
	return value, applied, ""
}

// addResult adds a counter to the outcome.
func (d *draft) addResult(key string, value, applied int64) {
	d.outcome.Counters = append(d.outcome.Counters, history.Counter{Key: key, Value: value})
	if d.part.Clamp {
		d.outcome.Applied = append(d.outcome.Applied, history.Counter{Key: key, Value: applied})
	}
	if at, expires := find(d.expires, key); expires {
		d.outcome.Expires = append(d.outcome.Expires, d.expires[at])
	}
}

// addEvent adds the event of a counter that the request has changed.
func (d *draft) addEvent(key string, value, applied int64) {
	e := history.Event{Type: string(d.part.Kind), Group: d.part.Group, Key: key, Value: &value, Hold: d.part.Hold}
	if d.part.Kind != history.Set {
		e.Delta = &applied
	}
	d.events = append(d.events, e)
}

// compute returns the new value of a counter and how much of the operand was applied, or the code
// of a refusal. It compares the old value with a limit minus the operand, so the overflow check
// cannot itself overflow.
func compute(p *history.Part, old, operand int64) (value, applied int64, code string) {
	if p.Min != nil || p.Max != nil {
		room, crossed := roomFor(p, old, operand)
		if crossed && !p.Clamp {
			return 0, 0, outOfBounds
		}
		operand = room
	}
	switch p.Kind {
	case history.Increase, history.Contribute, history.IncreaseContribution:
		if operand > 0 && old > math.MaxInt64-operand || operand < 0 && old < math.MinInt64-operand {
			return 0, 0, outOfRange
		}
		return old + operand, operand, ""
	case history.Decrease:
		if operand < 0 && old > math.MaxInt64+operand || operand > 0 && old < math.MinInt64+operand {
			return 0, 0, outOfRange
		}
		return old - operand, operand, ""
	case history.Set:
		return operand, operand, ""
	}
	return 0, 0, "unknown operation" // no node returns this, so the comparison fails
}

// groups maps names to states. It has no entries for groups without counters.
type groups map[string]group

// change applies the parts of one request atomically and in order. It first removes what has
// expired in their groups, even if the request is then refused. It returns the expiry events and
// the request's own events separately. It adds the holds that the request confirms to confirmed.
func (s groups) change(parts []history.Part, now stamp, confirmed ids) (outcomes []history.Outcome, code string, expired, events []history.Event) {
	for i := range parts {
		expired = append(expired, s.settle(parts[i].Group, now)...)
	}
	before, confirming, lapsedBefore := make(groups, len(parts)), ids{}, ids(nil)
	for i := range parts {
		name := parts[i].Group
		if _, seen := before[name]; !seen {
			before[name] = s[name]
		} else if now.level >= 5 { // an earlier part can set a deadline that has passed
			if g := s[name]; lapsedBefore == nil && g.hasExpired(now.timeMs) {
				lapsedBefore = maps.Clone(now.lapsed)
			}
			events = append(events, s.settle(name, now)...)
		}
		after, outcome, caused, code := s[name].change(&parts[i], now)
		if confirmed.blocks(&parts[i], now) && code != revisionMismatch && code != invalidRequest { // those come first
			code = holdConfirmed
		}
		if code != "" {
			for name, old := range before {
				s.put(name, old)
			}
			if lapsedBefore != nil {
				clear(now.lapsed)
				maps.Copy(now.lapsed, lapsedBefore)
			}
			if code == outOfBounds || code == conditionFailed {
				return []history.Outcome{outcome}, code, expired, nil
			}
			return nil, code, expired, nil
		}
		confirming.follow(&parts[i], s[name], now)
		s.put(name, after)
		for j := range caused {
			caused[j].User = now.user
		}
		outcomes, events = append(outcomes, outcome), append(events, caused...)
	}
	maps.Copy(confirmed, confirming)
	return outcomes, "", expired, events
}

func (s groups) put(name string, g group) {
	if len(g.counters) == 0 {
		delete(s, name)
		return
	}
	s[name] = g
}
