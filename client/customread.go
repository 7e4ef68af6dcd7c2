package client

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// cancelGrace is how long a custom transport may take to return after a cancellation, before its
	// request is abandoned.
	cancelGrace = 100 * time.Millisecond
	// watchDownloadTime is the deadline that a custom transport sees for the response to a watch, after
	// the time of the attempt. Watches have no deadline, but some transports need one.
	watchDownloadTime = 10 * time.Minute
)

// A customRead is one attempt of a read through a program's own RoundTripper.
//
// The time of such an attempt restarts while its response arrives. A deadline cannot move, so the
// request has the deadline of the whole call, and the client cancels it if the node is silent. An
// adapter for another HTTP library may only pass on the deadline, and ignore the cancellation. The
// client therefore runs the transport on another goroutine, so that it can stop waiting.
type customRead struct {
	transport http.RoundTripper
	beginBy   time.Time

	// usesDeadline is closed when the transport asks for the deadline. Otherwise a request is never
	// abandoned: a transport that ignores its context may be slow on every node, and still succeed.
	usesDeadline chan struct{}
	asked        sync.Once
	abandoned    atomic.Bool

	done     chan struct{} // closed when the fields below are set
	received *received
	panicked any
}

// receiveCustom is receive for a read through a custom transport.
func (c *Client) receiveCustom(ctx context.Context, to *endpoint, r *request, progressed func(progress) error) *received {
	read := &customRead{transport: c.http.Transport, beginBy: r.beginBy, usesDeadline: make(chan struct{}), done: make(chan struct{})}
	through := *c.http
	through.Transport = read
	r.through = &through
	go read.run(func() *received {
		return c.receive(ctx, to, r, func(p progress) error {
			if read.abandoned.Load() {
				return ctx.Err()
			}
			return progressed(p)
		})
	})
	if !read.await(ctx) {
		read.abandoned.Store(true)
		return &received{failed: &failure{err: fmt.Errorf("%s: %w", to.url, ctx.Err()), definite: true}}
	}
	// The caller sees a panic of the transport, or a test's t.Fatal, as it would without the goroutine.
	if read.panicked != nil {
		panic(read.panicked)
	}
	if read.received == nil {
		runtime.Goexit()
	}
	return read.received
}

func (c *customRead) run(receive func() *received) {
	defer close(c.done)
	defer func() {
		c.panicked = recover()
		if fault, ok := c.panicked.(runtime.Error); ok {
			c.panicked = transportFault{fault, debug.Stack()}
		}
	}()
	c.received = receive()
}

// transportFault is a runtime.Error with its stack, which a panic on another goroutine would lose.
type transportFault struct {
	fault runtime.Error
	stack []byte
}

func (f transportFault) Error() string { return fmt.Sprintf("%v\n\n%s", f.fault, f.stack) }
func (f transportFault) Unwrap() error { return f.fault }
func (f transportFault) RuntimeError() {}

// await waits for the transport. It returns false if the request should be abandoned.
func (c *customRead) await(ctx context.Context) bool {
	for _, condition := range []<-chan struct{}{ctx.Done(), c.usesDeadline} {
		select {
		case <-c.done:
			return true
		case <-condition:
		}
	}
	select {
	case <-c.done:
		return true
	case <-time.After(cancelGrace):
		return false
	}
}

// RoundTrip implements http.RoundTripper.
func (c *customRead) RoundTrip(r *http.Request) (*http.Response, error) {
	return c.transport.RoundTrip(r.WithContext(readContext{Context: r.Context(), read: c}))
}

// readContext is the context that the transport of a customRead sees.
type readContext struct {
	context.Context
	read *customRead
}

// Deadline always returns a deadline, so that an abandoned request ends.
func (c readContext) Deadline() (time.Time, bool) {
	c.read.asked.Do(func() { close(c.read.usesDeadline) })
	if deadline, ok := c.Context.Deadline(); ok {
		return deadline, true
	}
	return c.read.beginBy.Add(watchDownloadTime), true
}

// Err reports a silent node as a timeout, so that a transport can tell it from a caller that has left.
func (c readContext) Err() error {
	err := c.Context.Err()
	if err != nil && context.Cause(c.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}
