package service

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/events/live"
	"tally/internal/state/query"
)

// livePlan is what the caller's permissions make of the parts.
type livePlan struct {
	parts    []query.Part
	refusals []*counter.Error
	presence []*live.Renewal // nil for the parts that read
}

// hash is equal for plans that do the same.
func (p *livePlan) hash() uint64 {
	var id []byte
	for i := range p.parts {
		if id = p.parts[i].AppendID(id); p.refusals[i] != nil {
			id = append(id, p.refusals[i].Code...)
		}
		if o := p.presence[i]; o != nil { // all fields, because a rule adds its options to each renewal
			id = fmt.Appendf(id, "%#v", *o)
		}
	}
	return xxhash.Sum64(id)
}

func (s *Service) planLive(c *Caller, parts []query.Part) livePlan {
	plan := livePlan{slices.Clone(parts), make([]*counter.Error, len(parts)), make([]*live.Renewal, len(parts))}
	for i := range parts {
		if p := &plan.parts[i]; p.Kind == query.Presence {
			plan.presence[i], plan.refusals[i] = s.permitPresence(c, p)
		} else {
			plan.refusals[i] = s.permitWatching(c, p)
		}
	}
	return plan
}

// permitWatching is permitPart for a part that is also watched.
func (s *Service) permitWatching(c *Caller, p *query.Part) (err *counter.Error) {
	named := p.Keys != nil
	if err := s.permitPart(c, p); err != nil || p.Kind == query.Ranking {
		return err
	}
	if p.Kind == query.Hold {
		return c.Principal.CheckGroup(identity.Watch, p.Group)
	}
	if p.Kind == query.Contributors {
		_, err = c.Principal.CheckKeys(identity.Watch, p.Group, []string{p.Key})
		return err
	}
	if !named { // the caller gets the keys that it may both read and watch
		watched, _ := c.Principal.CheckKeys(identity.Watch, p.Group, nil)
		if both := slices.DeleteFunc(slices.Clone(p.Keys), func(key string) bool { return !slices.Contains(watched, key) }); len(both) > 0 {
			p.Keys = both
		}
	}
	p.Keys, err = c.Principal.CheckKeys(identity.Watch, p.Group, p.Keys)
	return err
}

// permitPresence returns the write that keeps a user present, and completes the part.
func (s *Service) permitPresence(c *Caller, p *query.Part) (*live.Renewal, *counter.Error) {
	if err := c.Principal.Check(identity.WriteCounters); err != nil {
		return nil, err
	}
	p.User = cmp.Or(p.User, c.Principal.User)
	m := counter.Mutation{Operations: []counter.Operation{{Kind: counter.Contribute, Group: p.Group,
		Counters: []counter.Counter{{Key: p.Key, Value: 1}}, Contributor: p.User, Expiry: p.TTL}}}
	usage := identity.Usage{IsPresence: true}
	if err := s.check(c, &m, &usage); err != nil {
		return nil, err
	}
	o := &live.Renewal{Operation: m.Operations[0], Ban: s.banOf(c)}
	if gates := usage.Gates(); gates != nil { // one counter has one rule
		o.Gate = gates[0].Gate
	}
	switch p.TTL = o.Expiry; {
	case p.TTL.Rule == counter.ExpireAfter:
		return o, nil
	case c.Principal.UnderRules():
		return nil, counter.Errorf(counter.Forbidden, "presence needs a duration after which a viewer is gone; in --user-rules-file, give the counter %q a rule with a ttl, such as ttl: 30s", p.Key).WithParam("Authorization")
	}
	return nil, counter.Errorf(counter.InvalidRequest, "presence needs a duration after which a viewer is gone; give the part a ttl, such as 30s").WithParam("ttl")
}

// checkAgain returns an error if new rules or a new token change what the caller gets.
func (w *Live) checkAgain() *counter.Error {
	plan := w.admitted.service.planLive(w.Caller(), w.asked)
	same, refusal := plan.hash() == w.plan, plan.refusals[0]
	newest := w.viewer.AppendValues(nil)
	for at, i := range w.reads {
		if w.asked[i].Kind != query.Ranking || w.Values[i] == nil {
			continue
		}
		// A ranking that was refused has not kept its declaration, and may be allowed now.
		v := w.visible(cmp.Or(newest[at], w.Values[i]))
		if old := w.visible(w.Values[i]); old != w.Values[i] || old.Err != nil && (old.Err.Code == counter.Forbidden || old.Err.Code == counter.Unauthenticated) {
			same, refusal = false, v.Err
		}
	}
	switch {
	case same:
		return nil
	case w.single && refusal != nil:
		return new(*refusal)
	}
	return counter.Errorf(counter.Overloaded, "the user rules or the token's permissions have changed; send the query again")
}
