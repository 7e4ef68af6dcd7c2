package fsm

import (
	"slices"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
)

// The laws for shares. Every protocol reaches them through a mutation, and docs/using/holds.md states
// them for users. confirmed.go has the law for the IDs of confirmed holds.

// LawsLevel is the lowest level with the laws for shares, and with IDs that name their group.
const LawsLevel Level = 9

// checkSet refuses a set after which undoing a share would give a value that nobody has asked for. old is
// the counter's value. Contributions allow most values, because a set can be a correction of their total.
func (s *state) checkSet(n counter.Name, old, value int64) *refusal {
	if s.level < sharesLevel || s.level < LawsLevel && value == old {
		return nil
	}
	if holds := s.holds.count(n); holds > 0 {
		return &refusal{code: counter.CounterInUse, found: int64(holds)}
	}
	if value == 0 && s.contributions.count(n) > 0 {
		return &refusal{code: counter.CounterInUse}
	}
	if s.level >= LawsLevel && 0 < value && value < old {
		if given := s.contributions.sumsOf(n); value < given.up.plus(given.down).nearest() {
			return &refusal{code: counter.CounterInUse}
		}
	}
	return nil
}

// checkKept refuses a set with keep that would store nothing, if it has compared a value that holds have
// changed. Their release could leave a value that is worse than the one that was dropped.
func (s *state) checkKept(n counter.Name) *refusal {
	if s.level < LawsLevel {
		return nil
	}
	if held := s.holds.sumsOf(n); held.up != (wide{}) || held.down != (wide{}) {
		return &refusal{code: counter.CounterInUse, found: int64(held.count)}
	}
	return nil
}

// checkDelete refuses a delete that could end a hold on only some of its counters. The scratch memory has
// the counters that stay. It does not compare the IDs of the holds, because their number has no bound.
func (s *state) checkDelete(group string, deleted []string) *refusal {
	if s.level < LawsLevel || s.holds.shares.Len() == 0 {
		return nil
	}
	isHeld := func(key string) bool { return s.holds.count(counter.Name{Group: group, Key: key}) > 0 }
	if slices.ContainsFunc(deleted, isHeld) && slices.ContainsFunc(s.scratch.cells.List(), func(c groups.Cell) bool { return isHeld(c.Key) }) {
		return &refusal{code: counter.CounterInUse}
	}
	return nil
}

// hasShares reports whether a premise about shares is false. A transaction has such a premise for each
// counter that it renames, copies or takes, because it would carry the value away without the shares.
func (s *state) hasShares(p *counter.Premise) bool {
	n := counter.Name{Group: p.Group, Key: p.Key}
	return s.holds.count(n) > 0 || p.Aspect == counter.AspectUnshared && s.contributions.count(n) > 0
}

// boundsBesideHolds narrows bounds, so that a counter stays within the given ones whichever of its holds
// are released. own is the hold that is being changed, if any. It is left out, because its release undoes
// the change too.
func (s *state) boundsBesideHolds(n counter.Name, b counter.Bounds, own *share) counter.Bounds {
	if s.level < LawsLevel || !b.HasMin && !b.HasMax {
		return b
	}
	held := s.holds.sumsOf(n)
	held.add(own, -1)
	if b.HasMin {
		b = b.WithMin(wideOf(b.Min()).plus(held.up).nearest())
	}
	if b.HasMax {
		b = b.WithMax(wideOf(b.Max()).plus(held.down).nearest())
	}
	return b
}

// lapsedMs is how long after the latest deadline of its holds a settlement may name an expired counter:
// a day, because a hold can be renewed on its other counters.
const lapsedMs = 24 * 60 * 60 * 1000

// noteLapsed remembers the counters that expire with open holds while another held counter stays, so that
// a settlement can tell their keys from misspelt ones. The scratch memory has the counters that stay.
func (s *state) noteLapsed(group string, expired []string) {
	if s.level < LawsLevel || s.holds.shares.Len() == 0 {
		return
	}
	isHeld := func(c groups.Cell) bool { return s.holds.latest(counter.Name{Group: group, Key: c.Key}) > s.timeMs }
	if !slices.ContainsFunc(s.scratch.cells.List(), isHeld) {
		return
	}
	for _, key := range expired {
		n := counter.Name{Group: group, Key: key}
		if latestMs := s.holds.latest(n); latestMs > s.timeMs {
			s.ids.extend(idOfLapsed(n), min(latestMs, counter.ExpiryTimeMaxMs)+lapsedMs)
		}
	}
}

// hasLapsed reports whether noteLapsed remembers a counter.
func (s *state) hasLapsed(n counter.Name) bool {
	return s.level >= LawsLevel && s.ids.deadline(idOfLapsed(n)) > s.timeMs
}

// latest returns the latest deadline of a counter's shares, or 0 if there is none.
func (l *ledger) latest(n counter.Name) int64 {
	name := new(keyBuffer).name(n)
	if end := l.deadlines.Rank(sorted.After(name)); end > l.deadlines.Rank(name) {
		for key := range l.deadlines.FromRank(end - 1) {
			return sorted.TimeAtStart(key[len(name):])
		}
	}
	return 0
}
