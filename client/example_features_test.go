package client_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tally/client"
	"tally/counter"
	"tally/server/servertest"
)

// An event counts once, however often it is delivered within three days.
func ExampleOnce() {
	node, _ := servertest.Open()
	defer func() { _ = node.Close() }()
	c, ctx := node.Client(), context.Background()

	for range 2 {
		_, err := c.Increase(ctx, "acme", map[string]int64{"tokens": 120}, client.Once("evt_1", 72*time.Hour))
		fmt.Println("repeated:", errors.Is(err, counter.AlreadyApplied))
		node.Advance(24 * time.Hour)
	}
	fmt.Println(c.Counter("acme", "tokens").Get(ctx))
	// Output:
	// repeated: false
	// repeated: true
	// 120 <nil>
}

// A closed month takes no more usage.
func ExampleOpRequire() {
	node, _ := servertest.Open()
	defer func() { _ = node.Close() }()
	c, ctx := node.Client(), context.Background()

	_, _ = c.Set(ctx, "acme:2030-01", map[string]int64{"closed": 1})
	_, err := c.Batch(ctx, []counter.Operation{
		client.OpRequire("acme:2030-01", map[string]int64{"closed": 0}),
		client.OpIncrease("acme:2030-01", map[string]int64{"tokens": 50}),
	})
	if refusal, ok := errors.AsType[*counter.Error](err); ok {
		fmt.Println(refusal.Code, *refusal.Operation, refusal.Key, refusal.Value)
	}
	// Output: condition_failed 0 closed 1
}

// The free seats and one order's hold, at the same revision.
func ExampleClient_Query() {
	node, _ := servertest.Open()
	defer func() { _ = node.Close() }()
	c, ctx := node.Client(), context.Background()

	_, _ = c.Set(ctx, "show", map[string]int64{"seats": 100})
	_, _ = c.Decrease(ctx, "show", map[string]int64{"seats": 2}, client.Hold("order-17"), client.TTL(time.Hour))
	read, err := c.Query(ctx, client.Part{Group: "show"}, client.Part{Group: "show", Hold: "order-17"})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, result := range read.Results {
		switch {
		case result.Err != nil:
			fmt.Println(result.Err)
		case result.Hold != nil:
			fmt.Println("held:", result.Hold.Holds[0].Amount)
		default:
			fmt.Println(result.Reading.Counters)
		}
	}
	// Output:
	// [{seats 98}]
	// held: -2
}

// A live query yields its results at the start, and whenever they change.
func ExampleClient_Live() {
	node, _ := servertest.Open()
	defer func() { _ = node.Close() }()
	c, ctx := node.Client(), context.Background()

	for update, err := range c.Live(ctx, client.Part{Group: "post:1"}) {
		if err != nil {
			fmt.Println(err)
			return
		}
		counters := update.Results[0].Reading.Counters
		fmt.Println(counters)
		if len(counters) > 0 {
			break
		}
		_, _ = c.Increase(ctx, "post:1", map[string]int64{"views": 1})
	}
	// Output:
	// []
	// [{views 1}]
}

// The events behind a total. A real consumer stores page.Cursor with them, and continues with From.
func ExampleClient_Changes() {
	node, _ := servertest.Open()
	defer func() { _ = node.Close() }()
	c, ctx := node.Client(), context.Background()

	_, _ = c.Increase(ctx, "usage:acme", map[string]int64{"tokens": 120}, client.Once("evt_1", time.Hour))
	for page, err := range c.Changes(ctx, "usage:", client.After(0), client.OnceIDs()) {
		if err != nil {
			fmt.Println(err)
			return
		}
		for _, event := range page.Events {
			if event.Kind == counter.Once {
				fmt.Println("event", event.ID)
			} else {
				fmt.Println(event.Group, event.Key, event.Delta)
			}
		}
		if len(page.Events) > 0 {
			break
		}
	}
	// Output:
	// event evt_1
	// usage:acme tokens 120
}

// Each user has one vote, and can change it.
func ExampleClient_Contribute() {
	node, _ := servertest.Open()
	defer func() { _ = node.Close() }()
	c, ctx := node.Client(), context.Background()

	vote := func(user, choice string) {
		_, _ = c.Contribute(ctx, "poll", user, map[string]int64{choice: 1}, client.Exclusive("yes", "no"))
	}
	vote("ann", "no")
	vote("bob", "yes")
	vote("ann", "yes")
	reading, _ := c.Contributions(ctx, "poll", "ann")
	for _, one := range reading.Contributions {
		fmt.Println(one.Key, "has", one.Counter, "votes,", one.Value, "from ann")
	}
	// Output:
	// no has 0 votes, 0 from ann
	// yes has 2 votes, 1 from ann
}

// The top users of one counter, and the top groups with a prefix.
func ExampleClient_Ranking() {
	node, _ := servertest.Open()
	defer func() { _ = node.Close() }()
	c, ctx := node.Client(), context.Background()

	_ = c.DeclareRanking(ctx, counter.Ranking{Name: "richest", Prefix: "live:", Key: "gifts"})
	_, _ = c.Batch(ctx, []counter.Operation{
		client.OpIncreaseContribution("live:1", "ann", map[string]int64{"gifts": 5}),
		client.OpIncreaseContribution("live:1", "bob", map[string]int64{"gifts": 9}),
		client.OpIncreaseContribution("live:2", "ann", map[string]int64{"gifts": 20}),
	})
	users, _ := c.Contributors(ctx, "live:1", "gifts", counter.RankQuery{})
	groups, _ := c.Ranking(ctx, "richest", counter.RankQuery{})
	for _, entry := range append(users.Entries, groups.Entries...) {
		fmt.Println(entry.Rank, entry.ID, entry.Value)
	}
	// Output:
	// 1 bob 9
	// 2 ann 5
	// 1 live:2 20
	// 2 live:1 14
}
