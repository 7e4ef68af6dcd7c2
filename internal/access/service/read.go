package service

import (
	"context"
	"maps"
	"slices"

	"tally/counter"
	"tally/internal/access/identity"
)

// Read returns the named counters of a group at one revision, or all that the caller may read if
// keys is nil. The read is linearizable unless stale is true.
func (s *Service) Read(ctx context.Context, c *Caller, group string, keys []string, stale bool) (counter.Reading, *counter.Error) {
	keys, refusal := s.checkRead(c, group, keys)
	if refusal != nil {
		return counter.Reading{}, refusal
	}
	return admitted(ctx, s, c, work{local: stale}, func(ctx context.Context) (counter.Reading, error) {
		return s.node.Read(ctx, c.counted(), group, keys, stale)
	})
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
	for _, group := range groups {
		if _, err := s.checkRead(c, group, keys); err != nil {
			return nil, err
		}
	}
	local := stale || current && (s.config.FreeReads || !c.UnderLimit())
	readings, err := admitted(ctx, s, c, work{items: len(groups), local: local}, func(ctx context.Context) ([]counter.Reading, error) {
		return s.node.ReadGroups(ctx, c.counted(), groups, keys, local)
	})
	for i := 0; i < len(readings) && len(keys) == 0 && c.Principal.UnderRules(); i++ {
		r := &readings[i]
		if allowed, _ := c.Principal.CheckKeys(identity.Read, groups[i], nil); allowed != nil {
			r.Counters = slices.DeleteFunc(r.Counters, func(one counter.Counter) bool { return !slices.Contains(allowed, one.Key) })
			maps.DeleteFunc(r.Expires, func(key string, _ int64) bool { return !slices.Contains(allowed, key) })
		}
	}
	return readings, err
}

// Holds returns up to limit holds of a group. after is "" or the cursor of an earlier page.
func (s *Service) Holds(ctx context.Context, c *Caller, group, after string, limit int) (counter.HoldPage, *counter.Error) {
	if err := s.checkHolds(c, group); err != nil {
		return counter.HoldPage{}, err
	}
	return admitted(ctx, s, c, work{items: limit}, func(ctx context.Context) (counter.HoldPage, error) {
		return s.node.Holds(ctx, c.counted(), group, after, limit)
	})
}

// checkHolds returns an error unless the caller may read the holds of a group.
func (s *Service) checkHolds(c *Caller, group string) *counter.Error {
	if err := s.CheckGroup(group); err != nil {
		return err.WithParam("group")
	}
	return checkIDs(c, identity.Read, group)
}

// checkIDs returns an error unless the caller may read or watch the IDs of a group's holds, or of
// once. They belong to the whole group, and often name a user.
func checkIDs(c *Caller, verb identity.Verb, group string) *counter.Error {
	if err := c.Principal.CheckGroup(verb, group); err != nil || c.Principal.Role != identity.RoleUser {
		return err
	}
	return c.Principal.CheckGroup(identity.Contributors, group)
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
	return admitted(ctx, s, c, work{items: limit}, func(ctx context.Context) (counter.GroupPage, error) {
		return s.node.List(ctx, prefix, after, limit, counters)
	})
}

// checkRead returns the keys to read, nil for all.
func (s *Service) checkRead(c *Caller, group string, keys []string) ([]string, *counter.Error) {
	return s.checkKeys(c, identity.Read, group, keys)
}

// checkKeys checks the names of a request, and then calls identity.Principal.CheckKeys.
func (s *Service) checkKeys(c *Caller, verb identity.Verb, group string, keys []string) ([]string, *counter.Error) {
	if err := s.CheckGroup(group); err != nil {
		return nil, err.WithParam("group")
	}
	for _, key := range keys {
		if err := counter.CheckKey(key); err != nil {
			return nil, err.WithParam("key")
		}
	}
	return c.Principal.CheckKeys(verb, group, keys)
}
