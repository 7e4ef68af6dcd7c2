package main

import (
	"context"
	"errors"

	"tally/client"
	"tally/counter"
)

// state reads the contributions and the hold of an order at one revision.
func (s shop) state(ctx context.Context, order string) (status, error) {
	read, err := s.tally.Query(ctx,
		client.Part{Group: s.show, User: order, Keys: []string{"paid", "refunded"}},
		client.Part{Group: s.show, Hold: order})
	if err != nil {
		return "", err
	}
	decided, hold := read.Results[0], read.Results[1]
	if decided.Err != nil {
		return "", decided.Err
	}
	for _, c := range decided.Reading.Contributions {
		if c.Value > 0 {
			return status(c.Key), nil
		}
	}
	if errors.Is(hold.Err, counter.HoldNotFound) {
		return none, nil
	}
	return held, hold.Err
}

// stateAfter returns the state of an order after a change. A change that came twice or too late has
// not failed.
func (s shop) stateAfter(ctx context.Context, order string, err error) (status, error) {
	if err != nil && !errors.Is(err, counter.AlreadyApplied) && !errors.Is(err, counter.ConditionFailed) {
		return "", err
	}
	return s.state(ctx, order)
}

// orders returns all orders that are held, paid or refunded. Orders advance in that direction, so
// reading the lists in the same order misses none.
func (s shop) orders(ctx context.Context) (map[string]status, error) {
	orders := map[string]status{}
	for hold, err := range s.tally.Holds(ctx, s.show) {
		if err != nil {
			return nil, err
		}
		orders[hold.ID] = held
	}
	for _, state := range []status{paid, refunded} {
		next := counter.RankQuery{Limit: counter.RankEntriesMax}
		for more := true; more; {
			page, err := s.tally.Contributors(ctx, s.show, string(state), next)
			if err != nil {
				return nil, err
			}
			for _, entry := range page.Entries {
				orders[entry.ID] = state
			}
			next.After, more = page.Cursor, page.More
		}
	}
	return orders, nil
}
