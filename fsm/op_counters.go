package fsm

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/internal/state/arithmetic"
)

// Set, Increase, Decrease and Delete: how they are applied, stored for retries, and refused.

// applyChange applies Set, Increase or Decrease, with or without a hold.
func (s step) applyChange(o *counter.Operation, outcome *counter.Outcome) (changed bool, _ *refusal) {
	if isHeld(o) {
		return s.applyHold(o, outcome)
	}
	return s.changeCounters(o, outcome)
}

// changeCounters applies Set, Increase or Decrease. A counter that is changed to the same value has
// an event, too, unless o has Keep.
func (s step) changeCounters(o *counter.Operation, outcome *counter.Outcome) (changed bool, _ *refusal) {
	cells := &s.scratch.cells
	for i, given := range o.Counters {
		if o.Whole {
			given.Key = s.changeOthers(o, given.Key)
		}
		var previous int64
		if o.Kind == counter.Set {
			previous = cells.ValueAt(cells.Find(given.Key))
			old, refusal := s.keptBySet(o, given)
			if refusal != nil {
				refusal.counter = i
				return false, refusal
			}
			if old != nil {
				outcome.Counters[i] = counter.Counter{Key: given.Key, Value: old.Value}
				outcome.Expires = groups.AddExpiry(outcome.Expires, given.Key, old.ExpiresMs)
				continue
			}
		}
		before := cells.Count
		one, applied, refusal := s.change(o, given, &share{})
		if refusal != nil {
			refusal.counter = i
			return false, refusal
		}
		if changed = true; o.Kind == counter.Set && s.level >= 2 {
			outcome.Created += cells.Count - before
		}
		outcome.Counters[i] = counter.Counter{Key: given.Key, Value: one.Value}
		outcome.Expires = groups.AddExpiry(outcome.Expires, given.Key, one.ExpiresMs)
		if o.Bounds.Clamp {
			outcome.Applied[given.Key] = applied
		}
		if o.Kind == counter.Set {
			applied = 0
		}
		s.emit(s.events, counter.Event{Kind: o.Kind, Group: o.Group, Key: given.Key, Value: one.Value, Previous: previous, Delta: applied, User: s.user})
	}
	return changed, nil
}

// keptBySet returns the counter if a set with keep leaves it as it is, or the refusal of the set.
func (s step) keptBySet(o *counter.Operation, given counter.Counter) (*groups.Cell, *refusal) {
	at, found := s.scratch.cells.Find(given.Key)
	if !found {
		return nil, nil
	}
	n, old := counter.Name{Group: o.Group, Key: given.Key}, s.scratch.cells.At(at)
	if o.Keep != 0 && !isBetter(o.Keep, given.Value, old.Value) {
		return old, s.checkKept(n)
	}
	return nil, s.checkSet(n, old.Value, given.Value)
}

// isBetter reports whether value replaces old in an operation with keep.
func isBetter(keep counter.Keep, value, old int64) bool {
	return value != old && (value > old) == (keep == counter.KeepHighest)
}

// changeOthers applies a Whole operation to all counters in the scratch memory except for one. It
// returns the key of that one, which the caller changes as usual.
func (s step) changeOthers(o *counter.Operation, key string) string {
	c := &s.scratch.cells
	if o.Kind != counter.Set && c.Count > 0 {
		key = c.At(c.Count - 1).Key
	}
	for at := 0; at < c.Count; {
		if c.At(at).Key == key {
			at++
			continue
		}
		event := counter.Event{Kind: counter.Delete, Group: o.Group, Key: c.At(at).Key, User: s.user}
		if o.Kind == counter.Set {
			event.Previous = c.At(at).Value
			c.Remove(at)
			s.dropShares(o.Group, []string{event.Key})
		} else {
			event.Kind, event.Value = o.Kind, c.At(at).Value
			c.SetExpiry(at, arithmetic.ExpiryTime(&o.Expiry, s.timeMs))
			at++
		}
		s.emit(s.events, event)
	}
	return key
}

// change applies o to one counter in the scratch memory. It returns the counter's cell, valid until
// the next change, and how much of the operand was applied. own is as for boundsBesideHolds.
func (s step) change(o *counter.Operation, given counter.Counter, own *share) (changed *groups.Cell, applied int64, _ *refusal) {
	c := &s.scratch.cells
	at, found := c.Find(given.Key)
	old := o.Kind.Info().Missing
	if found {
		old = c.At(at).Value
	}
	if o.Existing && !found || o.Expiry.Existing && (!found || o.Expiry.Rule == counter.ExpireNever && c.At(at).ExpiresMs == 0) {
		return nil, 0, &refusal{code: counter.CounterNotFound, found: int64(c.Count)}
	}
	value, fits := arithmetic.Compute(o.Kind, old, given.Value)
	applied = given.Value
	if o.Bounds.HasMin || o.Bounds.HasMax {
		bounds := s.boundsBesideHolds(counter.Name{Group: o.Group, Key: given.Key}, o.Bounds, own)
		if limit, crossed := crosses(o.Kind, &bounds, old, given.Value, value, fits); crossed {
			if !o.Bounds.Clamp {
				refused := &refusal{code: counter.OutOfBounds, found: old}
				if _, crossed := crosses(o.Kind, &o.Bounds, old, given.Value, value, fits); !crossed {
					refused.code = heldOutOfBounds
				}
				if found && s.level >= 8 {
					refused.expiresMs = c.At(at).ExpiresMs
				}
				return nil, 0, refused
			}
			value, applied, fits = limit, distance(o.Kind, old, limit), true
		}
	}
	switch {
	case !fits:
		return nil, 0, &refusal{code: counter.OutOfRange, found: old}
	case found:
		s.setValue(c.At(at), value)
	case c.Count == counter.GroupCountersMax:
		return nil, 0, &refusal{code: counter.TooManyCounters}
	default:
		created := groups.Cell{Key: given.Key, Value: value, ModRevision: s.appliedIndex}
		if o.Inherit {
			created.ExpiresMs = arithmetic.SharedExpiry(c.List(), func(one groups.Cell) int64 { return one.ExpiresMs })
		}
		c.Insert(at, created)
	}
	if arithmetic.SetsExpiry(&o.Expiry, c.At(at).ExpiresMs) {
		c.SetExpiry(at, arithmetic.ExpiryTime(&o.Expiry, s.timeMs))
	}
	return c.At(at), applied, nil
}

// setValue writes a counter. From level 4 on, the counter keeps its revision while it keeps its
// value, because rankings order equal values by that revision.
func (s *state) setValue(c *groups.Cell, value int64) {
	if value != c.Value || s.level < 4 {
		c.Value, c.ModRevision = value, s.appliedIndex
	}
}

// crosses reports whether a change from old to value crosses one of the bounds. limit is the value
// to clamp to: the bound, or old if old is already beyond it. The caller sets fits to false if
// value overflowed.
func crosses(kind counter.Kind, b *counter.Bounds, old, operand, value int64, fits bool) (limit int64, crossed bool) {
	switch {
	case operand == 0:
		return 0, false
	case raises(kind, operand):
		return max(old, b.Max()), b.HasMax && (!fits || value > b.Max())
	default:
		return min(old, b.Min()), b.HasMin && (!fits || value < b.Min())
	}
}

// raises reports whether the operation makes a counter larger. operand must not be 0.
func raises(kind counter.Kind, operand int64) bool {
	return (operand > 0) == (kind == counter.Increase)
}

// distance returns the operand that changes a counter from one value to the other.
func distance(kind counter.Kind, from, to int64) int64 {
	if kind == counter.Decrease {
		return from - to
	}
	return to - from
}

// deleteCounters applies Delete. The keys that existed have events: in the caller's order, or sorted
// if the operation deletes all.
func (s step) deleteCounters(o *counter.Operation, outcome *counter.Outcome) (changed bool, _ *refusal) {
	c := &s.scratch.cells
	deleted := []string{}
	var previous [counter.GroupCountersMax]int64 // the values of the deleted counters
	if o.All {
		for i, cell := range c.List() {
			previous[i] = cell.Value
			deleted = append(deleted, cell.Key)
		}
		c.Count, outcome.DeletedCount = 0, len(deleted)
	} else {
		for _, key := range o.Keys {
			if at, found := c.Find(key); found {
				previous[len(deleted)] = c.At(at).Value
				c.Remove(at)
				deleted = append(deleted, key)
			}
		}
		if refusal := s.checkDelete(o.Group, deleted); refusal != nil {
			return false, refusal
		}
		outcome.Deleted = deleted
	}
	for i, key := range deleted {
		s.emit(s.events, counter.Event{Kind: o.Kind, Group: o.Group, Key: key, Previous: previous[i], User: s.user})
	}
	s.dropShares(o.Group, deleted)
	return len(deleted) > 0, nil
}

// appendCounterResult appends what a retry of o cannot take from the request:
//
//	set                  nothing: the new values are in the request; with keep as an increase
//	increase, decrease   for each counter: new value varint; with clamp also how much of the
//	                     operand was applied, varint
//	delete of keys       one bit for each key, 1: it existed; the first key is
//	                     the lowest bit of the first byte
//	delete of all        number of deleted counters uvarint
func appendCounterResult(dst []byte, o *counter.Operation, outcome *counter.Outcome) []byte {
	switch {
	case o.Kind == counter.Set && o.Keep == 0:
		return dst
	case o.All:
		return binary.AppendUvarint(dst, uint64(outcome.DeletedCount))
	case o.Kind == counter.Delete:
		return appendDeleted(dst, o.Keys, outcome.Deleted)
	}
	for _, c := range outcome.Counters {
		dst = binary.AppendVarint(dst, c.Value)
		if o.Bounds.Clamp {
			dst = binary.AppendVarint(dst, outcome.Applied[c.Key])
		}
	}
	return dst
}

// readCounterResult is the inverse of appendCounterResult.
func readCounterResult(r reader, o *counter.Operation, outcome *counter.Outcome) reader {
	switch {
	case o.All:
		outcome.DeletedCount = r.counterCount()
	case o.Kind == counter.Delete:
		outcome.Deleted = r.deleted(o.Keys)
	case o.Kind == counter.Set && o.Keep == 0:
		outcome.Counters = slices.Clone(o.Counters)
	default:
		if outcome.Counters = slices.Clone(o.Counters); o.Bounds.Clamp {
			outcome.Applied = make(map[string]int64, len(o.Counters))
		}
		for i, c := range o.Counters {
			if outcome.Counters[i].Value = r.Varint(); o.Bounds.Clamp {
				outcome.Applied[c.Key] = r.Varint()
			}
		}
	}
	return r
}

// appendDeleted appends one bit for each key: 1 if it was deleted. deleted must have the same
// order as keys.
func appendDeleted(dst []byte, keys, deleted []string) []byte {
	start := len(dst)
	dst = append(dst, make([]byte, (len(keys)+7)/8)...)
	for i, key := range keys {
		if len(deleted) > 0 && deleted[0] == key {
			dst[start+i/8] |= 1 << (i % 8)
			deleted = deleted[1:]
		}
	}
	return dst
}

// deleted reads which of the keys were deleted.
func (r *reader) deleted(keys []string) []string {
	deleted := []string{}
	var bits byte
	for i, key := range keys {
		if i%8 == 0 {
			bits = r.Byte()
		}
		if bits&1 != 0 {
			deleted = append(deleted, key)
		}
		bits >>= 1
	}
	if bits != 0 {
		r.Failf("more keys were deleted than the %d named", len(keys))
	}
	return deleted
}

// heldOutOfBounds is a bound that would be crossed only if holds were released. Callers get OutOfBounds.
const heldOutOfBounds counter.Code = "held_out_of_bounds"

// explainDelete explains why a delete was refused.
func (r *refusal) explainDelete(*counter.Operation) *counter.Error {
	return counter.Errorf(r.code, "a deleted counter and a counter that stays both have open holds, so a hold could end on only a part of its counters; nothing was changed; end the holds first, or delete all held counters of the group in one operation")
}

// explainCounter explains why one of the counters of o was refused.
func (r *refusal) explainCounter(o *counter.Operation) *counter.Error {
	given := o.Counters[r.counter]
	key := strconv.Quote(given.Key)
	switch r.code {
	case counter.OutOfRange:
		return counter.Errorf(r.code, "the counter %s is %d; to %s it by %d would overflow a signed 64-bit integer, and nothing was changed", key, r.found, o.Kind, given.Value)
	case counter.OutOfBounds:
		if o.Hold != "" { // a renewal changes the counter only by the difference
			return r.outOfBounds(o, "the counter %s is %d; to hold %d in all would cross the bound %s, and nothing was changed", key, r.found, given.Value, explainBound(o, given.Value))
		}
		return r.outOfBounds(o, "the counter %s is %d; to %s it by %d would cross the bound %s, and nothing was changed", key, r.found, o.Kind, given.Value, explainBound(o, given.Value))
	case heldOutOfBounds:
		return r.outOfBounds(o, "the counter %s is %d, but that includes open holds, whose release after this change would make it cross a bound; nothing was changed; try again when the holds are confirmed", key, r.found)
	case counter.CounterInUse:
		if r.found == 0 {
			return counter.Errorf(r.code, "the counter %s has contributions, which a set to 0 or to less than their sum would leave in place; nothing was changed; to reset the counter, delete it and set it in one batch", key)
		}
		return counter.Errorf(r.code, "the counter %s has open holds, whose release or expiry would change the new value; nothing was changed; increase or decrease it by the difference instead", key)
	case counter.TooManyCounters:
		return counter.Errorf(r.code, "the group has %d counters, which is the limit, and %s is not one of them; nothing was changed; delete a counter or use another group", counter.GroupCountersMax, key)
	}
	err := counter.Errorf(r.code, "the group has no counter %s whose expiry can be changed; nothing was changed", key)
	if o.Existing {
		err.Detail = fmt.Sprintf("the group has no counter %s, and this change must not create it; nothing was changed", key)
	}
	err.Value = r.found
	return err
}

// explainBound returns the bound that o would cross. A hold that shrinks moves the counter in the
// opposite direction. A refusal does not store the direction, so both bounds of a hold are named.
func explainBound(o *counter.Operation, operand int64) string {
	switch b := &o.Bounds; {
	case isHeld(o) && b.HasMin && b.HasMax:
		return fmt.Sprintf("%d or %d", b.Min(), b.Max())
	case b.HasMax && (raises(o.Kind, operand) || !b.HasMin):
		return strconv.FormatInt(b.Max(), 10)
	}
	return strconv.FormatInt(o.Bounds.Min(), 10)
}
