package service

import (
	"context"

	"tally/counter"
	"tally/identity"
)

// Read returns the named counters of a group at one revision, or all if keys is nil. The read is
// linearizable unless stale is true.
func (s *Service) Read(ctx context.Context, c *Caller, group string, keys []string, stale bool) (counter.Reading, *counter.Error) {
	if err := s.checkRead(c, keys, group); err != nil {
		return counter.Reading{}, err
	}
	ctx, cancel := s.limitTime(ctx, c)
	defer cancel()
	reading, err := s.config.Backend.Read(ctx, c.counted(), group, keys, stale)
	return reading, s.Classify(c, err)
}

// ReadGroups is like Read for several groups. It reads them at one revision and counts as one call.
//
// current means that the node has applied everything that was acknowledged when the request
// arrived, because an earlier read has waited for that. A linearizable read then need not ask the
// leader, unless the leader must count it.
func (s *Service) ReadGroups(ctx context.Context, c *Caller, groups, keys []string, stale, current bool) ([]counter.Reading, *counter.Error) {
	if limit := s.OperationsMax(c); len(groups) > limit {
		return nil, counter.Errorf(counter.InvalidRequest, "a read may name at most %d keys", limit)
	}
	if err := s.checkRead(c, keys, groups...); err != nil {
		return nil, err
	}
	ctx, cancel := s.limitTime(ctx, c)
	defer cancel()
	local := stale || current && (s.config.FreeReads || !c.UnderLimit())
	readings, err := s.config.Backend.ReadGroups(ctx, c.counted(), groups, keys, local)
	return readings, s.Classify(c, err)
}

// Holds returns up to limit holds of a group. after is "" or the cursor of an earlier page.
func (s *Service) Holds(ctx context.Context, c *Caller, group, after string, limit int) (counter.HoldPage, *counter.Error) {
	if err := s.checkRead(c, nil, group); err != nil {
		return counter.HoldPage{}, err
	}
	ctx, cancel := s.limitTime(ctx, c)
	defer cancel()
	page, err := s.config.Backend.Holds(ctx, c.counted(), group, after, limit)
	return page, s.Classify(c, err)
}

// List returns up to limit groups whose ID starts with prefix and is greater than after, sorted by
// ID as bytes. If counters is true, it includes their counters.
func (s *Service) List(ctx context.Context, c *Caller, prefix, after string, limit int, counters bool) (counter.GroupPage, *counter.Error) {
	verbs := []identity.Verb{identity.List}
	if counters {
		verbs = append(verbs, identity.Read)
	}
	if err := checkPrefix(c, prefix, verbs...); err != nil {
		return counter.GroupPage{}, err
	}
	ctx, cancel := s.limitTime(ctx, c)
	defer cancel()
	page, err := s.config.Backend.List(ctx, prefix, after, limit, counters)
	return page, s.Classify(c, err)
}

func (s *Service) checkRead(c *Caller, keys []string, groups ...string) *counter.Error {
	for _, group := range groups {
		if err := s.CheckGroup(group); err != nil {
			return err.WithParam("group")
		}
		if err := c.Principal.CheckGroup(identity.Read, group); err != nil {
			return err
		}
	}
	for _, key := range keys {
		if err := counter.CheckKey(key); err != nil {
			return err.WithParam("key")
		}
	}
	return nil
}
