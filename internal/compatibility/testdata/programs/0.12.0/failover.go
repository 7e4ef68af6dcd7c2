// A service keeps counting through the members that it has discovered, after its endpoint is gone.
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
	var discovered atomic.Bool
	proxy := httputil.NewSingleHostReverseProxy(must(url.Parse(os.Getenv("TALLY_ENDPOINTS"))))
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		proxy.ServeHTTP(w, r)
		if r.URL.Path == "/v1/nodes" {
			discovered.Store(true)
		}
	}))
	calls := must(client.New([]string{gateway.URL}, client.WithToken(os.Getenv("SERVICE_TOKEN")), client.WithTimeout(time.Minute)))
	likes := calls.Counter("failover", "likes")
	var before int64
	for !discovered.Load() {
		before = must(likes.Add(context.Background(), 1))
	}
	gateway.Close()
	if after := must(likes.Add(context.Background(), 1)); after != before+1 {
		log.Fatalf("%d was followed by %d", before, after)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
