package service

import (
	"cmp"
	"context"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/state/query"
)

// PartsMax returns how many parts a query of the caller can have.
func (s *Service) PartsMax(c *Caller) int {
	if c.UnderLimit() {
		return query.UserPartsMax
	}
	return query.PartsMax
}

// Query reads all parts at one revision, and counts as one read. A part that is refused has its
// error in its result. The read is linearizable unless stale is true. It sets Exclusive in the parts.
func (s *Service) Query(ctx context.Context, c *Caller, parts []query.Part, stale bool) (query.Reply, *counter.Error) {
	if err := s.checkQuery(c, parts); err != nil {
		return query.Reply{}, err
	}
	results := make([]query.Result, len(parts))
	var reads []query.Part
	for i, p := range parts {
		if results[i].Err = s.permitPart(c, &p); results[i].Err == nil {
			reads, parts[i].Exclusive = append(reads, p), p.Exclusive
		}
	}
	reply, err := s.readParts(ctx, c, c.counted(), reads, stale)
	if err != nil {
		return query.Reply{}, err
	}
	for i := range results {
		r := &results[i]
		if r.Err != nil {
			continue
		}
		*r, reply.Results = reply.Results[0], reply.Results[1:]
		if r.Page.Ranking.Name != "" { // it can be replaced at any time, so it is checked after the read
			if err := c.CheckRanking(&r.Page.Ranking); err != nil {
				*r = query.Result{Err: err}
			}
		}
	}
	reply.Results = results
	return reply, nil
}

// Hold is a Query for one hold, which is refused as a whole if the caller may not read it.
func (s *Service) Hold(ctx context.Context, c *Caller, group, id string) (query.Reply, *counter.Error) {
	part := query.Part{Kind: query.Hold, Group: group, Hold: id}
	if err := s.permitPart(c, &part); err != nil {
		return query.Reply{}, err
	}
	return s.Query(ctx, c, []query.Part{part}, false)
}

// checkQuery checks the role of the caller, and the size of the query.
func (s *Service) checkQuery(c *Caller, parts []query.Part) *counter.Error {
	if err := c.Principal.Check(identity.ReadCounters); err != nil {
		return err
	}
	if limit := s.PartsMax(c); len(parts) == 0 || len(parts) > limit {
		return counter.Errorf(counter.InvalidRequest, "your queries can have 1 to %d parts", limit).WithParam("reads")
	}
	entries := 0
	for i := range parts {
		entries += parts[i].Entries()
	}
	if entries > query.EntriesMax {
		return counter.Errorf(counter.InvalidRequest, "the parts ask for %d entries of rankings, and %d are allowed; lower their limits, or send several queries", entries, query.EntriesMax).WithParam("reads")
	}
	return nil
}

// permitPart makes the checks of the single read of a part. A part without keys gets those that the
// rules allow.
func (s *Service) permitPart(c *Caller, p *query.Part) (err *counter.Error) {
	switch p.Kind {
	case query.Counters:
		p.Keys, err = s.checkRead(c, p.Group, p.Keys)
		if err == nil && p.User != "" {
			p.Keys, err = checkContributor(c, p.Group, p.Keys, p.User)
		}
		if err == nil && len(p.Keys) == 1 && p.User == c.Principal.User {
			p.Exclusive = c.Principal.ExclusiveKeys(p.Group, p.Keys[0])
		}
		return err
	case query.Hold:
		return cmp.Or(s.checkHolds(c, p.Group), counter.CheckHold(p.Hold))
	case query.Contributors:
		err = s.CheckContributors(c, counter.Name{Group: p.Group, Key: p.Key}, identity.Read)
	case query.Ranking:
		err = counter.CheckRankingName(p.Ranking)
	default:
		return counter.Errorf(counter.InvalidRequest, "only a live query can keep a user present; ask for a stream or a long poll").WithParam("present")
	}
	if p.Names != nil {
		return err
	}
	return cmp.Or(err, p.Page.Check())
}

// readParts reads parts that are permitted. counted pays for the read with its rate limit.
func (s *Service) readParts(ctx context.Context, c *Caller, counted counter.Caller, parts []query.Part, stale bool) (query.Reply, *counter.Error) {
	w := work{local: stale}
	for i := range parts {
		w.items += max(1, parts[i].Entries())
	}
	return admitted(ctx, s, c, w, func(ctx context.Context) (query.Reply, error) {
		return s.node.Query(ctx, counted, parts, stale)
	})
}
