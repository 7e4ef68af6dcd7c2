package service

import (
	"cmp"
	"context"

	"tally/counter"
)

// Limits of a bulk.
const (
	bulkChangesMax     = 1000
	userBulkChangesMax = 100 // for a caller with a rate limit
)

// bulkBackend is a Backend that proposes many mutations at once.
type bulkBackend interface {
	ProposeAll(ctx context.Context, mutations []*counter.Mutation) ([]counter.Result, []*counter.Error)
}

// BulkChange is one of the independent changes of a bulk. ChangeAll sets Result or Err.
type BulkChange struct {
	Mutation counter.Mutation
	Result   counter.Result
	// Err is set beforehand if the change could not be decoded. ChangeAll then skips the change.
	Err *counter.Error
}

// ChangesMax returns how many changes a bulk of the caller can have.
func (s *Service) ChangesMax(c *Caller) int {
	if c.UnderLimit() {
		return userBulkChangesMax
	}
	return bulkChangesMax
}

// TooManyChanges returns the error for a bulk with more than limit changes.
func TooManyChanges(limit int) *counter.Error {
	return counter.Errorf(counter.BodyTooLarge, "the bulk has more than %d changes; send several bulks", limit).WithParam("changes")
}

// ChangeAll is like Change for each of the changes, in any order. They share the timeout. If it
// returns an error, it has changed nothing.
func (s *Service) ChangeAll(ctx context.Context, c *Caller, changes []BulkChange) *counter.Error {
	if limit := s.ChangesMax(c); len(changes) > limit {
		return TooManyChanges(limit)
	}
	mutations := make([]*counter.Mutation, 0, len(changes))
	for i := range changes {
		change, m := &changes[i], &changes[i].Mutation
		if i > 0 && c.Principal.IsVisitor() { // Admit has counted the first
			change.Err = cmp.Or(change.Err, s.requests.take(c))
		}
		if change.Err != nil {
			continue
		}
		m.Caller, m.RequestID = c.counted(), c.RequestID
		if change.Err = s.Check(c, m); change.Err == nil {
			m.IdempotencyKey = c.ownKey(m.IdempotencyKey)
			mutations = append(mutations, m)
		}
	}
	if len(mutations) == 0 {
		return nil
	}
	ctx, cancel := s.limitTime(ctx, c)
	defer cancel()
	results, errs := s.proposeAll(ctx, c, mutations)
	next := 0
	for i := range changes {
		if change := &changes[i]; change.Err == nil {
			change.Result, change.Err = results[next], errs[next]
			next++
		}
	}
	return nil
}

// proposeAll is like propose for each mutation. A backend without bulks gets one after the other.
func (s *Service) proposeAll(ctx context.Context, c *Caller, mutations []*counter.Mutation) ([]counter.Result, []*counter.Error) {
	backend, ok := s.config.Backend.(bulkBackend)
	if !ok {
		results, errs := make([]counter.Result, len(mutations)), make([]*counter.Error, len(mutations))
		for i, m := range mutations {
			results[i], errs[i] = s.propose(ctx, c, m)
		}
		return results, errs
	}
	results, errs := backend.ProposeAll(ctx, mutations)
	for i, m := range mutations {
		if errs[i] == nil {
			errs[i] = s.Classify(c, checkOutcomes(&results[i], len(m.Operations)))
		}
	}
	return results, errs
}
