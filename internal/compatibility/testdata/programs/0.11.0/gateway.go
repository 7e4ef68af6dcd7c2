// A service was given a gateway, which must see all of its changes.
package main

import (
	"context"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"sync/atomic"
	"time"

	"tally/client"
)

func main() {
	var seen atomic.Int64
	proxy := httputil.NewSingleHostReverseProxy(must(url.Parse(os.Getenv("TALLY_ENDPOINTS"))))
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			seen.Add(1)
		}
		proxy.ServeHTTP(w, r)
	}))
	calls := must(client.New([]string{gateway.URL}, client.WithToken(os.Getenv("SERVICE_TOKEN")),
		client.WithTimeout(time.Minute), client.WithAttemptTimeout(time.Minute)))
	for range 100 {
		must(calls.Increase(context.Background(), "gateway", map[string]int64{"n": 1}))
	}
	if seen.Load() < 100 {
		log.Fatalf("the gateway saw %d of 100 changes", seen.Load())
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
