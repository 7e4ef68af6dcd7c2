package fsm

import (
	"iter"
	"runtime"

	"tally/counter"
	"tally/fsm/internal/groups"
	"tally/internal/state/quota"
)

// SetQuotas makes the machine add up the charges of each prefix that the rules match. It is for the
// packages of this module. After the first call, the rules must be a result of quota.Rules.Reload.
func (m *Machine) SetQuotas(rules *quota.Rules) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.setQuotas(rules)
}

// ReadQuotas calls read under the machine's lock, so read must not call the machine. It is for the
// packages of this module, and needs an earlier call of SetQuotas.
func (m *Machine) ReadQuotas(read func(quota.State)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	read(quotaState{m.state})
}

// quotaRules returns the rules in force, or nil before SetQuotas.
func (m *Machine) quotaRules() *quota.Rules {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.quotaRules()
}

func (s *state) quotaRules() *quota.Rules {
	if s.totals == nil {
		return nil
	}
	return s.totals.Rules()
}

// setQuotas counts the whole state the first time that it is given rules.
func (s *state) setQuotas(rules *quota.Rules) {
	switch {
	case rules == nil:
	case s.totals != nil:
		s.totals.SetRules(rules)
	case len(rules.Entries()) == 0:
		s.totals = quota.NewTotals(rules)
	default:
		s.totals, s.hasQuotas = s.countGroups(rules), true
		s.holds.startCharging(s.totals)
		s.contributions.startCharging(s.totals)
		s.ids.startCharging(s.totals)
	}
}

// countingPartsMax limits the goroutines of countGroups, because each may need memory for all prefixes.
const countingPartsMax = 4

func (s *state) countGroups(rules *quota.Rules) *quota.Totals {
	parts := make([]iter.Seq[quota.Group], min(runtime.GOMAXPROCS(0), countingPartsMax))
	for i := range parts {
		parts[i] = func(yield func(quota.Group) bool) {
			s.groups.Part(i, len(parts), func(g groups.Group) bool { return yield(charged(g.ID(), g)) })
		}
	}
	return quota.CountGroups(rules, parts)
}

func charged(id string, g groups.Group) quota.Group {
	bytes, keyBytes := g.Charge()
	return quota.Group{ID: id, Bytes: bytes, Keys: g.KeyList(), KeyBytes: keyBytes}
}

// chargeGroup updates the totals for a group that is replaced. Either version may be missing.
func (s *state) chargeGroup(id string, old, g groups.Group) {
	if old.KeyList() != g.KeyList() {
		s.addCharge(id, g, 1)
		s.addCharge(id, old, -1)
		return
	}
	if !g.Exists() {
		return
	}
	before, _ := old.Charge()
	after, _ := g.Charge()
	if after != before {
		s.totals.Add(id, after-before)
	}
}

func (s *state) addCharge(id string, g groups.Group, sign int) {
	if g.Exists() {
		s.totals.AddGroup(charged(id, g), sign)
	}
}

// quotaState implements quota.State.
type quotaState struct{ *state }

func (s quotaState) Totals() *quota.Totals { return s.totals }

func (s quotaState) HasAll(m *counter.Mutation, timeMs int64) bool { return s.hasAll(m, timeMs) }

func (s quotaState) Keys(group string) []string {
	counters, _ := s.groups.Get(groups.NameOf(group)).Counters(nil)
	keys := make([]string, len(counters))
	for i, c := range counters {
		keys[i] = c.Key
	}
	return keys
}

func (s quotaState) HasShare(n counter.Name, share quota.Share) bool {
	if share.Hold != "" {
		return s.holds.get(n, share.Hold).exists
	}
	return s.contributions.get(n, share.Contributor).exists
}

func (s quotaState) CountShares(n counter.Name) int {
	return s.holds.count(n) + s.contributions.count(n)
}
