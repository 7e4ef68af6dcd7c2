// A service tells by the error of a call that ran out of time whether it may make the change again.
package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"time"

	"tally/client"
	"tally/counter"
)

const timeout = 2 * time.Second

func main() {
	var running sync.WaitGroup
	running.Go(func() { want("a change without a response", add(connect(silent)), counter.OutcomeUnknown) })
	running.Go(func() { want("a read without a response", get(connect(silent)), client.ErrUnreachable) })
	running.Go(func() { want("a change without a leader", add(connect(refusing("no_leader"))), counter.NoLeader) })
	running.Go(func() { want("a change at a busy node", add(connect(refusing("overloaded"))), counter.Overloaded) })
	running.Wait()

	past, cancel := context.WithTimeout(context.Background(), 0)
	defer cancel()
	_, err := connect(silent).Counter("post", "likes").Add(past, 1)
	want("a change after its deadline", err, context.DeadlineExceeded)

	// Some of these calls may never be sent.
	calls := connect(silent)
	for range 3000 {
		running.Go(func() {
			want("one of many changes", add(calls), counter.OutcomeUnknown, client.ErrUnreachable, context.DeadlineExceeded)
		})
	}
	running.Wait()
}

func silent(_ http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

// refusing asks for a pause beyond the timeout, so that the deadline never interrupts an attempt.
func refusing(code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.Header().Set("Retry-After", "5")
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, `{"status":503,"code":"`+code+`","definite":true,"retryAfterMs":5000}`)
	}
}

func connect(node http.HandlerFunc) *client.Client {
	return must(client.New([]string{httptest.NewServer(node).URL}, client.WithoutDiscovery(), client.WithTimeout(timeout)))
}

func add(calls *client.Client) error {
	_, err := calls.Counter("post", "likes").Add(context.Background(), 1)
	return err
}

func get(calls *client.Client) error {
	_, err := calls.Counter("post", "likes").Get(context.Background())
	return err
}

func want(call string, err error, oneOf ...error) {
	if !slices.ContainsFunc(oneOf, func(target error) bool { return errors.Is(err, target) }) {
		log.Fatalf("%s: got %v, want one of %v", call, err, oneOf)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
