// This program uses the client that scripts/install_test.sh generates from openapi.yaml, without a cast.
// It does not retry: see docs/using/retries.md#write-a-client-in-another-language.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"generated/api"
)

const (
	room   = "go:room"
	wallet = "go:wallet:ann"
)

func main() {
	ctx := context.Background()
	client := must(api.NewClientWithResponses(os.Args[1]))
	filled := must(client.SetCounterWithResponse(ctx, wallet, "coins", nil, api.ValueBody{Value: 80}))
	give(ctx, client)
	read(ctx, client)
	query(ctx, client)
	poll(ctx, client, filled.JSON200.Revision)

	like := must(client.IncreaseCounterWithResponse(ctx, "room", "likes", nil, api.ValueBody{Value: 1}))
	fmt.Println(like.JSON200.Value)
}

// give sends a gift twice. The From methods fill in "op".
func give(ctx context.Context, client *api.ClientWithResponses) {
	var once, pay, count, rank api.Operation
	price := api.InputCounters{"coins": 50}
	check(once.FromOnceOperation(api.OnceOperation{Group: wallet, Id: "gift:1", Ttl: "24h"}))
	check(pay.FromDecreaseOperation(api.DecreaseOperation{Group: wallet, Counters: price, Min: new(int64)}))
	check(count.FromIncreaseOperation(api.IncreaseOperation{Group: room, Counters: api.InputCounters{"roses": 1}}))
	check(rank.FromIncreaseContributionOperation(api.IncreaseContributionOperation{Group: room, User: "ann", Counters: price}))
	gift := api.BatchJSONRequestBody{Operations: []api.Operation{once, pay, count, rank}}

	first := must(client.BatchWithResponse(ctx, nil, gift))
	expect(must(first.JSON200.Results[1].AsCountersResult()).Counters["coins"], 30)
	second := must(client.BatchWithResponse(ctx, nil, gift))
	expect(second.ApplicationproblemJSONDefault.Code, "already_applied")
}

func read(ctx context.Context, client *api.ClientWithResponses) {
	reading := must(client.ReadCountersWithResponse(ctx, room, nil))
	expect[int64](reading.JSON200.Counters["roses"], 1)
	ranking := must(client.ListContributorsWithResponse(ctx, room, "coins", nil))
	expect(ranking.JSON200.Entries[0].User, "ann")
}

func query(ctx context.Context, client *api.ClientWithResponses) {
	reads := []api.QueryPart{{Group: new(wallet)}, {Group: new(room), Contributors: new("coins")}}
	results := must(client.QueryWithResponse(ctx, nil, api.QueryJSONRequestBody{Reads: reads})).JSON200.Results
	for _, result := range results {
		expect(must(result.AsPartError()).Error.Code, "")
	}
	expect(must(results[0].AsReading()).Counters["coins"], 30)
	expect(must(results[1].AsContributorPage()).Entries[0].Value, 50)
}

func poll(ctx context.Context, client *api.ClientWithResponses, revision int64) {
	response := must(client.WatchGroupWithResponse(ctx, wallet, &api.WatchGroupParams{After: new(fmt.Sprint(revision))}))
	event := response.JSON200.Events[0]
	expect(must(event.Discriminator()), "decrease")
	expect(must(event.AsDecreaseEvent()).Delta, 50)
}

func expect[T comparable](got, want T) {
	if got != want {
		log.Panicf("got %v, want %v", got, want)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}
