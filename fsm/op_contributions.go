package fsm

import (
	"encoding/binary"
	"math"
	"strconv"

	"tally/counter"
	"tally/internal/state/arithmetic"
)

// A contribution is what one user has added to a counter. Contributions are the shares in
// state.contributions; see ledger.go. None has the amount 0.

// contribute applies Contribute, IncreaseContribution or Withdraw. A contribution that keeps its
// amount does not change the group, has no event, and keeps its place among equal ones.
func (s step) contribute(o *counter.Operation, outcome *counter.Outcome) (changed bool, _ *refusal) {
	cells := &s.scratch.cells
	keys := o.ContributionKeys()
	given := o.Counters
	if o.Kind == counter.Withdraw {
		given = nil
	}
	for _, key := range keys[len(given):] {
		if ended := s.contributions.remove(counter.Name{Group: o.Group, Key: key}, o.Contributor); ended.exists {
			at, _ := cells.Find(key)
			changed = s.undoShare(&s.contributions, o.Group, cells.At(at), ended, s.user, s.events)
		}
	}
	for i, c := range given {
		moved, refusal := s.contributeTo(o, c)
		if refusal != nil {
			refusal.counter = i
			return false, refusal
		}
		changed = changed || moved
	}
	outcome.Counters, outcome.Applied = nil, nil
	outcome.Contributions = make([]counter.Contribution, len(keys))
	for i, key := range keys {
		outcome.Contributions[i] = s.contribution(o.Group, counter.Counter{Key: key, Value: cells.ValueAt(cells.Find(key))}, o.Contributor)
	}
	return changed, nil
}

// contributeTo changes the contribution to one counter, and reports whether the counter has changed.
func (s step) contributeTo(o *counter.Operation, given counter.Counter) (changed bool, _ *refusal) {
	cells := &s.scratch.cells
	n := counter.Name{Group: o.Group, Key: given.Key}
	before := s.contributions.get(n, o.Contributor)
	at, exists := cells.Find(given.Key)
	amount, fits := given.Value, true
	if o.Kind == counter.IncreaseContribution {
		amount, fits = arithmetic.Compute(counter.Increase, before.amount, given.Value)
	}
	difference, differenceFits := arithmetic.Compute(counter.Decrease, amount, before.amount)
	if (exists || !o.Existing) && s.level >= sharesLevel && amount == 0 && isZeroBest(o.Keep, before) {
		return false, &refusal{code: zeroIsBest}
	}
	switch {
	case !exists && o.Existing:
		return false, &refusal{code: counter.CounterNotFound, found: int64(cells.Count)}
	case o.Keep != 0 && (amount == 0 || before.exists && !isBetter(o.Keep, amount, before.amount)):
		return false, nil
	case !fits || !differenceFits || amount == math.MinInt64 || difference == math.MinInt64: // it cannot be negated
		return false, &refusal{code: counter.OutOfRange, found: cells.ValueAt(at, exists)}
	case o.ContributionMax != 0 && (difference > 0 && amount > o.ContributionMax || difference < 0 && amount < 0):
		return false, &refusal{code: contributionOutOfBounds, found: before.amount}
	case !before.exists && amount != 0 && s.contributions.shares.Len() >= s.contributorsMax && s.contributions.count(n) >= s.contributorsMax:
		return false, &refusal{code: counter.TooManyContributors}
	}
	after := before
	if difference != 0 {
		kind, operand := stepOf(difference)
		one, applied, refusal := s.change(&counter.Operation{Kind: kind, Group: o.Group, Bounds: o.Bounds}, counter.Counter{Key: given.Key, Value: operand}, &share{})
		if refusal != nil {
			return false, refusal
		}
		if applied != 0 {
			after.amount, _ = arithmetic.Compute(kind, before.amount, applied)
			after.revision, after.tiebreak = s.appliedIndex, uint16(o.Tiebreak)
		}
		if changed = applied != 0 || !exists; changed {
			s.emit(s.events, counter.Event{Kind: kind, Group: o.Group, Key: given.Key, Value: one.Value, Delta: applied, User: s.user, Contributor: o.Contributor, Contribution: after.amount})
		}
	}
	if arithmetic.SetsExpiry(&o.Expiry, before.deadlineMs) {
		after.deadlineMs = arithmetic.ExpiryTime(&o.Expiry, s.timeMs)
	}
	if after.exists = after.amount != 0; !after.exists {
		after = share{id: o.Contributor}
	}
	s.contributions.replace(n, before, after)
	return changed, nil
}

// isZeroBest reports whether keep would have to store a contribution of 0, which is impossible. A user
// without a contribution reads as 0, which suits a highest score, but would hide a lowest one.
func isZeroBest(keep counter.Keep, before share) bool {
	if !before.exists {
		return keep == counter.KeepLowest
	}
	return keep != 0 && isBetter(keep, 0, before.amount)
}

// contribution returns what a user has given to counter c of a group.
func (s *state) contribution(group string, c counter.Counter, user string) counter.Contribution {
	n := counter.Name{Group: group, Key: c.Key}
	sh := s.contributions.get(n, user)
	return counter.Contribution{Key: c.Key, Value: sh.amount, ExpiresMs: sh.deadlineMs, Counter: c.Value, Contributors: s.contributions.count(n)}
}

// appendContributionResult appends what a retry needs. For each of Operation.ContributionKeys, that
// is: contribution varint, its deadline uvarint, value of the counter varint, contributors uvarint.
func appendContributionResult(dst []byte, _ *counter.Operation, outcome *counter.Outcome) []byte {
	for _, c := range outcome.Contributions {
		dst = binary.AppendUvarint(binary.AppendVarint(dst, c.Value), uint64(c.ExpiresMs))
		dst = binary.AppendUvarint(binary.AppendVarint(dst, c.Counter), uint64(c.Contributors))
	}
	return dst
}

func readContributionResult(r reader, o *counter.Operation, outcome *counter.Outcome) reader {
	for _, key := range o.ContributionKeys() {
		outcome.Contributions = append(outcome.Contributions,
			counter.Contribution{Key: key, Value: r.Varint(), ExpiresMs: int64(r.Uvarint()), Counter: r.Varint(), Contributors: int(r.Uvarint())})
	}
	return r
}

// contributionOutOfBounds tells a contribution beyond Operation.ContributionMax from a counter beyond
// its bounds. Callers get OutOfBounds for both.
const contributionOutOfBounds counter.Code = "contribution_out_of_bounds"

// zeroIsBest is the refusal for which isZeroBest is true. Callers get InvalidRequest.
const zeroIsBest counter.Code = "zero_is_best"

// explainContribution explains why a contribution was refused.
func (r *refusal) explainContribution(o *counter.Operation) *counter.Error {
	switch key := strconv.Quote(o.Counters[r.counter].Key); r.code {
	case counter.OutOfRange:
		return counter.Errorf(r.code, "the counter %s is %d; it or the contribution would overflow a signed 64-bit integer, and nothing was changed", key, r.found)
	case counter.TooManyContributors:
		return counter.Errorf(r.code, "the counter %s has %d contributors, which is the limit; nothing was changed; use another counter", key, counter.ContributorsMax)
	case counter.OutOfBounds:
		return r.outOfBounds(o, "the counter %s is %d; this contribution would make it cross a bound, and nothing was changed", key, r.found)
	case zeroIsBest:
		return counter.Errorf(counter.InvalidRequest, "0 would be the best contribution to %s, but a contribution cannot store 0; nothing was changed; shift all scores so that none is 0, for example by adding 1, or give each user a counter", key).WithParam("keep")
	case contributionOutOfBounds:
		return r.outOfBounds(o, "the contribution to %s is %d, and must stay between 0 and %d; nothing was changed", key, r.found, o.ContributionMax)
	}
	return r.explainCounter(o)
}
