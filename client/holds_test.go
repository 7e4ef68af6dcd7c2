package client_test

import (
	"context"
	"errors"
	"iter"
	"slices"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/server/servertest"
)

func TestReleaseAfterConfirm(t *testing.T) {
	t.Parallel()
	c, ctx := servertest.Start(t).Client(), t.Context()
	_, err := c.Batch(ctx, []counter.Operation{
		client.OpIncrease("g", amounts{"n": 2}, client.Hold("order"), client.TTL(time.Hour)), client.OpConfirmHold("g", "order"),
	})
	must(err)
	if result, err := c.ReleaseHold(ctx, "g", "order"); err != nil || result.Outcomes[0].EndedHolds != 0 {
		t.Errorf("a deferred release: got %+v, %v, want no ended hold", result, err)
	}
	bill := []counter.Operation{client.OpReleaseHold("g", "order"), client.OpIncrease("g", amounts{"n": 2})}
	if _, err := c.Batch(ctx, bill); !errors.Is(err, counter.HoldConfirmed) {
		t.Errorf("a second bill: got %v, want %s", err, counter.HoldConfirmed)
	}
}

func TestOneHoldIsReadAndFollowed(t *testing.T) {
	t.Parallel()
	node := servertest.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := node.Client()
	next, stop := iter.Pull2(c.Live(ctx, client.Part{Group: "a/b", Hold: "order/1"}))
	defer stop()
	wantMissing := func() {
		t.Helper()
		update, err, _ := next()
		must(err)
		if _, err := c.GetHold(ctx, "a/b", "order/1"); !errors.Is(err, counter.HoldNotFound) || !errors.Is(update.Results[0].Err, counter.HoldNotFound) {
			t.Fatalf("a missing hold is read as %v, and live as %+v", err, update)
		}
	}

	wantMissing()
	for _, ttl := range []time.Duration{time.Hour, 2 * time.Hour} { // the renewal has no event
		until := node.Now().Add(ttl).UnixMilli()
		_, err := c.Decrease(ctx, "a/b", amounts{"seats": 2, "meals": 0}, client.Hold("order/1"), client.Expire(counter.Expiry{Rule: counter.ExpireAt, Ms: until}))
		must(err)
		want := []counter.Hold{{ID: "order/1", Key: "meals", ExpiresMs: until}, {ID: "order/1", Key: "seats", Amount: -2, ExpiresMs: until}}
		update, err, _ := next()
		must(err)
		if got, err := c.GetHold(ctx, "a/b", "order/1"); !slices.Equal(got, want) || !slices.Equal(update.Results[0].Hold.Holds, want) {
			t.Fatalf("read %v (%v), and live %v, want %v", got, err, update.Results[0].Hold, want)
		}
	}
	node.Advance(2 * time.Hour)
	wantMissing()
}
