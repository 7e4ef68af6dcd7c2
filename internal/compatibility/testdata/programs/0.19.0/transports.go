// Services plug in transports, and read over a link on which a download outlasts an attempt.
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
	"sync/atomic"
	"time"

	"tally/client"
)

const groups = `{"revision":5,"groups":[{"group":"room","size":1,"modRevision":5,"counters":{"likes":1}}]}`

type transport func(*http.Request) (*http.Response, error)

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) { return t(r) }

func main() {
	var running sync.WaitGroup
	running.Go(tracing)
	running.Go(func() { list("only the deadline", onlyDeadline, slow) })
	running.Go(serialWithAttemptTimeout)
	running.Wait()
}

// tracing records one span for a slow download.
func tracing() {
	type spanKey struct{}
	var spans atomic.Int64
	list("tracing", func(r *http.Request) (*http.Response, error) {
		ctx := context.WithValue(r.Context(), spanKey{}, spans.Add(1))
		return http.DefaultTransport.RoundTrip(r.WithContext(ctx))
	}, slow)
	if spans.Load() != 1 {
		log.Fatalf("a slow download has %d spans", spans.Load())
	}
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

// serialWithAttemptTimeout follows the changelog's advice for a library with one handle.
func serialWithAttemptTimeout() {
	var handle sync.Mutex
	serial := func(r *http.Request) (*http.Response, error) {
		handle.Lock()
		defer handle.Unlock()
		return onlyDeadline(r)
	}
	var requests atomic.Int64
	list("one request at a time", serial, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 {
			<-r.Context().Done()
			return
		}
		io.WriteString(w, groups)
	}, client.WithAttemptTimeout(2*time.Second))
}

// slow sends its response steadily for 4 seconds.
func slow(w http.ResponseWriter, _ *http.Request) {
	for range 20 {
		io.WriteString(w, strings.Repeat(" ", 32<<10))
		time.Sleep(200 * time.Millisecond)
	}
	io.WriteString(w, groups)
}

// list reads from two nodes.
func list(name string, through transport, node http.HandlerFunc, options ...client.Option) {
	options = append(options, client.WithoutDiscovery(), client.WithTimeout(time.Minute), client.WithHTTPClient(&http.Client{Transport: through}))
	calls, err := client.New([]string{httptest.NewServer(node).URL, httptest.NewServer(node).URL}, options...)
	if err != nil {
		log.Fatal(err)
	}
	for _, err := range calls.Groups(context.Background(), "") {
		if err != nil {
			log.Fatalf("a transport with %s: %v", name, err)
		}
	}
}
