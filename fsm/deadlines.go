package fsm

import (
	"bytes"
	"math"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
)

// A counter expires when log time reaches its expiry. From then on, reads and changes treat it as
// missing. The counter is removed by the next change to its group or by a TypeExpire command. The
// leader proposes TypeExpire when the earliest deadline has passed. Watchers get an event when the
// counter is removed. Both also undo expired holds and contributions; see overdue.go. What has
// expired depends only on log time, so every node removes the same counters.
//
// The index groups.Store.Deadlines has the ID of each group, for the counter that expires first.
// ledger.due has the name of each counter, for the share that is undone first.

// NextDeadline returns when the next counter, hold, contribution or ID expires, in Unix milliseconds,
// or math.MaxInt64 if none does. At that time the leader proposes a TypeExpire command.
func (m *Machine) NextDeadline() int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state
	return min(sorted.FirstDeadline(&s.groups.Deadlines), sorted.FirstDeadline(&s.holds.due), sorted.FirstDeadline(&s.contributions.due), s.ids.firstDeadline())
}

// IdleSinceMs returns since when the state has waited for a command. That is log time, or the earlier
// time at which a result should have left the idempotency table, because each command evicts only a
// few. It returns math.MaxInt64 at level 1, which has no TypeExpire.
func (m *Machine) IdleSinceMs() int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state
	if s.level < 2 {
		return math.MaxInt64
	}
	return s.timeMs - s.idempotency.overdueMs(s.timeMs, s.level)
}

// isDue reports whether the first deadline of an index has passed.
func (s *state) isDue(index *sorted.Map) bool {
	return index.Len() > 0 && sorted.FirstDeadline(index) <= s.timeMs
}

// expire undoes expired holds and contributions, and removes expired counters: countMax of each, or
// a few more, because each call of expireGroup or expireShare runs to its end. So a backlog of one
// sort does not delay the others. It also removes expired IDs.
func (s *state) expire(countMax uint64, events *[]counter.Event) {
	if s.level < 4 {
		s.expireInOrder(countMax, events)
		return
	}
	s.expireShares(&s.holds, countMax, events)
	s.expireShares(&s.contributions, countMax, events)
	for expired := uint64(0); expired < countMax && s.isDue(&s.groups.Deadlines); {
		expired += s.expireFirstGroup(events)
	}
	s.ids.expire(s.timeMs)
}

// expireInOrder is the rule of the levels 2 and 3: countMax of all sorts, earliest deadline first.
func (s *state) expireInOrder(countMax uint64, events *[]counter.Event) {
	for expired := uint64(0); expired < countMax && (s.isDue(&s.groups.Deadlines) || s.isDue(&s.holds.due)); {
		group, _ := s.groups.Deadlines.First()
		if hold, _ := s.holds.due.First(); hold != nil && (group == nil || bytes.Compare(hold, group) < 0) {
			expired += s.expireShare(&s.holds, dueName(hold), events)
		} else {
			expired += s.expireFirstGroup(events)
		}
	}
}

// expireShares undoes expired shares. The counters that have some take turns, so that the million
// viewers of one stream do not delay the hold of a seat.
func (s *state) expireShares(l *ledger, countMax uint64, events *[]counter.Event) {
	var turn []counter.Name
	for expired := uint64(0); expired < countMax && s.isDue(&l.due); turn = turn[:0] {
		for key := range l.due.From(nil) {
			if sorted.TimeAtStart(key) > s.timeMs || uint64(len(turn)) == countMax-expired {
				break
			}
			turn = append(turn, dueName(key))
		}
		for i := 0; i < len(turn) && expired < countMax; i++ {
			expired += s.expireGroup(groups.NameOf(turn[i].Group), events) // its counter may have expired, too
			expired += s.expireShare(l, turn[i], events)
		}
	}
}

func dueName(key []byte) counter.Name {
	r := newReader(string(key[sorted.TimeBytes:]))
	return r.name()
}

// expireShare undoes the earliest share of a counter if it has expired, and returns on how many
// counters it did. From level 3 on, a hold is undone on all counters of the group where it has that
// deadline. So a client cannot confirm a hold that is partly undone.
func (s *state) expireShare(l *ledger, due counter.Name, events *[]counter.Event) (undone uint64) {
	var b keyBuffer
	deadlineMs, first := l.earliest(b.name(due))
	if deadlineMs == 0 || deadlineMs > s.timeMs {
		return 0
	}
	id, name := string(first), groups.NameOf(due.Group)
	old := s.groups.Get(name)
	cells := &s.scratch.cells
	cells.Unpack(old)
	changed := false
	for i := range cells.List() {
		one := cells.At(i)
		if one.Key != due.Key && (l.ranked || s.level < 3) {
			continue
		}
		n := counter.Name{Group: due.Group, Key: one.Key}
		if expired := l.get(n, id); expired.deadlineMs == deadlineMs {
			l.replace(n, expired, share{id: id})
			changed = s.undoShare(l, due.Group, one, expired, "", events) || changed
			undone++
		}
	}
	if changed {
		s.store(name, old)
	}
	return undone
}

func (s *state) expireFirstGroup(events *[]counter.Event) uint64 {
	key, _ := s.groups.Deadlines.First()
	r := newReader(string(key[sorted.TimeBytes:]))
	return s.expireGroup(groups.NameOf(r.Text()), events)
}

// expireGroup removes the expired counters of a group, and returns how many there were.
func (s *state) expireGroup(name groups.Name, events *[]counter.Event) uint64 {
	old := s.groups.Get(name)
	if first, _ := old.Expiries(); first == 0 || first > s.timeMs {
		return 0
	}
	s.scratch.cells.Unpack(old)
	for _, cell := range s.scratch.cells.List() {
		if cell.Expired(s.timeMs) {
			s.emit(events, counter.Event{Kind: counter.Delete, Group: name.ID, Key: cell.Key, Previous: cell.Value, Expired: true})
		}
	}
	expired := s.scratch.cells.Expire(s.timeMs)
	s.store(name, old)
	s.noteLapsed(name.ID, expired)
	s.dropShares(name.ID, expired)
	return uint64(len(expired))
}
