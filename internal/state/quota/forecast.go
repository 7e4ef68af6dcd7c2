package quota

import (
	"strings"

	"tally/counter"
)

// prediction says which entries a mutation creates and removes if it succeeds. In doubt, it assumes
// that an entry is created, and that an entry is not removed.
type prediction struct {
	groups []*groupDraft // in the order of the operations
}

// groupDraft is a group during a forecast.
type groupDraft struct {
	state    State
	id       string
	counters map[string]*counterDraft // those that exist
	growth   int                      // entries created minus entries removed
	removed  Claim                    // of the entries in the state
}

type counterDraft struct {
	isStored bool           // the state has this counter
	changed  map[Share]bool // whether a share exists
	claimed  map[part]int   // what writes in flight remove
	added    int            // shares created minus shares removed
}

// keepsShares reports whether the counter has the shares that the state has for it.
func (c *counterDraft) keepsShares() bool {
	return c.isStored && c.claimed[part{isAllShares: true}] == 0
}

func forecast(s State, claimed claims, m *counter.Mutation) (p prediction) {
	byID := map[string]*groupDraft{}
	for i := range m.Operations {
		o := &m.Operations[i]
		g := byID[o.Group]
		if g == nil {
			g = newGroupDraft(s, o.Group, claimed[o.Group])
			byID[o.Group], p.groups = g, append(p.groups, g)
		}
		if o.Kind == counter.Once {
			g.growth++
			continue
		}
		if !m.Independent || len(m.Operations) == 1 || cannotFail(o) { // the other operations would go ahead without it
			g.removeFor(o)
		}
		g.createFor(o)
	}
	return p
}

// removed returns the entries of the state that the mutation removes, and does not create again.
func (p *prediction) removed() (claim Claim) {
	for _, g := range p.groups {
		for _, e := range g.removed {
			isCounter := e.part == part{}
			e.isAllShares = isCounter && g.counters[e.Key] != nil
			if isCounter || !g.hasShare(e.Key, e.Share) {
				claim = append(claim, e)
			}
		}
	}
	return claim
}

func cannotFail(o *counter.Operation) bool {
	return !o.Condition.Checked && (o.All || o.Kind == counter.Release || o.Kind == counter.Withdraw)
}

func newGroupDraft(s State, id string, claimed map[string]map[part]int) *groupDraft {
	g := &groupDraft{state: s, id: id, counters: map[string]*counterDraft{}}
	for _, key := range s.Keys(id) {
		if claimed[key][part{}] == 0 {
			g.counters[key] = &counterDraft{isStored: true, claimed: claimed[key]}
		}
	}
	return g
}

func (g *groupDraft) removeFor(o *counter.Operation) {
	switch info := o.Kind.Info(); {
	case info.EndsHold:
		for key := range g.counters {
			g.removeShare(key, Share{Hold: o.Hold})
		}
	case info.Contributes:
		for i, key := range o.ContributionKeys() {
			isWithdrawn := o.Kind == counter.Withdraw || i >= len(o.Counters)
			if isWithdrawn || o.Kind == counter.Contribute && o.Counters[i].Value == 0 && o.Keep == 0 && !o.Bounds.Clamp {
				g.removeShare(key, Share{Contributor: o.Contributor})
			}
		}
	case o.Kind == counter.Delete && !o.All:
		for _, key := range o.Keys {
			g.removeCounter(key)
		}
	case o.Kind == counter.Delete, o.Kind == counter.Set && o.Whole:
		for key := range g.counters {
			if o.All || key != o.Counters[0].Key {
				g.removeCounter(key)
			}
		}
	}
}

func (g *groupDraft) createFor(o *counter.Operation) {
	if o.Expiry.Existing || o.Kind == counter.Confirm || o.Kind == counter.Require {
		return
	}
	for _, c := range o.Counters {
		switch {
		case o.Kind.Info().Contributes:
			if c.Value != 0 {
				g.createShare(c.Key, Share{Contributor: o.Contributor})
			}
		case o.Hold != "":
			g.createShare(c.Key, Share{Hold: o.Hold})
		case !o.Existing:
			g.createCounter(c.Key)
		}
	}
}

func (g *groupDraft) createCounter(key string) {
	if g.counters[key] == nil {
		g.counters[key] = &counterDraft{}
		g.growth++
	}
}

func (g *groupDraft) removeCounter(key string) {
	c := g.counters[key]
	if c == nil {
		return
	}
	shares := c.added
	if c.keepsShares() {
		// A claimed share may have left the state already, so this can count too few.
		shares += max(0, g.state.CountShares(g.name(key))-len(c.claimed))
	}
	if c.isStored {
		g.claim(key, Share{})
	}
	g.growth -= 1 + shares
	delete(g.counters, key)
}

func (g *groupDraft) createShare(key string, share Share) {
	g.createCounter(key)
	if !g.hasShare(key, share) {
		g.setShare(key, share, 1)
	}
}

func (g *groupDraft) removeShare(key string, share Share) {
	if !g.hasShare(key, share) {
		return
	}
	if _, isNew := g.counters[key].changed[share]; !isNew {
		g.claim(key, share)
	}
	g.setShare(key, share, -1)
}

func (g *groupDraft) hasShare(key string, share Share) bool {
	c := g.counters[key]
	if c == nil {
		return false
	}
	if exists, isChanged := c.changed[share]; isChanged {
		return exists
	}
	return c.keepsShares() && c.claimed[part{Share: share}] == 0 && g.state.HasShare(g.name(key), share)
}

func (g *groupDraft) setShare(key string, share Share, change int) {
	c := g.counters[key]
	if c.changed == nil {
		c.changed = map[Share]bool{}
	}
	c.changed[share] = change > 0
	c.added += change
	g.growth += change
}

// claim copies the names, because a claim outlasts the lock of the state and the caller's mutation.
func (g *groupDraft) claim(key string, share Share) {
	name := counter.Name{Group: strings.Clone(g.id), Key: strings.Clone(key)}
	g.removed = append(g.removed, entry{name, part{Share: Share{strings.Clone(share.Hold), strings.Clone(share.Contributor)}}})
}

func (g *groupDraft) name(key string) counter.Name { return counter.Name{Group: g.id, Key: key} }
