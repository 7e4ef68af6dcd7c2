package service

import (
	"cmp"
	"context"
	"fmt"

	"tally/counter"
	"tally/internal/access/identity"
)

// Limits of a bulk.
const (
	bulkChangesMax     = 1000
	userBulkChangesMax = 100 // for a caller with a rate limit
)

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
	return counter.Errorf(counter.BodyTooLarge, "the bulk request has more than %d changes; split it into several requests", limit).WithParam("changes")
}

// ChangeAll is like Change for each of the changes, in any order. They share the timeout. If it
// returns an error, it has changed nothing.
func (s *Service) ChangeAll(ctx context.Context, c *Caller, changes []BulkChange) *counter.Error {
	if limit := s.ChangesMax(c); len(changes) > limit {
		return TooManyChanges(limit)
	}
	s.change(ctx, c, changes)
	return nil
}

// change checks and proposes the changes that have no error yet, and sets their results.
func (s *Service) change(ctx context.Context, c *Caller, changes []BulkChange) {
	mutations := make([]*counter.Mutation, 0, len(changes))
	var gated map[int]gates // by the index of the change
	w := work{change: true}
	for i := range changes {
		change, m := &changes[i], &changes[i].Mutation
		if i > 0 && c.Principal.IsVisitor() { // Admit has counted the first
			change.Err = cmp.Or(change.Err, s.requests.take(c))
		}
		if change.Err != nil {
			continue
		}
		m.Caller, m.RequestID = c.counted(), c.RequestID
		var usage identity.Usage
		if change.Err = s.check(c, m, &usage); change.Err != nil {
			continue
		}
		if needed := s.gatesOf(c, &usage); needed.count() > 0 {
			if gated == nil {
				gated = map[int]gates{}
			}
			gated[i] = needed
		}
		m.IdempotencyKey = c.ownKey(m.IdempotencyKey)
		mutations = append(mutations, gated[i].guard(m))
		w.items += len(m.Operations)
		w.proposals++
	}
	if len(mutations) == 0 {
		return
	}
	ctx, cancel := s.limitTime(ctx, c)
	defer cancel()
	place, refusal := s.begin(ctx, c, w)
	if refusal != nil {
		for i := range changes {
			changes[i].Err = cmp.Or(changes[i].Err, refusal)
		}
		return
	}
	defer place.Release()
	results, errs := s.node.ProposeAll(place.Context(ctx), mutations)
	next := 0
	for i := range changes {
		if change := &changes[i]; change.Err == nil {
			if change.Err = gated[i].explain(&change.Mutation, place.Explain(errs[next])); change.Err == nil {
				change.Result, change.Err = s.checkOutcomes(c, mutations[next], gated[i].count(), &results[next])
			}
			next++
		}
	}
}

// checkOutcomes returns the result if it has an outcome for each operation, as the protocols expect.
// It removes those of the gates with which m begins.
func (s *Service) checkOutcomes(c *Caller, m *counter.Mutation, gateCount int, result *counter.Result) (counter.Result, *counter.Error) {
	if len(result.Outcomes) != len(m.Operations) {
		return counter.Result{}, s.Classify(c, fmt.Errorf("wrong number of outcomes at index %d: %d for %d operations", result.Revision, len(result.Outcomes), len(m.Operations)))
	}
	result.Outcomes = result.Outcomes[gateCount:]
	return *result, nil
}
