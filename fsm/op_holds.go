package fsm

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strconv"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/internal/state/arithmetic"
)

// Holds are changes of counters that are undone at a deadline, unless they are renewed or confirmed
// first. They are the shares in state.holds; see ledger.go.

// isHeld reports whether o is an increase or decrease with a hold.
func isHeld(o *counter.Operation) bool { return o.Hold != "" && o.Kind.Info().HasDelta }

// applyHold applies an increase or decrease with a hold. If the hold exists, the counter changes
// only by the difference between the new and the old amount. Renewing a hold with the same amount
// does not change the group, and has no event.
func (s step) applyHold(o *counter.Operation, outcome *counter.Outcome) (changed bool, _ *refusal) {
	cells := &s.scratch.cells
	sign := int64(1)
	if o.Kind == counter.Decrease {
		sign = -1
	}
	for i, given := range o.Counters {
		held := counter.Name{Group: o.Group, Key: given.Key}
		before := s.holds.get(held, o.Hold)
		at, exists := cells.Find(given.Key)
		if o.Existing && !exists {
			return false, &refusal{code: counter.CounterNotFound, counter: i, found: int64(cells.Count)}
		}
		difference, fits := arithmetic.Compute(counter.Decrease, given.Value, before.amount*sign) // new amount minus old amount
		if !fits || given.Value == math.MinInt64 {                                                // MinInt64 cannot be negated
			return false, &refusal{code: counter.OutOfRange, counter: i, found: cells.ValueAt(at, exists)}
		}
		if difference != 0 || !exists {
			change := counter.Operation{Kind: o.Kind, Group: o.Group, Bounds: o.Bounds}
			_, applied, refusal := s.change(&change, counter.Counter{Key: given.Key, Value: difference}, &before)
			if refusal != nil {
				refusal.counter = i
				return false, refusal
			}
			difference = applied
			at, _ = cells.Find(given.Key)
		}
		one := cells.At(at)
		after := share{exists: true, id: o.Hold, deadlineMs: arithmetic.ExpiryTime(&o.Expiry, s.timeMs), amount: before.amount + difference*sign}
		s.holds.replace(held, before, after)
		outcome.Counters[i] = counter.Counter{Key: given.Key, Value: one.Value}
		outcome.Expires = groups.AddExpiry(outcome.Expires, given.Key, one.ExpiresMs)
		if o.Bounds.Clamp {
			outcome.Applied[given.Key] = after.amount * sign
		}
		if difference != 0 || !exists {
			changed = true
			s.emit(s.events, counter.Event{Kind: o.Kind, Group: o.Group, Key: given.Key, Value: one.Value, Delta: difference, User: s.user, Hold: o.Hold})
		}
	}
	if s.level >= sharesLevel && cells.Count > len(o.Counters) {
		s.moveDeadline(o)
	}
	s.noteHeld(o)
	return changed, nil
}

// moveDeadline gives the deadline of o to all counters that have its hold. If a part of a hold could
// expire alone, a confirm would succeed although that part was sold again.
func (s step) moveDeadline(o *counter.Operation) {
	for _, one := range s.scratch.cells.List() {
		held := counter.Name{Group: o.Group, Key: one.Key}
		if before := s.holds.get(held, o.Hold); before.exists {
			after := before
			after.deadlineMs = arithmetic.ExpiryTime(&o.Expiry, s.timeMs)
			s.holds.replace(held, before, after)
		}
	}
}

// endHold confirms or releases a hold on all counters that have it. A confirm with counters keeps
// only those amounts, and undoes the rest as a release does.
func (s step) endHold(o *counter.Operation, outcome *counter.Outcome) (changed bool, _ *refusal) {
	cells := &s.scratch.cells
	unheld := slices.IndexFunc(o.Counters, func(c counter.Counter) bool {
		n := counter.Name{Group: o.Group, Key: c.Key}
		return !s.holds.get(n, o.Hold).exists && !s.hasLapsed(n)
	})
	deadlineMs := int64(0) // the latest, because a hold from before sharesLevel can have several
	for i := range cells.List() {
		one := cells.At(i)
		ended := s.holds.remove(counter.Name{Group: o.Group, Key: one.Key}, o.Hold)
		if !ended.exists {
			continue
		}
		outcome.EndedHolds++
		kept := ended.amount
		if o.Kind == counter.Release {
			kept = 0
		} else if at := slices.IndexFunc(o.Counters, func(c counter.Counter) bool { return c.Key == one.Key }); at >= 0 {
			held, used := max(kept, -kept), o.Counters[at].Value
			if used > held {
				return false, &refusal{code: counter.OutOfBounds, counter: at, found: held}
			}
			kept = used * int64(cmp.Compare(kept, 0))
		}
		ended.amount -= kept
		changed = s.undoShare(&s.holds, o.Group, one, ended, s.user, s.events) || changed
		if o.Kind == counter.Confirm {
			deadlineMs = max(deadlineMs, ended.deadlineMs)
			s.emit(s.events, counter.Event{Kind: o.Kind, Group: o.Group, Key: one.Key, Value: one.Value, Amount: kept, User: s.user, Hold: o.Hold})
		}
	}
	if outcome.EndedHolds == 0 && o.Kind == counter.Confirm {
		return false, &refusal{code: counter.HoldNotFound}
	}
	if unheld >= 0 { // ignoring a misspelt key would confirm the whole hold
		return false, &refusal{code: counter.CounterNotFound, counter: unheld}
	}
	if o.Kind == counter.Confirm {
		s.noteConfirmed(o, deadlineMs)
	}
	outcome.Counters = nil
	return changed, nil
}

// appendHoldResult appends what a retry of a confirm or a release needs: the number of holds that
// have ended, uvarint. An increase or decrease with a hold has the result of one without.
func appendHoldResult(dst []byte, _ *counter.Operation, outcome *counter.Outcome) []byte {
	return binary.AppendUvarint(dst, uint64(outcome.EndedHolds))
}

func readHoldResult(r reader, _ *counter.Operation, outcome *counter.Outcome) reader {
	outcome.EndedHolds = r.counterCount()
	return r
}

// explainConfirmed explains the refusal of checkConfirmed.
func (r *refusal) explainConfirmed(o *counter.Operation) *counter.Error {
	advice := "drop a late renewal or a repeated order, and give a new reservation a new ID"
	if !isHeld(o) {
		advice = "the confirmed amounts stay, so do not write them again"
	}
	return counter.Errorf(r.code, "the hold %s was confirmed, so its ID is refused until %s; nothing was changed; %s", strconv.Quote(o.Hold), counter.TimeText(r.found), advice)
}

// explainConfirm explains why a confirm was refused.
func (r *refusal) explainConfirm(o *counter.Operation) *counter.Error {
	hold := strconv.Quote(o.Hold)
	if r.code == counter.HoldNotFound {
		return counter.Errorf(r.code, "the group has no hold %s; its time was up, or it was confirmed or released before; nothing was changed", hold)
	}
	used := o.Counters[r.counter]
	if r.code == counter.CounterNotFound {
		return counter.Errorf(r.code, "the hold %s is not on the counter %s; nothing was changed, and the hold stays", hold, strconv.Quote(used.Key))
	}
	return r.outOfBounds(o, "%d of the counter %s were used, but only %d are held; nothing was changed, and the hold stays; release it and write the used amount in one batch", used.Value, strconv.Quote(used.Key), r.found)
}
