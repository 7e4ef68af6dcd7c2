package main

import (
	"context"
	"errors"
	"time"

	"tally/client"
	"tally/counter"
)

const (
	checkoutTime = 10 * time.Minute
	repeatTime   = 7 * 24 * time.Hour // how late a reservation can arrive again
)

// A status is the state of an order, or another answer to a command.
type status string

const (
	none     status = "none"
	held     status = "held"
	paid     status = "paid"
	refunded status = "refunded"

	soldOut  status = "sold out"
	stopped  status = "stopped"
	resized  status = "resized"
	tooSmall status = "too small"
)

var errSeats = errors.New("an order needs at least one seat")

type amounts = map[string]int64

// shop sells one show. Its group has the free seats, with a hold for each reservation. Orders are
// the contributors of the counters paid and refunded.
type shop struct {
	tally *client.Client
	show  string
}

// reserve holds seats for the checkout. An order can reserve only once.
func (s shop) reserve(ctx context.Context, order string, seats int64) (status, error) {
	if seats < 1 {
		return "", errSeats
	}
	_, err := s.tally.Batch(ctx, []counter.Operation{
		s.undecided(order),
		client.OpRequire(s.show, amounts{"stopped": 0}),
		client.OpDecrease(s.show, amounts{"seats": seats}, client.Min(0),
			client.Hold(order), client.TTL(checkoutTime)),
	}, client.Once("reserve:"+order, repeatTime))
	switch {
	case errors.Is(err, counter.OutOfBounds):
		return soldOut, nil
	case failedCondition(err) == "stopped":
		return stopped, nil
	}
	return s.stateAfter(ctx, order, err)
}

// undecided requires that an order is neither paid nor refunded.
func (s shop) undecided(order string) counter.Operation {
	return client.OpRequire(s.show, amounts{"paid": 0, "refunded": 0}, client.OfUser(order))
}

// pay books a payment. If the order cannot have its seats, it is refunded.
func (s shop) pay(ctx context.Context, order string, seats int64) (status, error) {
	if seats < 1 {
		return "", errSeats
	}
	_, err := s.tally.Batch(ctx, []counter.Operation{
		s.undecided(order),
		client.OpRequire(s.show, amounts{"stopped": 0}),
		client.OpReleaseHold(s.show, order),
		client.OpDecrease(s.show, amounts{"seats": seats}, client.Min(0)),
		client.OpContribute(s.show, order, amounts{"paid": seats}),
	})
	if errors.Is(err, counter.OutOfBounds) || failedCondition(err) == "stopped" {
		err = s.refundUndecided(ctx, order, seats)
	}
	return s.stateAfter(ctx, order, err)
}

func (s shop) refundUndecided(ctx context.Context, order string, seats int64) error {
	_, err := s.tally.Batch(ctx, []counter.Operation{
		s.undecided(order),
		client.OpReleaseHold(s.show, order),
		client.OpContribute(s.show, order, amounts{"refunded": seats}),
	})
	return err
}

// refund frees all seats of an order. It can overtake the payment. If the order has paid for
// another number of seats, it stays paid.
func (s shop) refund(ctx context.Context, order string, seats int64) (status, error) {
	if seats < 1 {
		return "", errSeats
	}
	err := s.refundUndecided(ctx, order, seats)
	isPaid := failedCondition(err) == "paid"
	if errors.Is(err, counter.StateFull) { // a full cluster refuses before it tests the condition
		state, readErr := s.stateAfter(ctx, order, nil)
		isPaid = readErr == nil && state == paid
	}
	if isPaid {
		_, err = s.tally.Batch(ctx, []counter.Operation{
			client.OpRequire(s.show, amounts{"paid": seats}, client.OfUser(order)),
			client.OpWithdraw(s.show, order, "paid"),
			client.OpIncrease(s.show, amounts{"seats": seats}),
			client.OpContribute(s.show, order, amounts{"refunded": seats}),
		})
	}
	return s.stateAfter(ctx, order, err)
}

// cancel ends a reservation. It first uses up the ID, in case the reservation is still on its way.
func (s shop) cancel(ctx context.Context, order string) (status, error) {
	_, err := s.tally.Batch(ctx, []counter.Operation{client.OpOnce(s.show, "reserve:"+order, repeatTime)})
	if errors.Is(err, counter.AlreadyApplied) {
		_, err = s.tally.ReleaseHold(ctx, s.show, order)
	}
	return s.stateAfter(ctx, order, err)
}

// resize sets the capacity, unless this version or a later one was applied.
func (s shop) resize(ctx context.Context, version, capacity int64) (status, error) {
	if version < 1 || capacity < 0 {
		return "", errors.New("versions begin at 1, and the capacity cannot be negative")
	}
	for {
		old, err := s.tally.Counter(s.show, "capacity").Get(ctx)
		if err != nil && !errors.Is(err, counter.CounterNotFound) {
			return "", err
		}
		_, err = s.tally.Batch(ctx, []counter.Operation{
			client.OpRequireKeys(s.show, []string{"version"}, client.Max(version-1)),
			client.OpRequire(s.show, amounts{"capacity": old}),
			client.OpIncrease(s.show, amounts{"seats": capacity - old}, client.Min(0)),
			client.OpSet(s.show, amounts{"capacity": capacity, "version": version}),
			// A payment then only replaces a hold by a contribution, which a full cluster allows.
			client.OpIncrease(s.show, amounts{"paid": 0, "refunded": 0}),
		})
		switch {
		case err == nil, failedCondition(err) == "version":
			return resized, nil
		case errors.Is(err, counter.OutOfBounds):
			return tooSmall, nil
		case failedCondition(err) != "capacity":
			return "", err
		}
	}
}

// stop ends the sale. When it returns, no further seat is reserved or sold.
func (s shop) stop(ctx context.Context) error {
	_, err := s.tally.Set(ctx, s.show, amounts{"stopped": 1})
	return err
}

// failedCondition returns the key of the counter that has failed a condition, or "".
func failedCondition(err error) string {
	if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Code == counter.ConditionFailed {
		return refusal.Key
	}
	return ""
}
