package client

import (
	"context"
	"errors"
	"slices"

	"tally/counter"
)

// batchSender sends the additions of one batch. If the batch is refused because of one
// operation, it sends the others again without it.
type batchSender struct {
	client *Client
	ctx    context.Context
}

// send applies the cells and records a result for every addition. If one operation causes the batch
// to be refused, the rest are resent without it. Operations on the same group as the refused one go
// last, because they may also be refused. A batch that is too large is split in half. So is one
// that is refused with counter.StateFull, which does not say which counters are new.
func (s *batchSender) send(cells []*cell) {
	var deferred []func()
	for len(cells) > 0 {
		result, err := s.applyAll(cells)
		if err == nil {
			for i, one := range cells {
				one.applied(nil, result.Outcomes[i].Counters[0].Value)
				close(one.done)
			}
			break
		}
		if (errors.Is(err, counter.BodyTooLarge) || errors.Is(err, counter.StateFull)) && len(cells) > 1 {
			first, second := cells[:len(cells)/2], cells[len(cells)/2:]
			deferred = append(deferred, func() { s.send(second) })
			cells = first
			continue
		}
		refused, refusal := blamed(err, len(cells))
		if refusal == nil {
			fail(cells, err)
			break
		}
		one := cells[refused]
		if refusal.Code == counter.OutOfRange { // some of its additions may fit
			deferred = append(deferred, func() { s.fit(one); close(one.done) })
		} else {
			fail([]*cell{one}, invalid(refusal))
		}
		var same, others []*cell
		for _, other := range slices.Delete(cells, refused, refused+1) {
			if other.name.group == one.name.group {
				same = append(same, other)
			} else {
				others = append(others, other)
			}
		}
		deferred = append(deferred, func() { s.send(s.sift(same, refusal)) })
		cells = others
	}
	for _, answer := range deferred {
		answer()
	}
}

// sift is called when a cell of a group was refused. It fails the other cells of the group
// that would be refused for the same reason, and returns the rest. Otherwise each refused
// cell would cost a round trip.
func (s *batchSender) sift(cells []*cell, refusal *counter.Error) []*cell {
	switch {
	case refusal.Code == counter.UnsupportedGroup:
		fail(cells, invalid(refusal))
		return nil
	case len(cells) == 0 || refusal.Code != counter.TooManyCounters:
		return cells
	}
	reading, err := s.client.Get(s.ctx, cells[0].name.group)
	if err != nil {
		return cells
	}
	fits := make(map[string]bool)
	for _, one := range reading.Counters {
		fits[one.Key] = true
	}
	return slices.DeleteFunc(cells, func(one *cell) bool {
		if len(fits) < counter.GroupCountersMax {
			fits[one.name.key] = true
		}
		if fits[one.name.key] {
			return false
		}
		fail([]*cell{one}, invalid(refusal))
		return true
	})
}

// applyAll sends the cells as one request.
func (s *batchSender) applyAll(cells []*cell) (counter.Result, error) {
	operations := make([]counter.Operation, len(cells))
	for i, one := range cells {
		operations[i] = one.operation(nil)
	}
	return s.apply(operations)
}

func (s *batchSender) apply(operations []counter.Operation) (result counter.Result, err error) {
	m := &counter.Mutation{Operations: operations, Batch: true}
	err = s.client.callWithKey(s.ctx, new(mutationRequest(m, &result)), "")
	// Return an error without the idempotency key. The key belongs to the whole batch, so a caller
	// cannot use it to retry one addition.
	if errors.Is(err, counter.OutcomeUnknown) {
		err = withCause(s.ctx, counter.Errorf(counter.OutcomeUnknown, "the addition may have been made, or may be made later; read the counter before you repeat it"))
	}
	return result, err
}

// blamed returns the index of the operation that caused the refusal, and the refusal without that
// index, which means nothing to callers of Counter.Add. The refusal is nil if the batch failed
// for another reason.
func blamed(err error, count int) (index int, _ *counter.Error) {
	refusal, ok := errors.AsType[*counter.Error](err)
	if !ok || !refusal.Definite() || refusal.Operation == nil || *refusal.Operation < 0 || *refusal.Operation >= count {
		return 0, nil
	}
	alone := *refusal
	alone.Operation = nil
	return *refusal.Operation, &alone
}

func fail(cells []*cell, err error) {
	for _, one := range cells {
		one.failed(nil, err)
		close(one.done)
	}
}

// fit handles a cell whose total would overflow the counter. It applies as many additions as
// possible, smallest first, halving the number per request after each refusal. Once a single
// addition overflows, the rest fail too, because they are at least as large.
func (s *batchSender) fit(one *cell) {
	left := one.bySize()
	for size := max(1, len(left)/2); len(left) > 0; {
		now := left[:min(size, len(left))]
		result, err := s.apply([]counter.Operation{one.operation(now)})
		_, refusal := blamed(err, 1)
		switch {
		case err == nil:
			one.applied(now, result.Outcomes[0].Counters[0].Value)
			left = left[len(now):]
		case refusal == nil: // these may have been applied; the remaining ones were not sent
			one.failed(now, err)
			one.failed(left[len(now):], withCause(s.ctx, errWithdrawn))
			return
		case len(now) == 1:
			one.failed(left, invalid(refusal))
			return
		default:
			size = max(1, len(now)/2)
		}
	}
}
