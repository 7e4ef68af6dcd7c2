package fsm_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"
	"strings"

	"pgregory.net/rapid"

	"tally/counter"
	"tally/fsm"
)

// model is a simple and slow state machine to compare with: values are big.Int, and a mutation
// works on a copy of everything.
type model struct {
	level    fsm.Level
	revision uint64
	timeMs   int64
	groups   map[string]modelGroup
	ids      map[[2]string]int64 // deadlines by group and ID; never removed
	// confirmed is like ids for confirmed holds. confirming has those of the current mutation.
	confirmed, confirming map[[2]string]int64
	lapsed                map[[2]string]int64 // until when a settlement may name an expired counter, by group and key

	refusedExpiresMs int64 // the expiry that the refusal of the last operation reports
}

type modelGroup struct {
	modRevision uint64
	counters    map[string]*big.Int
	expires     map[string]int64
	holds       map[modelHoldName]modelHold
}

// modelHoldName names a hold or, with user set, a contribution.
type modelHoldName struct{ key, id, user string }

type modelHold struct {
	amount     *big.Int
	deadlineMs int64 // 0 for never
}

func (g modelGroup) copy() modelGroup {
	return modelGroup{g.modRevision, maps.Clone(g.counters), maps.Clone(g.expires), maps.Clone(g.holds)}
}

// delete removes a counter with its expiry and its holds.
func (g modelGroup) delete(key string) {
	delete(g.counters, key)
	delete(g.expires, key)
	maps.DeleteFunc(g.holds, func(name modelHoldName, _ modelHold) bool { return name.key == key })
}

// undo undoes the change of a hold and reports whether there was any.
func (g modelGroup) undo(name modelHoldName) bool {
	amount := g.holds[name].amount
	delete(g.holds, name)
	g.counters[name.key] = nearestInt64(new(big.Int).Sub(g.counters[name.key], amount))
	return amount.Sign() != 0
}

func nearestInt64(value *big.Int) *big.Int {
	for _, limit := range []int64{math.MinInt64, math.MaxInt64} {
		if nearest := big.NewInt(limit); !value.IsInt64() && value.Sign() == nearest.Sign() {
			return nearest
		}
	}
	return value
}

// alive returns the group without its expired counters.
func (m *model) alive(id string) modelGroup {
	g := m.groups[id]
	alive := g.copy()
	for key, timeMs := range g.expires {
		if timeMs <= m.timeMs {
			alive.delete(key)
		}
	}
	if len(alive.counters) == 0 {
		return modelGroup{}
	}
	return alive
}

// expire removes the expired counters of a group.
func (m *model) expire(id string) {
	alive := m.alive(id)
	switch {
	case len(alive.counters) == len(m.groups[id].counters):
		return
	case len(alive.counters) == 0:
		delete(m.groups, id)
		return
	}
	for name, hold := range m.groups[id].holds {
		if m.level >= 9 && name.id != "" && hold.deadlineMs > m.timeMs && alive.counters[name.key] == nil && alive.hasHoldAfter(m.timeMs) {
			m.lapsed[[2]string{id, name.key}] = max(m.lapsed[[2]string{id, name.key}], hold.deadlineMs+24*hour)
		}
	}
	alive.modRevision = m.revision
	m.groups[id] = alive
}

// settle removes all that a change of a group must not see.
func (m *model) settle(id string) {
	m.expire(id)
	if _, exists := m.groups[id]; exists && m.level >= 5 {
		m.expireHolds(id)
	}
}

// expireHolds undoes the holds of a group whose time is up, in order.
func (m *model) expireHolds(id string) {
	g := m.groups[id]
	due := slices.SortedFunc(maps.Keys(g.holds), func(a, b modelHoldName) int {
		return cmp.Or(cmp.Compare(min(1, len(a.user)), min(1, len(b.user))), cmp.Compare(g.holds[a].deadlineMs, g.holds[b].deadlineMs), strings.Compare(a.id+a.user, b.id+b.user))
	})
	for _, name := range due {
		if ms := g.holds[name].deadlineMs; ms != 0 && ms <= m.timeMs && g.undo(name) {
			g.modRevision = m.revision
		}
	}
	m.groups[id] = g
}

func (m *model) copy() map[string]modelGroup {
	groups := map[string]modelGroup{}
	for id, g := range m.groups {
		groups[id] = g.copy()
	}
	return groups
}

// apply returns the outcomes, or the code of the refusal and the index of the refused operation.
func (m *model) apply(mutation counter.Mutation) (outcomes []counter.Outcome, code counter.Code, operation int) {
	for i, o := range mutation.Operations {
		if o.Kind == counter.Once && m.ids[[2]string{o.Group, o.ID}] > m.timeMs {
			return nil, counter.AlreadyApplied, i
		}
	}
	for _, o := range mutation.Operations {
		m.settle(o.Group)
	}
	before, lapsedBefore := m.copy(), maps.Clone(m.lapsed)
	m.confirming = map[[2]string]int64{}
	for i, o := range mutation.Operations {
		kept, lapsedKept := m.copy(), maps.Clone(m.lapsed)
		if m.level >= 5 {
			m.settle(o.Group) // an earlier operation can set a deadline that has passed
		}
		outcome, code := m.applyOperation(m.groups, o)
		switch {
		case code != "" && mutation.Independent:
			m.groups, m.lapsed = kept, lapsedKept
			outcome = counter.Outcome{Group: o.Group, Refused: &counter.Error{Code: code}}
		case code != "":
			m.groups, m.lapsed = before, lapsedBefore
			return nil, code, i
		case o.Kind != counter.Set:
			outcome.Created = 0
		}
		outcomes = append(outcomes, outcome)
	}
	for i, o := range mutation.Operations {
		if o.Kind == counter.Once && outcomes[i].Refused == nil {
			m.ids[[2]string{o.Group, o.ID}] = m.timeMs + o.Expiry.Ms
		}
	}
	maps.Copy(m.confirmed, m.confirming)
	return outcomes, "", 0
}

func (m *model) applyOperation(groups map[string]modelGroup, o counter.Operation) (counter.Outcome, counter.Code) {
	m.refusedExpiresMs = 0
	g, known := groups[o.Group]
	if !known {
		g.counters, g.expires, g.holds = map[string]*big.Int{}, map[string]int64{}, map[modelHoldName]modelHold{}
	}
	outcome := counter.Outcome{Group: o.Group}
	if o.Kind == counter.Require {
		return outcome, g.require(o)
	}
	if o.Condition.Checked && o.Condition.ModRevision() != g.modRevision {
		return outcome, counter.RevisionMismatch
	}
	limited := o.Bounds.HasMin && o.Bounds.Min() > math.MinInt64 || o.Bounds.HasMax && o.Bounds.Max() < math.MaxInt64
	if m.level >= 8 && o.Expiry.Rule == counter.ExpireAt && m.timeMs-o.Expiry.Ms > 15_000 && (o.Expiry.IfNone || limited) {
		return outcome, counter.InvalidRequest
	}
	changed, holdID := false, [2]string{o.Group, o.Hold}
	switch {
	case (o.Kind.Info().HasDelta || m.level >= 9) && m.confirmed[holdID] > m.timeMs:
		return outcome, counter.HoldConfirmed
	case o.Kind.Info().Contributes:
		var code counter.Code
		if changed, code = m.contribute(g, o, &outcome); code != "" {
			return outcome, code
		}
		o.Counters = nil
	case o.Kind == counter.Confirm, o.Kind == counter.Release:
		var code counter.Code
		deadlineMs := g.holdDeadline(o.Hold)
		if changed, code = m.endHold(g, o, &outcome); code != "" {
			return outcome, code
		}
		if o.Kind == counter.Confirm && m.level >= 8 {
			m.confirming[holdID] = min(deadlineMs, m.timeMs+600_000)
		}
		if o.Kind == counter.Confirm && m.level >= 9 {
			m.confirming[holdID] = m.timeMs + 600_000
		}
		o.Counters = nil
	case o.All:
		outcome.DeletedCount = len(g.counters)
		clear(g.counters)
		clear(g.expires)
		clear(g.holds)
	case o.Kind == counter.Delete:
		outcome.Deleted = []string{}
		endsHolds := slices.ContainsFunc(o.Keys, g.isHeld)
		for _, key := range o.Keys {
			if g.counters[key] != nil {
				g.delete(key)
				outcome.Deleted = append(outcome.Deleted, key)
			}
		}
		if m.level >= 9 && endsHolds && g.hasHoldAfter(0) {
			return outcome, counter.CounterInUse
		}
	}
	if o.Whole {
		o.Counters = m.changeOthers(g, o)
	}
	for _, c := range o.Counters {
		value, old := big.NewInt(c.Value), g.counters[c.Key]
		exists := old != nil
		if o.Keep != 0 && exists && !beats(o.Keep, value, old) {
			if up, down := g.held(c.Key, ""); m.level >= 9 && up.Cmp(down) != 0 {
				return outcome, counter.CounterInUse
			}
			outcome.Counters = append(outcome.Counters, by(c.Key, old.Int64()))
			g.addExpiry(&outcome, c.Key)
			continue
		}
		if o.Kind == counter.Set && m.level >= 8 && exists && (value.Cmp(old) != 0 || m.level >= 9) && m.isInUse(g, c) {
			return outcome, counter.CounterInUse
		}
		if o.Existing && !exists || o.Expiry.Existing && (!exists || o.Expiry.Rule == counter.ExpireNever && g.expires[c.Key] == 0) {
			return outcome, counter.CounterNotFound
		}
		if !exists {
			old = big.NewInt(0)
			if o.Hold == "" {
				outcome.Created++
			}
		}
		hold, held := modelHoldName{key: c.Key, id: o.Hold}, big.NewInt(0)
		if before, found := g.holds[hold]; found {
			held = before.amount
		}
		if o.Hold != "" {
			value.Sub(value, new(big.Int).Mul(held, big.NewInt(sign(o.Kind)))) // by how much more
			if !value.IsInt64() || c.Value == math.MinInt64 {
				return outcome, counter.OutOfRange
			}
		}
		switch o.Kind {
		case counter.Increase:
			value.Add(old, value)
		case counter.Decrease:
			value.Sub(old, value)
		case counter.Set:
		default:
			panic(fmt.Sprintf("the model does not know the operation %q", o.Kind))
		}
		if bounded := within(m.bounds(g, o, c.Key), old, value); o.Kind != counter.Set && bounded.Cmp(value) != 0 {
			if !o.Bounds.Clamp {
				return outcome, m.outOfBounds(g, c.Key)
			}
			value = bounded
		}
		if !value.IsInt64() {
			return outcome, counter.OutOfRange
		}
		if o.Bounds.Clamp {
			if outcome.Applied == nil {
				outcome.Applied = map[string]int64{}
			}
			applied := new(big.Int).Add(held, new(big.Int).Sub(value, old))
			outcome.Applied[c.Key] = applied.Int64() * sign(o.Kind)
		}
		if shared := g.sharedExpiry(); o.Inherit && !exists && shared != 0 {
			g.expires[c.Key] = shared
		}
		g.counters[c.Key] = value
		if len(g.counters) > counter.GroupCountersMax {
			return outcome, counter.TooManyCounters
		}
		changed = changed || o.Hold == "" || !exists || value.Cmp(old) != 0
		if o.Hold != "" {
			deadlineMs := o.Expiry.Ms
			if o.Expiry.Rule == counter.ExpireAfter {
				deadlineMs += m.timeMs
			}
			g.holds[hold] = modelHold{new(big.Int).Add(held, new(big.Int).Sub(value, old)), deadlineMs}
			for name, other := range g.holds {
				if name.id == o.Hold && m.level >= 8 {
					g.holds[name] = modelHold{other.amount, deadlineMs}
				}
			}
		} else if has := g.expires[c.Key] != 0; !has || !o.Expiry.IfNone {
			m.setExpiry(g, c.Key, o.Expiry)
		}
		g.addExpiry(&outcome, c.Key)
		outcome.Counters = append(outcome.Counters, by(c.Key, value.Int64()))
	}
	if o.Kind.Info().HasDelta {
		delete(m.confirming, holdID)
	}
	outcome.Changed = changed && o.Keep != 0
	if changed || len(outcome.Deleted)+outcome.DeletedCount > 0 {
		g.modRevision = m.revision
	}
	groups[o.Group] = g
	if len(g.counters) == 0 {
		delete(groups, o.Group)
	}
	return outcome, ""
}

func (m *model) setExpiry(g modelGroup, key string, e counter.Expiry) {
	switch e.Rule {
	case counter.ExpireNever:
		delete(g.expires, key)
	case counter.ExpireAfter:
		g.expires[key] = m.timeMs + e.Ms
	case counter.ExpireAt:
		g.expires[key] = e.Ms
	}
}

// sharedExpiry returns the expiry that all counters have, or 0.
func (g modelGroup) sharedExpiry() int64 {
	if times := slices.Compact(slices.Collect(maps.Values(g.expires))); len(times) == 1 && len(g.expires) == len(g.counters) {
		return times[0]
	}
	return 0
}

// changeOthers applies a Whole operation to all counters but one, which it returns.
func (m *model) changeOthers(g modelGroup, o counter.Operation) []counter.Counter {
	one, all := o.Counters[0], slices.Sorted(maps.Keys(g.counters))
	if o.Kind == counter.Increase && len(all) > 0 {
		one.Key = slices.Max(all)
	}
	for _, key := range all {
		switch {
		case key == one.Key:
		case o.Kind == counter.Set:
			g.delete(key)
		default:
			m.setExpiry(g, key, o.Expiry)
		}
	}
	return []counter.Counter{one}
}

func (m *model) outOfBounds(g modelGroup, key string) counter.Code {
	if m.level >= 8 {
		m.refusedExpiresMs = g.expires[key]
	}
	return counter.OutOfBounds
}

func (g modelGroup) holdDeadline(id string) (deadlineMs int64) {
	for name, hold := range g.holds {
		if name.id == id {
			deadlineMs = max(deadlineMs, hold.deadlineMs)
		}
	}
	return deadlineMs
}

// isInUse reports whether a hold or a contribution prevents a set of a counter that exists.
func (m *model) isInUse(g modelGroup, c counter.Counter) bool {
	sum, contributors := new(big.Int), 0
	for name, share := range g.holds {
		if name.key == c.Key && name.user != "" {
			sum.Add(sum, share.amount)
			contributors++
		}
	}
	isBelowSum := c.Value > 0 && c.Value < g.counters[c.Key].Int64() && big.NewInt(c.Value).Cmp(sum) < 0
	return g.isHeld(c.Key) || contributors > 0 && c.Value == 0 || m.level >= 9 && isBelowSum
}

func (g modelGroup) isHeld(key string) bool {
	for name := range g.holds {
		if name.key == key && name.id != "" {
			return true
		}
	}
	return false
}

func (g modelGroup) hasHoldAfter(timeMs int64) bool {
	for name, hold := range g.holds {
		if name.id != "" && hold.deadlineMs > timeMs {
			return true
		}
	}
	return false
}

// held adds up the positive and the negative holds of a counter, except for one.
func (g modelGroup) held(key, except string) (up, down *big.Int) {
	up, down = new(big.Int), new(big.Int)
	for name, hold := range g.holds {
		switch {
		case name.key != key || name.id == "" || name.id == except:
		case hold.amount.Sign() > 0:
			up.Add(up, hold.amount)
		default:
			down.Add(down, hold.amount)
		}
	}
	return up, down
}

// bounds returns the bounds of o for a counter, with room for the release of its other holds.
func (m *model) bounds(g modelGroup, o counter.Operation, key string) counter.Bounds {
	b := o.Bounds
	up, down := g.held(key, o.Hold)
	if b.HasMin && m.level >= 9 {
		b = b.WithMin(nearestInt64(up.Add(up, big.NewInt(b.Min()))).Int64())
	}
	if b.HasMax && m.level >= 9 {
		b = b.WithMax(nearestInt64(down.Add(down, big.NewInt(b.Max()))).Int64())
	}
	return b
}

func (g modelGroup) require(o counter.Operation) counter.Code {
	value := func(key string) int64 {
		if o.Contributor != "" {
			return cmp.Or(g.holds[modelHoldName{key: key, user: o.Contributor}].amount, new(big.Int)).Int64()
		}
		return cmp.Or(g.counters[key], new(big.Int)).Int64()
	}
	met := !o.Condition.Checked || o.Condition.ModRevision() == g.modRevision
	for _, c := range o.Counters {
		met = met && value(c.Key) == c.Value
	}
	if o.All {
		o.Keys = slices.Collect(maps.Keys(g.counters))
	}
	for _, key := range o.Keys {
		met = met && (!o.Bounds.HasMin || value(key) >= o.Bounds.Min()) && (!o.Bounds.HasMax || value(key) <= o.Bounds.Max())
	}
	if !met {
		return counter.ConditionFailed
	}
	return ""
}

func (m *model) endHold(g modelGroup, o counter.Operation, outcome *counter.Outcome) (changed bool, _ counter.Code) {
	used := map[string]int64{}
	for _, c := range o.Counters {
		used[c.Key] = c.Value
	}
	for name, hold := range maps.Clone(g.holds) {
		if name.id != o.Hold {
			continue
		}
		outcome.EndedHolds++
		if amount, named := used[name.key]; named {
			if hold.amount.CmpAbs(big.NewInt(amount)) < 0 {
				return false, counter.OutOfBounds
			}
			delete(used, name.key)
			g.holds[name] = modelHold{amount: new(big.Int).Sub(hold.amount, big.NewInt(amount*int64(hold.amount.Sign())))}
		} else if o.Kind == counter.Confirm {
			g.holds[name] = modelHold{amount: new(big.Int)}
		}
		changed = g.undo(name) || changed
	}
	maps.DeleteFunc(used, func(key string, _ int64) bool { return m.lapsed[[2]string{o.Group, key}] > m.timeMs })
	switch {
	case o.Kind == counter.Confirm && outcome.EndedHolds == 0:
		return false, counter.HoldNotFound
	case len(used) > 0:
		return false, counter.CounterNotFound
	}
	return changed, ""
}

func (m *model) contribute(g modelGroup, o counter.Operation, outcome *counter.Outcome) (changed bool, _ counter.Code) {
	for _, key := range o.ContributionKeys()[len(o.Counters):] {
		if name := (modelHoldName{key: key, user: o.Contributor}); g.holds[name].amount != nil {
			changed = g.undo(name)
		}
	}
	for _, c := range o.Counters {
		name, exists := modelHoldName{key: c.Key, user: o.Contributor}, g.counters[c.Key] != nil
		share := g.holds[name]
		old, before, amount := cmp.Or(g.counters[c.Key], new(big.Int)), cmp.Or(share.amount, new(big.Int)), big.NewInt(c.Value)
		if o.Kind == counter.IncreaseContribution {
			amount.Add(amount, before)
		}
		difference := new(big.Int).Sub(amount, before)
		wanted := new(big.Int).Add(old, difference)
		value := within(m.bounds(g, o, c.Key), old, wanted)
		switch {
		case o.Existing && !exists:
			return false, counter.CounterNotFound
		case m.level >= 8 && c.Value == 0 && (o.Keep == counter.KeepLowest && before.Sign() >= 0 || o.Keep == counter.KeepHighest && before.Sign() < 0):
			return false, counter.InvalidRequest
		case o.Keep != 0 && (c.Value == 0 || share.amount != nil && !beats(o.Keep, amount, before)):
			continue
		case amount.BitLen() > 63 || difference.BitLen() > 63:
			return false, counter.OutOfRange
		case o.ContributionMax != 0 && within(counter.Bounds{HasMin: true}.WithMax(o.ContributionMax), before, amount).Cmp(amount) != 0:
			return false, counter.OutOfBounds
		case value.Cmp(wanted) != 0 && !o.Bounds.Clamp:
			return false, m.outOfBounds(g, c.Key)
		case !value.IsInt64():
			return false, counter.OutOfRange
		case difference.Sign() != 0:
			if g.counters[c.Key] = value; len(g.counters) > counter.GroupCountersMax {
				return false, counter.TooManyCounters
			}
			changed = changed || !exists || value.Cmp(old) != 0
		}
		if e := o.Expiry; e.Rule != counter.KeepExpiry && (!e.IfNone || share.deadlineMs == 0) {
			share.deadlineMs = map[counter.ExpiryRule]int64{counter.ExpireAfter: m.timeMs + e.Ms, counter.ExpireAt: e.Ms}[e.Rule]
		}
		share.amount = new(big.Int).Add(before, new(big.Int).Sub(value, old))
		if g.holds[name] = share; share.amount.Sign() == 0 {
			delete(g.holds, name)
		}
	}
	for _, key := range o.ContributionKeys() {
		share := g.holds[modelHoldName{key: key, user: o.Contributor}]
		c := counter.Contribution{Key: key, Value: cmp.Or(share.amount, new(big.Int)).Int64(), ExpiresMs: share.deadlineMs, Counter: cmp.Or(g.counters[key], new(big.Int)).Int64()}
		for name := range g.holds {
			if name.key == key && name.user != "" {
				c.Contributors++
			}
		}
		outcome.Contributions = append(outcome.Contributions, c)
	}
	return changed, ""
}

func beats(keep counter.Keep, value, old *big.Int) bool {
	return value.Cmp(old) == map[counter.Keep]int{counter.KeepHighest: 1, counter.KeepLowest: -1}[keep]
}

func (g modelGroup) addExpiry(outcome *counter.Outcome, key string) {
	if timeMs := g.expires[key]; timeMs != 0 {
		if outcome.Expires == nil {
			outcome.Expires = map[string]int64{}
		}
		outcome.Expires[key] = timeMs
	}
}

func sign(kind counter.Kind) int64 {
	if kind == counter.Decrease {
		return -1
	}
	return 1
}

// within returns the value nearest to value that a change from old can reach.
func within(b counter.Bounds, old, value *big.Int) *big.Int {
	nearest := value
	if top := big.NewInt(b.Max()); b.HasMax && value.Cmp(old) > 0 && value.Cmp(top) > 0 {
		nearest = top
		if old.Cmp(top) > 0 {
			nearest = old
		}
	}
	if bottom := big.NewInt(b.Min()); b.HasMin && value.Cmp(old) < 0 && value.Cmp(bottom) < 0 {
		nearest = bottom
		if old.Cmp(bottom) < 0 {
			nearest = old
		}
	}
	return nearest
}

// reading returns the expected result of Read.
func (m *model) reading(group string) counter.Reading {
	g := m.alive(group)
	r := counter.Reading{Group: group, Revision: m.revision, ModRevision: g.modRevision}
	if len(g.expires) > 0 {
		r.Expires = g.expires
	}
	for _, key := range slices.Sorted(maps.Keys(g.counters)) {
		r.Counters = append(r.Counters, by(key, g.counters[key].Int64()))
	}
	return r
}

// The generators use few groups, slightly more keys than a group can have, and mostly values near
// 0 and the limits of int64.
var (
	holdIDs  = rapid.SampledFrom([]string{"h1", "h2"})
	groupIDs = rapid.SampledFrom([]string{"a", "b", "c"})
	keys     = rapid.Custom(func(t *rapid.T) string { return fmt.Sprint("k", rapid.IntRange(0, 22).Draw(t, "key")) })
	values   = rapid.Custom(func(t *rapid.T) int64 {
		near := rapid.SampledFrom([]int64{0, 0, 0, 0, math.MaxInt64, math.MinInt64, math.MaxInt64 / 2, math.MinInt64 / 2}).Draw(t, "near")
		return near + int64(rapid.IntRange(-3, 3).Draw(t, "off")) // may wrap round to the other end, which is as good
	})
)
