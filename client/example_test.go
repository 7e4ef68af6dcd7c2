package client_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"tally/client"
	"tally/counter"
)

// Each example starts its own node. Use the addresses of your nodes instead.
func Example() {
	url, stop := startNode()
	defer stop()

	c, err := client.New([]string{url})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = c.Close() }()

	ctx := context.Background()
	result, err := c.Increase(ctx, "room", map[string]int64{"likes": 2, "views": 10})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(result.Outcomes[0].Counters)

	reading, err := c.Get(ctx, "room", "likes")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(reading.Counters)
	// Output:
	// [{likes 2} {views 10}]
	// [{likes 2}]
}

// A change that requires that the group has not changed since it was read.
func ExampleIfRevision() {
	url, stop := startNode()
	defer stop()
	c, _ := client.New([]string{url})
	defer func() { _ = c.Close() }()
	ctx := context.Background()

	_, _ = c.Set(ctx, "seats", map[string]int64{"free": 100}, client.IfAbsent())
	reading, _ := c.Get(ctx, "seats")
	_, _ = c.Decrease(ctx, "seats", map[string]int64{"free": 1}) // somebody else is quicker

	_, err := c.Set(ctx, "seats", map[string]int64{"free": 90}, client.IfRevision(reading.ModRevision))
	if errors.Is(err, counter.RevisionMismatch) {
		fmt.Println("somebody was quicker: read again")
	}
	// Output: somebody was quicker: read again
}

// Sell seats only while there are any.
func ExampleMin() {
	url, stop := startNode()
	defer stop()
	c, _ := client.New([]string{url})
	defer func() { _ = c.Close() }()
	ctx := context.Background()

	_, _ = c.Set(ctx, "show", map[string]int64{"seats": 3})
	for range 2 {
		_, err := c.Decrease(ctx, "show", map[string]int64{"seats": 2}, client.Min(0))
		if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Code == counter.OutOfBounds {
			fmt.Println(refusal.Key, "left:", refusal.Value)
		}
	}
	result, _ := c.Decrease(ctx, "show", map[string]int64{"seats": 2}, client.Min(0), client.Clamp())
	fmt.Println("sold:", result.Outcomes[0].Applied["seats"])
	// Output:
	// seats left: 1
	// sold: 1
}

// A quota of two calls in 24 hours, which begin with the first call.
func ExampleTTLIfNone() {
	url, stop := startNode()
	defer stop()
	c, _ := client.New([]string{url})
	defer func() { _ = c.Close() }()

	for range 3 {
		result, err := c.Increase(context.Background(), "customer-42", map[string]int64{"calls": 1}, client.Max(2), client.TTLIfNone(24*time.Hour))
		if refusal, ok := errors.AsType[*counter.Error](err); ok && refusal.Code == counter.OutOfBounds {
			fmt.Println("try again in", time.Until(time.UnixMilli(refusal.ExpiresMs)).Round(time.Hour))
			continue
		}
		expires := time.UnixMilli(result.Outcomes[0].Expires["calls"])
		fmt.Println("allowed; the quota ends in", time.Until(expires).Round(time.Hour))
	}
	// Output:
	// allowed; the quota ends in 24h0m0s
	// allowed; the quota ends in 24h0m0s
	// try again in 24h0m0s
}

// Seats are held while the customer pays.
func ExampleHold() {
	url, stop := startNode()
	defer stop()
	c, _ := client.New([]string{url})
	defer func() { _ = c.Close() }()
	ctx := context.Background()

	_, _ = c.Set(ctx, "show", map[string]int64{"seats": 100})
	for _, order := range []string{"order-17", "order-18"} {
		_, _ = c.Decrease(ctx, "show", map[string]int64{"seats": 2}, client.Min(0), client.Hold(order), client.TTL(10*time.Minute))
	}
	for hold, err := range c.Holds(ctx, "show") {
		if err != nil {
			break
		}
		fmt.Println(hold.ID, hold.Amount)
	}
	_, _ = c.ConfirmHold(ctx, "show", "order-17") // paid
	_, _ = c.ReleaseHold(ctx, "show", "order-18") // gave up
	seats, _ := c.Counter("show", "seats").Get(ctx)
	fmt.Println(seats, "left")

	if _, err := c.ConfirmHold(ctx, "show", "order-18"); errors.Is(err, counter.HoldNotFound) {
		fmt.Println("too late")
	}
	// Output:
	// order-17 -2
	// order-18 -2
	// 98 left
	// too late
}

// Changes of several groups, all or none.
func ExampleClient_Batch() {
	url, stop := startNode()
	defer stop()
	c, _ := client.New([]string{url})
	defer func() { _ = c.Close() }()

	result, err := c.Batch(context.Background(), []counter.Operation{
		client.OpSet("room", map[string]int64{"seats": 40}),
		client.OpDecrease("room", map[string]int64{"seats": 2}, client.Min(0)),
		client.OpIncrease("house", map[string]int64{"guests": 2}, client.TTL(time.Hour)),
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, outcome := range result.Outcomes {
		fmt.Println(outcome.Group, outcome.Counters)
	}
	// Output:
	// room [{seats 40}]
	// room [{seats 38}]
	// house [{guests 2}]
}

// A watch yields the state first and then every change, until the loop ends.
func ExampleClient_Watch() {
	url, stop := startNode()
	defer stop()
	c, _ := client.New([]string{url})
	defer func() { _ = c.Close() }()
	ctx := context.Background()

	_, _ = c.Set(ctx, "room", map[string]int64{"likes": 1})
	for event, err := range c.Watch(ctx, "room") {
		if err != nil {
			fmt.Println(err)
			return
		}
		if event.Reset != nil {
			fmt.Println("the state:", event.Reset.Counters)
			_, _ = c.Increase(ctx, "room", map[string]int64{"likes": 5})
			continue
		}
		fmt.Println(event.Kind, event.Key, "by", event.Delta, "to", event.Value)
		break
	}
	// Output:
	// the state: [{likes 1}]
	// increase likes by 5 to 6
}

// Many goroutines add concurrently, and the client sends their additions in batches.
func ExampleCounter_Add() {
	url, stop := startNode()
	defer stop()
	c, _ := client.New([]string{url}, client.WithCoalescing(10*time.Millisecond))
	defer func() { _ = c.Close() }()
	ctx := context.Background()

	views := c.Counter("room", "views")
	var viewers sync.WaitGroup
	for range 1000 {
		viewers.Go(func() {
			// Add returns the value after this view, once it is durable.
			if _, err := views.Add(ctx, 1); err != nil {
				fmt.Println(err)
			}
		})
	}
	viewers.Wait()
	fmt.Println(views.Get(ctx))
	// Output: 1000 <nil>
}

// Continue an earlier watch, possibly in another process.
func ExampleFrom() {
	url, stop := startNode()
	defer stop()
	c, _ := client.New([]string{url})
	defer func() { _ = c.Close() }()
	ctx := context.Background()

	_, _ = c.Set(ctx, "room", map[string]int64{"likes": 1})
	cursor := "" // to be stored together with what was made of the events
	for event, err := range c.Watch(ctx, "room") {
		if err != nil {
			fmt.Println(err)
			return
		}
		cursor = event.Cursor
		break
	}
	_, _ = c.Increase(ctx, "room", map[string]int64{"likes": 1}) // nobody watches

	for event, err := range c.Watch(ctx, "room", client.From(cursor)) {
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(event.Kind, event.Key, "to", event.Value)
		break
	}
	// Output: increase likes to 2
}

// A change that is applied once even if this process dies.
func ExampleIdempotencyKey() {
	url, stop := startNode()
	defer stop()
	c, _ := client.New([]string{url})
	defer func() { _ = c.Close() }()
	ctx := context.Background()

	key := c.NewIdempotencyKey() // to be stored with the order it belongs to
	for range 2 {                // the second time, say, after a restart
		result, err := c.Decrease(ctx, "stock", map[string]int64{"shirts": 1}, client.IdempotencyKey(key))
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(result.Outcomes[0].Counters, result.Replayed)
	}
	// Output:
	// [{shirts -1}] false
	// [{shirts -1}] true
}
