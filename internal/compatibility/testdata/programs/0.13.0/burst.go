// A job begins thousands of calls at once, and all of them succeed: with automatic batching, with a
// transport of its own, and with plain HTTP requests that nobody retries.
package main

import (
	"context"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"tally/client"
)

var endpoint, token = os.Getenv("TALLY_ENDPOINTS"), os.Getenv("SERVICE_TOKEN")

type traced struct{ http.RoundTripper }

func main() {
	ctx := context.Background()
	batching := connect()
	tracing := connect(client.WithHTTPClient(&http.Client{Transport: traced{http.DefaultTransport}}))

	burst(10_000, func() { must(batching.Counter("burst", "n").Add(ctx, 1)) })
	burst(2000, func() { must(tracing.Counter("burst", "n").Add(ctx, 1)) })
	burst(2000, post)
	burst(10_000, func() {
		if n := must(batching.Counter("burst", "n").Get(ctx)); n != 14_000 {
			log.Fatalf("the counter is %d", n)
		}
	})
}

func connect(options ...client.Option) *client.Client {
	options = append(options, client.WithToken(token), client.WithTimeout(2*time.Minute))
	return must(client.New([]string{endpoint}, options...))
}

func burst(calls int, call func()) {
	var running sync.WaitGroup
	start := make(chan struct{})
	for range calls {
		running.Go(func() {
			<-start
			call()
		})
	}
	close(start)
	running.Wait()
}

func post() {
	body := strings.NewReader(`{"counters":{"n":1}}`)
	request := must(http.NewRequest(http.MethodPost, endpoint+"/v1/groups/burst/increase", body))
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	request.Close = true // like separate callers, which share no connections
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	if text := must(io.ReadAll(response.Body)); response.StatusCode != http.StatusOK {
		log.Fatalf("%s: %s", response.Status, text)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
