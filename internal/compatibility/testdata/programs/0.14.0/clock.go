// A test fixes the clock of its node, and advances it until a counter has expired.
package main

import (
	"context"
	"log"
	"time"

	"tally/client"
	"tally/server"
	"tally/server/servertest"
)

func main() {
	ctx := context.Background()
	node := must(servertest.Open(func(config *server.Config) {
		config.Clock = func() time.Time { return time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC) }
	}))
	defer node.Close()

	must(node.Client().Increase(ctx, "quota", map[string]int64{"calls": 3}, client.TTL(time.Hour)))
	for _, want := range []int64{3, 0} {
		node.Advance(40 * time.Minute)
		if got := must(node.Client().Get(ctx, "quota")).Value("calls"); got != want {
			log.Fatalf("at %v, the counter is %d instead of %d", node.Now(), got, want)
		}
	}
	if year := node.Now().Year(); year != 2020 {
		log.Fatalf("the node is in %d", year)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
