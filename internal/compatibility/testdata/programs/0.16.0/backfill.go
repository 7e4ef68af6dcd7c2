// A job makes more changes at once than the log took by default, and then reads them in pages of a
// known size. Its load balancer sends the first two reads to a frozen node.
package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"tally/client"
)

const changes = 17_000

func main() {
	ctx := context.Background()
	calls := connect(client.WithTimeout(3 * time.Minute))
	start := must(calls.Get(ctx, "backfill")).Revision
	var running sync.WaitGroup
	for range changes {
		running.Go(func() { must(calls.Counter("backfill", "n").Add(ctx, 1)) })
	}
	running.Wait()

	seen := 0
	for page, err := range calls.Changes(ctx, "backfill", client.After(start)) {
		if err != nil || len(page.Events) > 512 {
			log.Fatalf("a page has %d events: %v", len(page.Events), err)
		}
		seen += len(page.Events)
		if seen == changes {
			break
		}
	}

	balanced := connect(client.WithTimeout(time.Hour), client.WithHTTPClient(&http.Client{Transport: new(balancer)}))
	if total := must(balanced.Counter("backfill", "n").Get(ctx)); total != changes {
		log.Fatalf("the total is %d", total)
	}
}

type balancer struct{ requests atomic.Int32 }

func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	if b.requests.Add(1) > 2 {
		return http.DefaultTransport.RoundTrip(r)
	}
	allowed := must(time.ParseDuration(r.Header.Get("X-Tally-Timeout")))
	<-r.Context().Done()
	err := r.Context().Err()
	if allowed > client.DefaultAttemptTimeout || err != context.DeadlineExceeded {
		log.Fatalf("an attempt had %v, and ended with %v", allowed, err)
	}
	return nil, err
}

func connect(options ...client.Option) *client.Client {
	options = append(options, client.WithoutDiscovery(), client.WithToken(os.Getenv("TALLY_TOKEN")))
	return must(client.New([]string{os.Getenv("TALLY_ENDPOINTS")}, options...))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
