// Services plug in transports that treat a request's context in different ways. With each of them, a
// read succeeds although the first node that it tries is frozen or slow.
package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"time"

	"tally/client"
)

const groups = `{"revision":5,"groups":[{"group":"room","size":1,"modRevision":5,"counters":{"likes":1}}]}`

type transport func(*http.Request) (*http.Response, error)

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) { return t(r) }

func main() {
	var running sync.WaitGroup
	running.Go(func() { list("only the deadline", onlyDeadline, frozen, healthy) })
	running.Go(func() { list("a timeout of its own", ownTimeout, endless, healthy) })
	running.Go(func() { list("no context", noContext, late, late) })
	running.Wait()
}

// onlyDeadline is an adapter for a library that needs a deadline, and cannot be cancelled.
func onlyDeadline(r *http.Request) (*http.Response, error) {
	deadline, ok := r.Context().Deadline()
	if !ok {
		return nil, errors.New("the request has no deadline")
	}
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	context.AfterFunc(ctx, cancel)
	return http.DefaultTransport.RoundTrip(r.WithContext(ctx))
}

func ownTimeout(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithTimeout(r.Context(), 4*time.Second)
	context.AfterFunc(ctx, cancel)
	return http.DefaultTransport.RoundTrip(r.WithContext(ctx))
}

func noContext(r *http.Request) (*http.Response, error) {
	return http.DefaultTransport.RoundTrip(r.WithContext(context.Background()))
}

func healthy(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	io.WriteString(w, groups)
}

func frozen(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

// late responds after the time of an attempt.
func late(w http.ResponseWriter, r *http.Request) {
	time.Sleep(client.DefaultAttemptTimeout + time.Second)
	healthy(w, r)
}

// endless makes enough progress for the client to keep waiting.
func endless(w http.ResponseWriter, r *http.Request) {
	for r.Context().Err() == nil {
		io.WriteString(w, strings.Repeat(" ", 32<<10))
		time.Sleep(200 * time.Millisecond)
	}
}

// list reads from two nodes. The node that receives the first request behaves as first.
func list(name string, through transport, first, second http.HandlerFunc) {
	var firstHost string
	var once sync.Once
	node := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		once.Do(func() { firstHost = r.Host })
		if r.Host == firstHost {
			first(w, r)
		} else {
			second(w, r)
		}
	})
	calls, err := client.New([]string{httptest.NewServer(node).URL, httptest.NewServer(node).URL},
		client.WithoutDiscovery(), client.WithTimeout(time.Minute), client.WithHTTPClient(&http.Client{Transport: through}))
	if err != nil {
		log.Fatal(err)
	}
	for _, err := range calls.Groups(context.Background(), "") {
		if err != nil {
			log.Fatalf("a transport with %s: %v", name, err)
		}
	}
}
