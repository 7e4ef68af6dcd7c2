// Services plug in transports that treat a request's context in different ways. With each of them, a
// read succeeds although the first node that it tries is frozen or slow, or the transport limits its rate.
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
	running.Go(func() { list("one request at a time", serial(), frozen, healthy) })
	running.Go(burst)
	running.Wait()
}

// serial is onlyDeadline for a library with one handle.
func serial() transport {
	var handle sync.Mutex
	return func(r *http.Request) (*http.Response, error) {
		handle.Lock()
		defer handle.Unlock()
		return onlyDeadline(r)
	}
}

// paced sends one request per interval. Like golang.org/x/time/rate, it refuses a request whose turn
// would come after its deadline, and a cancelled request loses its turn.
func paced(interval time.Duration) transport {
	var mu sync.Mutex
	var free time.Time
	reserve := func(deadline time.Time) (time.Duration, bool) {
		mu.Lock()
		defer mu.Unlock()
		wait := max(time.Until(free), 0)
		if wait >= time.Until(deadline) {
			return 0, false
		}
		free = time.Now().Add(wait + interval)
		return wait, true
	}
	return func(r *http.Request) (*http.Response, error) {
		deadline, _ := r.Context().Deadline()
		wait, ok := reserve(deadline)
		if !ok {
			return nil, errors.New("the wait would exceed the deadline")
		}
		select {
		case <-time.After(wait):
			return http.DefaultTransport.RoundTrip(r)
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
}

// burst makes more reads than the rate limit of its transport allows in the time of two attempts.
func burst() {
	calls := dial(paced(time.Second/4), healthy, healthy)
	var reads sync.WaitGroup
	for range 30 {
		reads.Go(func() { read("a rate limit", calls) })
	}
	reads.Wait()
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

func list(name string, through transport, first, second http.HandlerFunc) {
	read(name, dial(through, first, second))
}

// dial returns a client of two nodes. The node that receives the first request behaves as first.
func dial(through transport, first, second http.HandlerFunc) *client.Client {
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
	return calls
}

func read(name string, calls *client.Client) {
	for _, err := range calls.Groups(context.Background(), "") {
		if err != nil {
			log.Fatalf("a transport with %s: %v", name, err)
		}
	}
}
