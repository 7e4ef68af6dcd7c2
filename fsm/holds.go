package fsm

import (
	"encoding/binary"
	"math"
	"strings"

	"github.com/cespare/xxhash/v2"

	"tally/counter"
	"tally/internal/wire"
)

// holds are changes of counters that are undone at a deadline, unless they are renewed or confirmed
// first. They are a sorted set of records:
//
//	+----------+----------+--------------+-------------+---------------+
//	| group ID | key text | hold ID text | time uint64 | amount varint |
//	| text     |          |              | Unix ms     |               |
//	+----------+----------+--------------+-------------+---------------+
//	                                       deadline      what undoing subtracts from the counter
//
// Each hold also has a record in deadlines. Removing a counter ends its holds, so between commands
// the counter of each record exists.
type holds struct {
	records pages
	hash    uint64 // sum of the hashes of all records
	bytes   int64  // approximate memory used by the holds and their deadlines

	// undo logs the changes since the last keepHolds, for rollBackHolds. Each entry consists of a
	// record, the record's length as a uint32, and a byte that is 1 for added and 0 for removed.
	undo   []byte
	buffer []byte

	// dropped has the counters that were removed since the last keepHolds, and still have records.
	// A later operation may create such a counter again. So each maps to the hold IDs whose old
	// records takeHold has removed. A record with such an ID is valid; all others have ended.
	dropped map[counterName]map[string]bool
}

type counterName struct{ group, key string }

// holdOverheadBytes is the approximate memory that a hold uses in holds and deadlines, excluding
// its group ID, key and hold ID.
const holdOverheadBytes = 40

func newHolds() holds { return holds{records: newPages()} }

// hold is a decoded record from holds. Its strings share one backing string.
type hold struct {
	group, key, id string
	deadlineMs     int64
	amount         int64
}

func parseHold(record []byte) hold {
	r := newReader(string(record))
	return r.hold()
}

func (r *reader) hold() hold {
	return hold{group: r.Text(), key: r.Text(), id: r.Text(), deadlineMs: int64(r.Uint64()), amount: r.Varint()}
}

// holdKey appends the prefix that identifies a hold's record: group, key and ID. If id is omitted,
// the prefix matches all holds on the counter.
func holdKey(dst []byte, group, key string, id ...string) []byte {
	dst = wire.AppendText(wire.AppendText(dst, group), key)
	for _, text := range id {
		dst = wire.AppendText(dst, text)
	}
	return dst
}

// findHold returns the hold with the ID, or the first hold of the counter if no ID is given.
func (s *state) findHold(group, key string, id ...string) (hold, bool) {
	h := &s.holds
	if h.records.count == 0 {
		return hold{}, false
	}
	h.buffer = holdKey(h.buffer[:0], group, key, id...)
	record, found := h.records.find(h.buffer)
	if !found {
		return hold{}, false
	}
	return parseHold(record), true
}

// changeHold adds a new hold if add is true, and otherwise removes an existing hold. All changes to
// holds go through changeHold.
func (s *state) changeHold(changed *hold, add bool) {
	h := &s.holds
	record := holdKey(h.buffer[:0], changed.group, changed.key, changed.id)
	names := len(record)
	record = binary.BigEndian.AppendUint64(record, uint64(changed.deadlineMs))
	record = binary.AppendVarint(record, changed.amount)
	h.buffer = record
	bytes := int64(2*names + holdOverheadBytes)
	if add {
		h.records.insert(record)
		h.hash += xxhash.Sum64(record)
		h.bytes += bytes
		s.deadlines.add(changed.deadlineMs, record[:names])
	} else {
		h.records.remove(record)
		h.hash -= xxhash.Sum64(record)
		h.bytes -= bytes
		s.deadlines.remove(changed.deadlineMs, record[:names])
	}
	h.undo = append(h.undo, record...)
	h.undo = binary.BigEndian.AppendUint32(h.undo, uint32(len(record)))
	h.undo = append(h.undo, flag(add, 1))
}

// rollBackHolds undoes all changes of holds since the last call of keepHolds.
func (s *state) rollBackHolds() {
	undo := s.holds.undo
	s.holds.undo = nil // changeHold appends to this slice
	s.holds.dropped = nil
	for len(undo) > 0 {
		added := undo[len(undo)-1] == 1
		end := len(undo) - 5
		start := end - int(binary.BigEndian.Uint32(undo[end:]))
		changed := parseHold(undo[start:end])
		s.changeHold(&changed, !added)
		undo = undo[:start]
	}
	s.keepHolds()
}

// keepHolds commits the pending changes to holds, and clears the undo log.
func (s *state) keepHolds() {
	for name, valid := range s.holds.dropped { // the order does not affect the result
		s.removeHolds(name, valid)
	}
	s.holds.dropped = nil
	const keepBytesMax = 1 << 20
	if s.holds.undo = s.holds.undo[:0]; cap(s.holds.undo) > keepBytesMax {
		s.holds.undo = nil
	}
}

// dropHolds ends all holds on the given counters, which have been deleted or have expired. Their
// records stay until keepHolds, so that a refused batch need not restore them.
func (s *state) dropHolds(group string, keys []string) {
	for _, key := range keys {
		if _, found := s.findHold(group, key); !found {
			continue
		}
		if s.holds.dropped == nil {
			s.holds.dropped = map[counterName]map[string]bool{}
		}
		s.holds.dropped[counterName{group, key}] = map[string]bool{}
	}
}

// takeHold removes the record of a hold, so that the caller can end or replace it. It returns the
// hold, unless there is none or dropHolds has ended it.
func (s *state) takeHold(group, key, id string) (hold, bool) {
	taken, found := s.findHold(group, key, id)
	if found {
		s.changeHold(&taken, false)
	}
	if valid, dropped := s.holds.dropped[counterName{group, key}]; dropped && !valid[id] {
		valid[id] = true // any later record with this ID is a new hold
		return hold{}, false
	}
	return taken, found
}

// removeHolds removes the records of a counter's holds, except those whose ID is in valid. This
// cannot be rolled back.
func (s *state) removeHolds(name counterName, valid map[string]bool) {
	var kept []hold
	for {
		first, found := s.findHold(name.group, name.key)
		if !found {
			break
		}
		s.changeHold(&first, false)
		s.holds.undo = s.holds.undo[:0]
		if valid[first.id] {
			kept = append(kept, first)
		}
	}
	for i := range kept {
		s.changeHold(&kept[i], true)
	}
}

// isHeld reports whether o is an increase or decrease with a hold.
func isHeld(o *counter.Operation) bool { return o.Hold != "" && o.Kind.Info().HasDelta }

// applyHold applies an increase or decrease with a hold. If the hold exists, the counter changes
// only by the difference between the new and the old amount. Renewing a hold with the same amount
// does not change the group, and has no event.
func (s *state) applyHold(m *counter.Mutation, o *counter.Operation, name groupName, old group, outcome *counter.Outcome, events *[]counter.Event) *refusal {
	cells := &s.scratch.cells
	sign := int64(1)
	if o.Kind == counter.Decrease {
		sign = -1
	}
	changed := false
	for i, given := range o.Counters {
		before, _ := s.takeHold(o.Group, given.Key, o.Hold)
		at, exists := cells.find(given.Key)
		step, fits := compute(counter.Decrease, given.Value, before.amount*sign) // new amount minus old amount
		if !fits || given.Value == math.MinInt64 {                               // MinInt64 cannot be negated
			return &refusal{code: counter.OutOfRange, counter: i, found: cells.valueAt(at, exists)}
		}
		if step != 0 || !exists {
			change := counter.Operation{Kind: o.Kind, Bounds: o.Bounds}
			_, applied, refusal := cells.change(&change, counter.Counter{Key: given.Key, Value: step}, s.appliedIndex, s.timeMs)
			if refusal != nil {
				refusal.counter = i
				return refusal
			}
			step = applied
			at, _ = cells.find(given.Key)
		}
		one := &cells.cells[at]
		after := hold{group: o.Group, key: given.Key, id: o.Hold, deadlineMs: expiryTime(&o.Expiry, s.timeMs), amount: before.amount + step*sign}
		s.changeHold(&after, true)
		outcome.Counters[i] = counter.Counter{Key: given.Key, Value: one.value}
		outcome.Expires = addExpiry(outcome.Expires, given.Key, one.expiresMs)
		if o.Bounds.Clamp {
			outcome.Applied[given.Key] = after.amount * sign
		}
		if step == 0 && exists {
			continue
		}
		changed = true
		if events != nil {
			*events = append(*events, counter.Event{Revision: s.appliedIndex, Kind: o.Kind, Group: o.Group, Key: given.Key,
				Value: one.value, Delta: step, Hold: o.Hold, User: m.User, TimeMs: s.timeMs})
		}
	}
	if changed {
		s.store(name, old)
	}
	return nil
}

// valueAt returns the value of a counter, 0 if it does not exist.
func (c *cells) valueAt(at int, exists bool) int64 {
	if !exists {
		return 0
	}
	return c.cells[at].value
}

// endHold confirms or releases a hold on all counters that have it.
func (s *state) endHold(m *counter.Mutation, o *counter.Operation, name groupName, old group, outcome *counter.Outcome, events *[]counter.Event) *refusal {
	cells := &s.scratch.cells
	changed := false
	for i := range cells.list() {
		ended, found := s.takeHold(o.Group, cells.cells[i].key, o.Hold)
		if !found {
			continue
		}
		outcome.EndedHolds++
		if o.Kind == counter.Release && s.undoHold(&cells.cells[i], &ended, m.User, events) {
			changed = true
		}
	}
	if changed {
		s.store(name, old)
	}
	if outcome.EndedHolds == 0 && o.Kind == counter.Confirm {
		return &refusal{code: counter.HoldNotFound}
	}
	return nil
}

// undoHold undoes the change of a hold that has ended. It ignores bounds, and saturates at the
// limits of an int64, so it never fails. It reports whether there was anything to undo.
func (s *state) undoHold(one *cell, ended *hold, user string, events *[]counter.Event) bool {
	if ended.amount == 0 {
		return false
	}
	event := counter.Event{Revision: s.appliedIndex, Kind: counter.Decrease, Group: ended.group, Key: ended.key, Delta: ended.amount, Hold: ended.id, User: user, TimeMs: s.timeMs}
	if ended.amount < 0 {
		event.Kind, event.Delta = counter.Increase, -ended.amount
	}
	value, fits := compute(event.Kind, one.value, event.Delta)
	switch {
	case fits:
	case event.Kind == counter.Increase:
		value = math.MaxInt64
	default:
		value = math.MinInt64
	}
	event.Delta = distance(event.Kind, one.value, value)
	one.value, one.modRevision, event.Value = value, s.appliedIndex, value
	if events != nil {
		*events = append(*events, event)
	}
	return true
}

// expireHold undoes an expired hold on all counters where it has the deadline of due, and returns
// their number. So a client cannot confirm a hold that is partly undone. Before level 3, it undoes
// the hold only on due.key.
func (s *state) expireHold(due hold, events *[]counter.Event) (undone int) {
	name := nameOf(due.group)
	old := s.groups.get(name)
	cells := &s.scratch.cells
	cells.unpack(old)
	changed := false
	for i := range cells.list() {
		one := &cells.cells[i]
		if s.level < 3 && one.key != due.key {
			continue
		}
		expired, found := s.findHold(due.group, one.key, due.id)
		if !found || expired.deadlineMs != due.deadlineMs {
			continue
		}
		s.changeHold(&expired, false)
		changed = s.undoHold(one, &expired, "", events) || changed
		undone++
	}
	s.keepHolds()
	if changed {
		s.store(name, old)
		s.scratch.undo = s.scratch.undo[:0]
	}
	return undone
}

// Holds returns a page with up to limit holds of a group. after is "" for the first page, then the
// Cursor of the previous page. Holds reads the state of this node.
func (m *Machine) Holds(group, after string, limit int) counter.HoldPage {
	prefix := string(wire.AppendText(nil, group))
	start := prefix + after
	m.mu.RLock()
	defer m.mu.RUnlock()
	page := counter.HoldPage{Group: group, Revision: m.state.appliedIndex, Holds: []counter.Hold{}}
	for record := range m.state.holds.records.from([]byte(start)) {
		if !strings.HasPrefix(string(record), prefix) {
			break
		}
		if after != "" && strings.HasPrefix(string(record), start) {
			after = "" // no other record begins with start
			continue
		}
		if page.More = len(page.Holds) == limit; page.More {
			break
		}
		h := parseHold(record)
		page.Holds = append(page.Holds, counter.Hold{ID: h.id, Key: h.key, Amount: h.amount, ExpiresMs: h.deadlineMs})
		page.Cursor = string(holdKey(nil, group, h.key, h.id)[len(prefix):])
	}
	return page
}
