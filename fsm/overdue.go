package fsm

import (
	"bytes"
	"slices"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
)

// A share is overdue from its deadline until it is undone. From overdueLevel on, a mutation first
// undoes the overdue shares of its groups, so it never sees one. If there are more than overdueMax,
// it is refused with no effect, and repeated when TypeExpire commands have undone enough.
const overdueLevel Level = 5

const backlogDetail = "very many holds or contributions of this group have expired, and are still being undone; nothing was changed; try again soon"

// IsBacklog reports whether err refuses a mutation only until more overdue shares are undone.
func IsBacklog(err *counter.Error) bool {
	return err.Reason == counter.ReasonBacklog
}

// Backlog returns the error that a mutation would get at timeMs because of overdue shares, or nil.
func (m *Machine) Backlog(mutation *counter.Mutation, timeMs int64) *counter.Error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.backlog(mutation, timeMs)
}

// backlog is Machine.Backlog. The error has no revision, because it is not final for its
// idempotency key.
func (s *state) backlog(m *counter.Mutation, timeMs int64) *counter.Error {
	if s.level < overdueLevel || min(sorted.FirstDeadline(&s.holds.due), sorted.FirstDeadline(&s.contributions.due)) > timeMs {
		return nil
	}
	total, counted := 0, map[string]bool{}
	add := func(group string) {
		if !counted[group] {
			counted[group] = true
			total += s.countOverdue(group, timeMs)
		}
	}
	for i := range m.Operations {
		add(m.Operations[i].Group)
	}
	for i := 0; m.Decision != nil && i < len(m.Decision.Premises); i++ {
		add(m.Decision.Premises[i].Group)
	}
	if total <= overdueMax || s.repeated(m) != nil { // a repeated mutation undoes nothing
		return nil
	}
	return &counter.Error{Code: counter.Overloaded, Reason: counter.ReasonBacklog, Detail: backlogDetail}
}

// countOverdue counts the overdue shares of a group without visiting them. Those of expired counters
// do not count: they end with their counter, in one step.
func (s *state) countOverdue(group string, timeMs int64) (count int) {
	for _, l := range [...]*ledger{&s.holds, &s.contributions} {
		for _, n := range l.overdue(group, timeMs) {
			if c, _ := s.groups.Get(groups.NameOf(group)).Cell(n.Key); !c.Expired(timeMs) {
				name := new(keyBuffer).name(n.Name)
				count += l.deadlines.Rank(sorted.After(sorted.AppendTime(name, timeMs))) - l.deadlines.Rank(name)
			}
		}
	}
	return count
}

// overdueCounter is a counter with overdue shares.
type overdueCounter struct {
	counter.Name
	first []byte // the deadline and the ID of its earliest share, as in ledger.deadlines
}

// overdue returns the counters of a group that have overdue shares, in the order of their keys.
func (l *ledger) overdue(group string, timeMs int64) (list []overdueCounter) {
	if sorted.FirstDeadline(&l.due) > timeMs {
		return nil
	}
	var b keyBuffer
	prefix := wire.AppendText(b[:0], group)
	for key, _ := l.deadlines.Seek(prefix); bytes.HasPrefix(key, prefix); {
		r := wire.Reader[[]byte]{Data: key, At: len(prefix)}
		if name := r.Text(); sorted.TimeAtStart(key[r.At:]) <= timeMs {
			list = append(list, overdueCounter{counter.Name{Group: group, Key: string(name)}, slices.Clone(key[r.At:])})
		}
		key, _ = l.deadlines.Seek(sorted.After(key[:r.At]))
	}
	return list
}

// expireAll removes the expired counters of a group. From overdueLevel on, it then undoes the overdue
// holds and the overdue contributions, each in the order of their deadlines and IDs.
func (s *state) expireAll(group string, events *[]counter.Event) {
	if s.isDue(&s.groups.Deadlines) {
		s.expireGroup(groups.NameOf(group), events)
	}
	if s.level < overdueLevel {
		return
	}
	earlier := func(a, b overdueCounter) int { return bytes.Compare(a.first, b.first) }
	for _, l := range [...]*ledger{&s.holds, &s.contributions} {
		for list := l.overdue(group, s.timeMs); list != nil; list = l.overdue(group, s.timeMs) {
			s.expireShare(l, slices.MinFunc(list, earlier).Name, events)
		}
	}
}

// ReadAt returns a group with the values that a mutation at timeMs is expected to find: without its
// overdue shares. The values can be wrong after an overflow or during a backlog, so a transaction
// that uses them needs a premise.
func (m *Machine) ReadAt(group string, timeMs int64) counter.Reading {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state
	reading := s.groups.Get(groups.NameOf(group)).Read(group, nil, s.appliedIndex, s.timeMs)
	if count := s.countOverdue(group, timeMs); s.level < overdueLevel || count == 0 || count > overdueMax {
		return reading
	}
	for i, c := range reading.Counters {
		if expiresMs := reading.Expires[c.Key]; expiresMs == 0 || expiresMs > timeMs {
			n := counter.Name{Group: group, Key: c.Key}
			reading.Counters[i].Value -= s.holds.sumOverdue(n, timeMs) + s.contributions.sumOverdue(n, timeMs)
		}
	}
	return reading
}

// sumOverdue adds up the overdue shares of a counter.
func (l *ledger) sumOverdue(n counter.Name, timeMs int64) (sum int64) {
	name := new(keyBuffer).name(n)
	for key := range l.deadlines.From(name) {
		r := wire.Reader[[]byte]{Data: key, At: len(name)}
		if !bytes.HasPrefix(key, name) || int64(r.Uint64()) > timeMs {
			break
		}
		sum += l.get(n, string(r.Text())).amount
	}
	return sum
}
