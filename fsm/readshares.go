package fsm

import (
	"bytes"
	"slices"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/fsm/internal/sorted"
	"tally/internal/encoding/wire"
)

// The reads of holds and contributions.

// Holds returns a page with up to limit holds of a group. after is "" for the first page, then the
// Cursor of the previous page. Holds reads the state of this node.
func (m *Machine) Holds(group, after string, limit int) counter.HoldPage {
	prefix := wire.AppendText(nil, group)
	m.mu.RLock()
	defer m.mu.RUnlock()
	holds := &m.state.holds
	page := counter.HoldPage{Group: group, Revision: m.state.appliedIndex, Holds: []counter.Hold{}}
	for key, value := range holds.shares.From(append(prefix, after...)) {
		rest, ok := bytes.CutPrefix(key, prefix)
		if !ok {
			break
		}
		if string(rest) == after {
			continue
		}
		if page.More = len(page.Holds) == limit; page.More {
			break
		}
		page.Cursor = string(rest)
		r := newReader(page.Cursor)
		key, id := r.Text(), r.Text()
		h, _ := holds.parseValue(id, value)
		page.Holds = append(page.Holds, counter.Hold{ID: id, Key: key, Amount: h.amount, ExpiresMs: h.deadlineMs})
	}
	return page
}

// readHold returns one hold on all its counters. It leaves out an overdue hold, which can no longer
// be confirmed.
func (s *state) readHold(group, id string) (*counter.HoldPage, *counter.Error) {
	page := &counter.HoldPage{Group: group, Revision: s.appliedIndex}
	for _, c := range s.groups.Get(groups.NameOf(group)).Read(group, nil, s.appliedIndex, s.timeMs).Counters {
		if h := s.holds.get(counter.Name{Group: group, Key: c.Key}, id); h.deadlineMs > s.timeMs {
			page.Holds = append(page.Holds, counter.Hold{ID: id, Key: c.Key, Amount: h.amount, ExpiresMs: h.deadlineMs})
		}
	}
	if page.Holds == nil {
		return nil, counter.Errorf(counter.HoldNotFound, "the group has no hold %q; if it had one, that has expired, or was confirmed or released", id)
	}
	return page, nil
}

// ReadContributions is like Read, and adds the user's contribution to each counter.
func (m *Machine) ReadContributions(groupID string, keys []string, user string) counter.Reading {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.readContributions(groupID, keys, user)
}

func (s *state) readContributions(groupID string, keys []string, user string) counter.Reading {
	reading := s.groups.Get(groups.NameOf(groupID)).Read(groupID, keys, s.appliedIndex, s.timeMs)
	reading.Contributions = make([]counter.Contribution, len(reading.Counters))
	for i, c := range reading.Counters {
		reading.Contributions[i] = s.contribution(groupID, c, user)
	}
	return reading
}

// Contributors returns a page of the ranking of a counter's contributors. The query must be valid.
func (m *Machine) Contributors(n counter.Name, q counter.RankQuery) counter.RankPage {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.contributors(n, &q, nil)
}

func (s *state) contributors(n counter.Name, q *counter.RankQuery, users []string) counter.RankPage {
	page := counter.RankPage{Revision: s.appliedIndex}
	if _, found := s.groups.Get(groups.NameOf(n.Group)).At(s.timeMs).Cell(n.Key); !found {
		return page // an expired counter can still have its contributions
	}
	var b keyBuffer
	newRanks(&s.contributions.ranks, slices.Clip(b.name(n))).choose(&page, q, users, func(user string) []byte {
		if sh := s.contributions.get(n, user); sh.exists {
			return appendRankKey(nil, sh.amount, sh.revision, sh.tiebreak, sh.id)
		}
		return nil
	})
	return page
}

// One call of FindContributions makes up to findStepsMax steps of findStepSeeks seeks, each of which
// skims a bounded number of pages. It releases the lock after each step, so that changes do not wait long.
const (
	findStepSeeks = 5
	findStepsMax  = 2000
)

// FindContributions returns up to limit counters to which the user has contributed. after is "" for
// the first call, then the Cursor of the previous one. No index leads from users to counters,
// because deleting a counter would then have to visit its contributions. So this skims the keys of all
// contributions, which end with their user, and an exact lookup decides wherever the skimming stops.
func (m *Machine) FindContributions(user, after string, limit int) counter.NamePage {
	page := counter.NamePage{More: true, Cursor: after}
	for step := 0; step < findStepsMax && page.More && len(page.Names) < limit; step++ {
		m.findSome(&page, user, limit)
	}
	return page
}

func (m *Machine) findSome(page *counter.NamePage, user string, limit int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	l, suffix := &m.state.contributions, wire.AppendText(nil, user)
	for range findStepSeeks {
		key := l.shares.SeekSuffix([]byte(page.Cursor), suffix)
		if page.More = key != nil; !page.More || len(page.Names) == limit {
			return
		}
		r := newReader(string(key))
		n := r.name()
		if l.get(n, user).exists {
			page.Names = append(page.Names, n)
		}
		page.Cursor = string(sorted.After(key[:r.At]))
	}
}

// CountContributors returns the number of users who have contributed to a counter that exists.
func (m *Machine) CountContributors(n counter.Name) int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.contributions.count(n)
}

// WithoutExpiring subtracts from a value those contributions to a counter that have a deadline. It visits
// them all under the machine's lock, so it is only for a machine outside a cluster.
func (m *Machine) WithoutExpiring(n counter.Name, value int64) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	l, name, rest := &m.state.contributions, new(keyBuffer).name(n), wideOf(value)
	for key := range l.deadlines.From(name) {
		if !bytes.HasPrefix(key, name) {
			break
		}
		r := wire.Reader[[]byte]{Data: key, At: len(name) + sorted.TimeBytes}
		rest = rest.plus(wideOf(-l.get(n, string(r.Text())).amount))
	}
	return rest.nearest()
}
