package fsm

import (
	"encoding/binary"
	"math"

	"tally/counter"
	"tally/internal/wire"
)

// A counter expires when log time reaches its expiry. From then on, reads and changes treat it as
// missing. The counter is removed by the next change to its group or by a TypeExpire command. The
// leader proposes TypeExpire when the earliest deadline has passed. Watchers get an event when the
// counter is removed. TypeExpire also undoes expired holds. What has expired depends only on log
// time, so every node removes the same counters.

// deadlines indexes counters and holds by expiry time. It is a sorted set of records:
//
//	+-------------+---------------+----------+--------------+
//	| time uint64 | group ID text | key text | hold ID text |
//	+-------------+---------------+----------+--------------+
//	  Unix ms                       only for a hold
//
// Each hold has one record. A group has one record, for the counter that expires first.
type deadlines struct {
	records pages
	buffer  []byte
}

// deadlineOverheadBytes is the approximate memory that a record uses in addition to the group ID.
const deadlineOverheadBytes = 16

func newDeadlines() deadlines { return deadlines{records: newPages()} }

// move changes a group's deadline from fromMs to toMs. A time of 0 means no deadline.
func (d *deadlines) move(group string, fromMs, toMs int64) {
	if fromMs == toMs {
		return
	}
	name := wire.AppendText(nil, group)
	if fromMs != 0 {
		d.remove(fromMs, name)
	}
	if toMs != 0 {
		d.add(toMs, name)
	}
}

// add adds a deadline. names is the encoded group ID, followed by the key and hold ID for a hold.
func (d *deadlines) add(timeMs int64, names []byte) { d.records.insert(d.record(timeMs, names)) }

func (d *deadlines) remove(timeMs int64, names []byte) { d.records.remove(d.record(timeMs, names)) }

func (d *deadlines) record(timeMs int64, names []byte) []byte {
	d.buffer = binary.BigEndian.AppendUint64(d.buffer[:0], uint64(timeMs))
	d.buffer = append(d.buffer, names...)
	return d.buffer
}

// first returns the earliest deadline, or math.MaxInt64 if there is none.
func (d *deadlines) first() int64 {
	if d.records.count == 0 {
		return math.MaxInt64
	}
	return int64(binary.BigEndian.Uint64(d.records.first()))
}

// NextDeadline returns when the next counter or hold expires, in Unix milliseconds, or
// math.MaxInt64 if none does. At that time the leader proposes a TypeExpire command.
func (m *Machine) NextDeadline() int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.deadlines.first()
}

// expiryTime returns the expiry time that e sets for a change made at timeMs, or 0 for never. Times
// are in Unix milliseconds.
func expiryTime(e *counter.Expiry, timeMs int64) int64 {
	switch e.Rule {
	case counter.ExpireAfter:
		return max(1, timeMs+min(e.Ms, math.MaxInt64-timeMs))
	case counter.ExpireAt:
		return max(1, e.Ms)
	}
	return 0
}

// expire removes expired counters and undoes expired holds, earliest deadline first. It stops after
// countMax of them, or a few more: each call of expireGroup or expireHold runs to its end.
func (s *state) expire(countMax uint64, events *[]counter.Event) {
	for expired := uint64(0); expired < countMax && s.deadlines.first() <= s.timeMs; {
		r := newReader(string(s.deadlines.records.first()))
		deadlineMs := int64(r.Uint64())
		group := r.Text()
		if r.Remaining() == 0 {
			expired += uint64(s.expireGroup(nameOf(group), events))
			continue
		}
		expired += uint64(s.expireHold(hold{group: group, key: r.Text(), id: r.Text(), deadlineMs: deadlineMs}, events))
	}
}

// expireNamed removes the expired counters of all groups that the mutation names.
func (s *state) expireNamed(m *counter.Mutation, events *[]counter.Event) {
	if s.deadlines.first() > s.timeMs {
		return
	}
	for i := range m.Operations {
		s.expireGroup(nameOf(m.Operations[i].Group), events)
	}
}

// expireGroup removes the expired counters of a group, and returns how many there were.
func (s *state) expireGroup(name groupName, events *[]counter.Event) int {
	old := s.groups.get(name)
	if first := old.firstExpiry(); first == 0 || first > s.timeMs {
		return 0
	}
	s.scratch.cells.unpack(old)
	expired := s.scratch.cells.expire(s.timeMs)
	s.store(name, old)
	s.dropHolds(name.id, expired)
	s.scratch.undo = s.scratch.undo[:0] // expiry is never rolled back
	s.keepHolds()
	if events != nil {
		for _, key := range expired {
			*events = append(*events, counter.Event{Revision: s.appliedIndex, Kind: counter.Delete, Group: name.id, Key: key, TimeMs: s.timeMs, Expired: true})
		}
	}
	return len(expired)
}
