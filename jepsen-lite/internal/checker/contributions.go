package checker

import (
	"math"
	"math/big"
	"slices"

	"tally/jepsen-lite/history"
)

// contribute sets, increases or withdraws the contributions of one user. Whenever a contribution
// changes, its counter changes by the same amount. So a counter is the sum of its contributions and
// its plain changes.
func (d *draft) contribute() (code string) {
	var named []string
	for _, given := range d.part.Counters {
		named = append(named, given.Key)
	}
	others := slices.Concat(d.part.Keys, d.part.Exclusive)
	for _, key := range others {
		if !slices.Contains(named, key) {
			d.events = append(d.events, d.undo(d.contributionTo(key, d.part.Contributor), d.part.Group, d.now)...)
		}
	}
	for _, given := range d.part.Counters {
		if code := d.contributeTo(given); code != "" {
			return code
		}
	}
	d.outcome.Contributions = d.contributions(append(named, others...), d.part.Contributor)
	return ""
}

// contributeTo changes the contribution to one counter. A contribution of 0 is none.
func (d *draft) contributeTo(given history.Counter) (code string) {
	c := d.contributionTo(given.Key, d.part.Contributor)
	amount := big.NewInt(given.Value)
	if d.part.Kind == history.IncreaseContribution {
		amount.Add(amount, big.NewInt(c.amount))
	}
	difference, most := new(big.Int).Sub(amount, big.NewInt(c.amount)), big.NewInt(math.MaxInt64)
	switch _, exists := find(d.counters, given.Key); {
	case d.part.Existing && !exists:
		return counterNotFound
	case d.now.level >= 8 && given.Value == 0 && (d.part.Keep == "lowest" && c.amount >= 0 || d.part.Keep == "highest" && c.amount < 0):
		return invalidRequest
	case d.part.Keep != "" && given.Value == 0, c.amount != 0 && d.keeps(c.amount, given.Value):
		return ""
	case amount.CmpAbs(most) > 0 || difference.CmpAbs(most) > 0: // such a change could not be undone
		return outOfRange
	case difference.Sign() != 0:
		applied, moved, code := d.move(given.Key, difference.Int64())
		if code != "" {
			return code
		}
		if moved {
			c.amount, c.revision = c.amount+applied, d.now.revision
			d.events = append(d.events, c.event(d.part.Group, difference.Sign() > 0, valueOf(d.counters, given.Key), applied))
			d.outcome.Changed = d.part.Keep != ""
		}
	}
	if d.part.TTL != "" && (!d.part.IfNone || c.deadlineMs == 0) {
		c.deadlineMs = deadlineOf(d.part.TTL, d.now.timeMs)
	}
	if d.end(c); c.amount != 0 {
		d.putShare(c)
	}
	return ""
}

func (g *group) contributionTo(key, user string) share {
	return g.share(share{key: key, id: user, contribution: true})
}

// contributors returns the contributions to a counter.
func (g *group) contributors(key string) []share {
	return slices.DeleteFunc(slices.Clone(g.shares), func(s share) bool { return !s.contribution || s.key != key })
}

// contributions returns what replies say about a user's contributions to some counters.
func (g *group) contributions(keys []string, user string) map[string]history.Contribution {
	all := map[string]history.Contribution{}
	for _, key := range keys {
		c := g.contributionTo(key, user)
		all[key] = history.Contribution{Value: c.amount, ExpiresMs: c.deadlineMs, Counter: valueOf(g.counters, key), Contributors: len(g.contributors(key))}
	}
	return all
}
