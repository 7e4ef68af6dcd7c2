// A program has its own dialer, and repairs its tunnel when a watch reports a stall.
package main

import (
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"tally/client"
)

func main() {
	var repaired atomic.Bool
	tunnel := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !repaired.Load() {
			return nil, errors.New("the tunnel is down")
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}}
	calls := must(client.New([]string{os.Getenv("TALLY_ENDPOINTS")}, client.WithToken(os.Getenv("SERVICE_TOKEN")),
		client.WithHTTPClient(&http.Client{Transport: tunnel}), client.WithTimeout(100*time.Millisecond)))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	repair := func(error) {
		if !repaired.Swap(true) {
			must(calls.Counter("stalled", "repairs").Add(ctx, 1))
		}
	}
	for event, err := range calls.Watch(ctx, "stalled", client.WhenStalled(repair)) {
		must(event, err)
		break
	}
	if n := must(calls.Counter("stalled", "repairs").Get(ctx)); n != 1 {
		log.Fatalf("%d repairs", n)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
