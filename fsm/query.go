package fsm

import (
	"bytes"
	"slices"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/internal/state/query"
)

// Query reads all parts at one revision. They must be valid, and within the limits of package query.
func (m *Machine) Query(parts []query.Part) query.Reply {
	results := make([]query.Result, len(parts))
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state
	for i := range parts {
		switch p, r := &parts[i], &results[i]; {
		case p.Kind == query.Contributors:
			r.Page = s.contributors(counter.Name{Group: p.Group, Key: p.Key}, &p.Page, p.Names)
		case p.Kind == query.Ranking:
			r.Page, r.Err = s.ranking(p.Ranking, &p.Page, p.Names)
		case p.Kind == query.Hold:
			r.Hold, r.Err = s.readHold(p.Group, p.Hold)
		case p.User != "":
			r.Reading = s.readContributions(p.Group, p.Keys, p.User)
		default:
			r.Reading = s.groups.Get(groups.NameOf(p.Group)).Read(p.Group, p.Keys, s.appliedIndex, s.timeMs)
		}
	}
	return query.Reply{Revision: s.appliedIndex, Results: results}
}

// RankingStamps tells live queries which rankings to read again. The numbers belong to this node,
// and begin anew when a snapshot is restored.
func (m *Machine) RankingStamps() query.Stamps {
	m.mu.RLock()
	defer m.mu.RUnlock()
	stamps := query.Stamps{"": m.state.rankings.declared}
	for _, r := range m.state.rankings.list {
		stamps[r.Name] = r.changes
	}
	return stamps
}

// choose fills in a page: with the named entries, or as q says if names is nil. keyOf returns the
// rank key of an entry, nil if it is not ranked.
func (r ranks) choose(page *counter.RankPage, q *counter.RankQuery, names []string, keyOf func(id string) []byte) {
	if names == nil {
		r.read(page, q, keyOf(q.Around))
		return
	}
	var keys [][]byte
	for _, name := range names {
		if key := keyOf(name); key != nil {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	page.Count = r.count
	for _, key := range keys {
		better, end := r.equal(rankValue(key))
		if q.Ascending {
			better = r.count - end
		}
		page.Entries = append(page.Entries, counter.RankEntry{ID: rankID(key), Value: rankValue(key), Rank: better + 1})
	}
	slices.SortStableFunc(page.Entries, func(a, b counter.RankEntry) int { return a.Rank - b.Rank })
}
