package checker

import (
	"cmp"
	"math/big"
	"slices"
	"strings"

	"tally/jepsen-lite/history"
)

// share is a change of one counter that can be undone: a hold, or a user's contribution.
type share struct {
	key, id      string
	contribution bool
	amount       int64  // the net effect on the counter
	deadlineMs   int64  // 0 for never
	revision     uint64 // at which a contribution reached its amount
}

// findShare returns the position of the share that has the key, the ID and the sort of s.
func (g *group) findShare(s share) (at int, found bool) {
	return slices.BinarySearchFunc(g.shares, s, func(a, b share) int {
		return cmp.Or(strings.Compare(a.key, b.key), strings.Compare(a.id, b.id), boolToInt(a.contribution)-boolToInt(b.contribution))
	})
}

// share returns the current state of s. Its amount is 0 if the group does not have it.
func (g *group) share(s share) share {
	if at, found := g.findShare(s); found {
		return g.shares[at]
	}
	return s
}

// putShare adds or replaces a share.
func (g *group) putShare(s share) {
	g.end(s)
	at, _ := g.findShare(s)
	g.shares = slices.Insert(g.shares, at, s)
}

// end removes a share and leaves its counter as it is.
func (g *group) end(s share) {
	if at, found := g.findShare(s); found {
		g.shares = slices.Delete(g.shares, at, at+1)
	}
}

// undo ends a share and undoes its change. It stops at the limits of an int64. There is no event if
// the share has changed nothing.
func (g *group) undo(s share, name string, now stamp) []history.Event {
	g.end(s)
	if s.amount == 0 {
		return nil
	}
	old := valueOf(g.counters, s.key)
	value := nearestInt64(new(big.Int).Sub(big.NewInt(old), big.NewInt(s.amount)))
	g.write(s.key, value, now)
	g.modRevision = now.revision
	up := s.amount < 0
	s.amount = 0
	return []history.Event{s.event(name, up, value, value-old)}
}

// event returns the event of a share that tried to move its counter up or down, and moved it by
// step. s has the amount after that.
func (s share) event(group string, up bool, value, step int64) history.Event {
	e := history.Event{Type: string(history.Increase), Group: group, Key: s.key, Value: &value, Delta: &step, Hold: s.id}
	if !up {
		e.Type, step = string(history.Decrease), -step
	}
	if s.contribution {
		e.Hold, e.Contributor, e.Contribution = "", s.id, &s.amount
	}
	return e
}
