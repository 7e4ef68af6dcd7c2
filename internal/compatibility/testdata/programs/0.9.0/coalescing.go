// A token source is expensive. With coalescing, it is asked for each batch, not for each addition.
package main

import (
	"context"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"tally/client"
)

func main() {
	var asked atomic.Int64
	source := func(context.Context) (string, error) {
		asked.Add(1)
		return os.Getenv("SERVICE_TOKEN"), nil
	}
	calls := must(client.New([]string{os.Getenv("TALLY_ENDPOINTS")}, client.WithTokenSource(source),
		client.WithCoalescing(100*time.Millisecond), client.WithTimeout(time.Minute)))
	views := calls.Counter("coalescing", "views")
	const additions = 1000
	var callers sync.WaitGroup
	for range additions {
		callers.Go(func() { must(views.Add(context.Background(), 1)) })
	}
	callers.Wait()
	if n := must(views.Get(context.Background())); n != additions || asked.Load() >= additions {
		log.Fatalf("counted %d of %d with %d tokens", n, additions, asked.Load())
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
