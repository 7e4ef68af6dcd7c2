package checker

import (
	"math"
	"math/big"
	"slices"

	"tally/jepsen-lite/history"
)

// hold begins or renews a hold. Renewing it changes the counter only by the difference to the old
// amount.
func (d *draft) hold(given history.Counter) (code string) {
	sign := int64(1)
	if d.part.Kind == history.Decrease {
		sign = -1
	}
	h := d.share(share{key: given.Key, id: d.part.Hold})
	missing := new(big.Int).Sub(big.NewInt(given.Value), new(big.Int).Mul(big.NewInt(h.amount), big.NewInt(sign)))
	if !missing.IsInt64() || given.Value == math.MinInt64 { // such a change could not be undone
		return outOfRange
	}
	applied, moved, code := d.move(given.Key, missing.Int64())
	if code != "" {
		return code
	}
	value := valueOf(d.counters, given.Key)
	if moved {
		d.addEvent(given.Key, value, applied)
	}
	h.amount, h.deadlineMs = h.amount+sign*applied, deadlineOf(d.part.TTL, d.now.timeMs)
	d.putShare(h)
	for i := range d.shares {
		if other := &d.shares[i]; !other.contribution && other.id == h.id && d.now.level >= 8 {
			other.deadlineMs = h.deadlineMs
		}
	}
	d.addResult(given.Key, value, sign*h.amount)
	return ""
}

// move changes a counter for a share. A counter that exists and keeps its value, for example because
// of clamping, has not moved, and its group is unchanged.
func (d *draft) move(key string, operand int64) (applied int64, moved bool, code string) {
	_, exists := find(d.counters, key)
	changed := d.changed
	_, applied, code = d.compute(history.Counter{Key: key, Value: operand})
	moved = applied != 0 || !exists
	d.changed = changed || moved
	return applied, moved, code
}

// readHold returns the amounts and the deadlines of a hold, unless it is overdue.
func (g group) readHold(p *history.Part, timeMs int64) history.Outcome {
	outcome := history.Outcome{Group: p.Group}
	for _, c := range g.counters {
		if held := g.share(share{key: c.Key, id: p.Hold}); held.deadlineMs > timeMs {
			put(&outcome.Counters, c.Key, held.amount)
			put(&outcome.Expires, c.Key, held.deadlineMs)
		}
	}
	return outcome
}

// endHold confirms or releases a hold on every counter that has it. A confirm with counters keeps
// that much of the hold, and undoes the rest.
func (d *draft) endHold() (code string) {
	unheld := slices.ContainsFunc(d.part.Counters, func(used history.Counter) bool {
		_, found := d.findShare(share{key: used.Key, id: d.part.Hold})
		return !found && d.now.lapsed[groupAndID{d.part.Group, used.Key}] <= d.now.timeMs
	})
	for _, h := range slices.Clone(d.shares) {
		if h.contribution || h.id != d.part.Hold {
			continue
		}
		d.outcome.EndedHolds++
		if d.part.Kind == history.Release {
			d.events = append(d.events, d.undo(h, d.part.Group, d.now)...)
			continue
		}
		d.end(h)
		for _, used := range d.part.Counters {
			if used.Key != h.key {
				continue
			}
			switch held := max(h.amount, -h.amount); {
			case used.Value > held:
				d.refused.Counters = []history.Counter{{Key: h.key, Value: held}}
				return outOfBounds
			case h.amount < 0:
				h.amount += used.Value
			default:
				h.amount -= used.Value
			}
			d.events = append(d.events, d.undo(h, d.part.Group, d.now)...)
		}
	}
	if d.outcome.EndedHolds == 0 && d.part.Kind == history.Confirm {
		return holdNotFound
	}
	if unheld {
		return counterNotFound
	}
	return ""
}

// confirmedMsMax is the longest time for which the ID of a confirmed hold is refused.
const confirmedMsMax = 10 * 60 * 1000

func startsHold(p *history.Part) bool {
	return p.Hold != "" && (p.Kind == history.Increase || p.Kind == history.Decrease)
}

// blocks reports whether a part has the ID of a confirmed hold. Level 8 blocks only the start of a hold.
func (known ids) blocks(p *history.Part, now stamp) bool {
	return (startsHold(p) || now.level >= 9) && known[groupAndID{p.Group, p.Hold}] > now.timeMs
}

// follow updates the IDs that a request has confirmed, for a part that was applied to the group before.
func (known ids) follow(p *history.Part, before group, now stamp) {
	id := groupAndID{p.Group, p.Hold}
	if startsHold(p) {
		delete(known, id)
	}
	for _, h := range before.shares {
		if p.Kind == history.Confirm && now.level >= 8 && !h.contribution && h.id == p.Hold {
			known[id] = max(known[id], min(h.deadlineMs, now.timeMs+confirmedMsMax))
			if now.level >= 9 {
				known[id] = now.timeMs + confirmedMsMax
			}
		}
	}
}
