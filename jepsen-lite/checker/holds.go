package checker

import (
	"cmp"
	"math"
	"math/big"
	"slices"
	"strings"

	"tally/jepsen-lite/history"
)

// hold is a change of one counter that is undone at a deadline.
type hold struct {
	key, id    string
	amount     int64 // the hold's net effect on the counter
	deadlineMs int64
}

func (g *group) findHold(key, id string) (at int, found bool) {
	return slices.BinarySearchFunc(g.holds, hold{key: key, id: id}, func(a, b hold) int {
		return cmp.Or(strings.Compare(a.key, b.key), strings.Compare(a.id, b.id))
	})
}

// hold begins or renews a hold. Renewing it changes the counter only by the difference to the old
// amount.
func (d *draft) hold(given history.Counter) (code string) {
	sign := int64(1)
	if d.part.Kind == history.Decrease {
		sign = -1
	}
	at, held := d.findHold(given.Key, d.part.Hold)
	if !held {
		d.holds = slices.Insert(d.holds, at, hold{key: given.Key, id: d.part.Hold})
	}
	before := d.holds[at].amount
	missing := new(big.Int).Sub(big.NewInt(given.Value), new(big.Int).Mul(big.NewInt(before), big.NewInt(sign)))
	if !missing.IsInt64() || given.Value == math.MinInt64 { // such a change could not be undone
		return outOfRange
	}
	var value, applied int64
	counterAt, exists := find(d.counters, given.Key)
	if exists {
		value = d.counters[counterAt].Value
	}
	if missing.Sign() != 0 || !exists {
		changed := d.changed
		if value, applied, code = d.compute(history.Counter{Key: given.Key, Value: missing.Int64()}); code != "" {
			return code
		}
		if applied != 0 || !exists {
			d.addEvent(given.Key, value, applied)
		} else {
			d.changed = changed // clamping has left nothing to change
		}
	}
	amount := before + sign*applied
	d.holds[at].amount, d.holds[at].deadlineMs = amount, deadlineOf(d.part.TTL, d.now.timeMs)
	d.addResult(given.Key, value, sign*amount)
	return ""
}

// endHold confirms or releases a hold on every counter that has it.
func (d *draft) endHold() (code string) {
	for _, h := range slices.Clone(d.holds) {
		if h.id != d.part.Hold {
			continue
		}
		d.outcome.EndedHolds++
		if d.part.Kind == history.Release {
			d.events = append(d.events, d.undo(h, d.part.Group, d.now)...)
			continue
		}
		d.end(h)
	}
	if d.outcome.EndedHolds == 0 && d.part.Kind == history.Confirm {
		return holdNotFound
	}
	return ""
}

// end removes a hold and leaves its counter as it is.
func (g *group) end(h hold) {
	if at, found := g.findHold(h.key, h.id); found {
		g.holds = slices.Delete(g.holds, at, at+1)
	}
}

// undo ends a hold and undoes its change. It stops at the limits of an int64. There is no event if
// the hold has changed nothing.
func (g *group) undo(h hold, name string, now stamp) []history.Event {
	g.end(h)
	at, found := find(g.counters, h.key)
	if !found || h.amount == 0 {
		return nil
	}
	value := new(big.Int).Sub(big.NewInt(g.counters[at].Value), big.NewInt(h.amount))
	switch {
	case value.IsInt64():
	case value.Sign() > 0:
		value.SetInt64(math.MaxInt64)
	default:
		value.SetInt64(math.MinInt64)
	}
	g.counters[at].Value, g.modRevision = value.Int64(), now.revision
	after, delta, kind := value.Int64(), h.amount, history.Decrease
	if delta < 0 {
		delta, kind = -delta, history.Increase
	}
	return []history.Event{{Type: string(kind), Group: name, Key: h.key, Value: &after, Delta: &delta, Hold: h.id}}
}
