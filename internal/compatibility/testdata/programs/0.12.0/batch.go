// Operations are written as literals, and a payment is delivered twice.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"time"

	"tally/client"
	"tally/counter"
)

func main() {
	ctx := context.Background()
	calls := must(client.New([]string{os.Getenv("TALLY_ENDPOINTS")}, client.WithToken(os.Getenv("SERVICE_TOKEN")),
		client.WithoutSharing(), client.WithoutDiscovery(), client.WithTimeout(time.Minute)))
	sale := []counter.Operation{
		{Kind: counter.Increase, Group: "show", Counters: []counter.Counter{{Key: "sold", Value: 2}}, Bounds: counter.Bounds{HasMax: true, Max: 3}},
		{Kind: counter.Decrease, Group: "show", Counters: []counter.Counter{{Key: "balance", Value: 5}}, Bounds: counter.Bounds{}},
	}
	for _, delivery := range []struct {
		id   string
		want error
	}{{"a", nil}, {"a", counter.AlreadyApplied}, {"b", counter.OutOfBounds}} {
		if _, err := calls.Batch(ctx, sale, client.Once(delivery.id, time.Hour)); !errors.Is(err, delivery.want) {
			log.Fatalf("got %v, want %v", err, delivery.want)
		}
	}
	if balance := must(calls.Counter("show", "balance").Get(ctx)); balance != -5 {
		log.Fatalf("the balance is %d", balance)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
