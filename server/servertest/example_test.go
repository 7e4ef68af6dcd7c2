package servertest_test

import (
	"context"
	"fmt"
	"time"

	"tally/client"
	"tally/server/servertest"
)

// A reservation expires after ten minutes, and the test does not wait for them.
func Example() {
	node, err := servertest.Open() // in a test: node := servertest.Start(t)
	if err != nil {
		panic(err)
	}
	defer func() { _ = node.Close() }()
	ctx, tally := context.Background(), node.Client()

	_, err = tally.Increase(ctx, "show:1", map[string]int64{"taken": 2}, client.Hold("order-7"), client.TTL(10*time.Minute))
	if err != nil {
		panic(err)
	}
	seats := tally.Counter("show:1", "taken")
	fmt.Println(seats.Get(ctx))
	node.Advance(10 * time.Minute)
	fmt.Println(seats.Get(ctx))
	// Output:
	// 2 <nil>
	// 0 <nil>
}
