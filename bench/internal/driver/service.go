package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strconv"

	"tally/bench/internal/offer"
	"tally/client"
	"tally/counter"
)

const serviceGroups = 200

// tracer hides a transport from the client, as a tracing library does.
type tracer struct{ http.RoundTripper }

// newService returns the call of a service, whose clients take turns.
func newService(config offer.Callers) (_ offer.Call, err error) {
	clients := make([]*client.Client, config.Clients)
	for i := range clients {
		var options []client.Option
		if config.Traced {
			pool := &http.Transport{MaxIdleConnsPerHost: 4096}
			options = append(options, client.WithHTTPClient(&http.Client{Transport: tracer{pool}}))
		}
		if clients[i], err = client.New(config.Addrs, options...); err != nil {
			return nil, err
		}
	}
	return func(number int) (_ offer.Outcome, err error) {
		ctx, cancel := context.WithTimeout(context.Background(), offer.Timeout)
		defer cancel()
		c, group := clients[number%len(clients)], "group"+strconv.Itoa(rand.IntN(serviceGroups))
		if config.Action == offer.Read {
			_, err = c.Get(ctx, group)
		} else {
			_, err = c.Increase(ctx, group, map[string]int64{"likes": 1})
		}
		return outcomeOf(err), err
	}, nil
}

func outcomeOf(err error) offer.Outcome {
	switch {
	case err == nil:
		return offer.Done
	case errors.Is(err, counter.OutcomeUnknown), errors.Is(err, counter.Internal):
		return offer.Unknown
	}
	return offer.Refused
}
