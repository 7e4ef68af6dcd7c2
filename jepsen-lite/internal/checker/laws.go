package checker

import (
	"math"
	"math/big"
	"slices"

	"tally/jepsen-lite/history"
)

// isInUse reports whether the holds or the contributions of a counter forbid a set.
func (d *draft) isInUse(given history.Counter) bool {
	old := valueOf(d.counters, given.Key)
	if d.part.Kind != history.Set || d.now.level < 8 || d.now.level == 8 && given.Value == old {
		return false
	}
	contributors, sum := d.contributors(given.Key), new(big.Int)
	for _, c := range contributors {
		sum.Add(sum, big.NewInt(c.amount))
	}
	isBelowSum := 0 < given.Value && given.Value < old && sum.Cmp(big.NewInt(given.Value)) > 0
	return d.isHeld(given.Key) || given.Value == 0 && len(contributors) > 0 || d.now.level >= 9 && isBelowSum
}

func (g *group) isHeld(key string) bool {
	return slices.ContainsFunc(g.shares, func(s share) bool { return !s.contribution && s.key == key })
}

func (g *group) hasHoldAfter(timeMs int64) bool {
	return slices.ContainsFunc(g.shares, func(s share) bool { return !s.contribution && s.deadlineMs > timeMs })
}

// held adds up the positive and the negative holds of a counter, except for one.
func (g *group) held(key, except string) (up, down *big.Int) {
	up, down = new(big.Int), new(big.Int)
	for _, s := range g.shares {
		switch {
		case s.contribution || s.key != key || s.id == except:
		case s.amount > 0:
			up.Add(up, big.NewInt(s.amount))
		default:
			down.Add(down, big.NewInt(s.amount))
		}
	}
	return up, down
}

// besideHolds returns the part with bounds that leave room for the release of a counter's other holds.
func (d *draft) besideHolds(key string) *history.Part {
	if d.now.level < 9 || d.part.Min == nil && d.part.Max == nil {
		return d.part
	}
	p := *d.part
	up, down := d.held(key, p.Hold)
	if p.Min != nil {
		p.Min = new(nearestInt64(up.Add(up, big.NewInt(*p.Min))))
	}
	if p.Max != nil {
		p.Max = new(nearestInt64(down.Add(down, big.NewInt(*p.Max))))
	}
	return &p
}

func nearestInt64(value *big.Int) int64 {
	switch {
	case value.IsInt64():
		return value.Int64()
	case value.Sign() > 0:
		return math.MaxInt64
	}
	return math.MinInt64
}

// lapsedMs is how long after the deadline of its holds a settlement may name an expired counter.
const lapsedMs = 24 * 60 * 60 * 1000

// noteLapsed records the counters of a group that have expired with open holds, if a held counter stays.
func (known ids) noteLapsed(name string, before, after group, now stamp) {
	if now.level < 9 || !after.hasHoldAfter(now.timeMs) {
		return
	}
	for _, s := range before.shares {
		if _, stays := find(after.counters, s.key); !stays && !s.contribution && s.deadlineMs > now.timeMs {
			id := groupAndID{name, s.key}
			known[id] = max(known[id], s.deadlineMs+lapsedMs)
		}
	}
}
