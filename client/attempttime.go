package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

const (
	// attemptTimeMin is the shortest time limit of an attempt. Shorter attempts would rarely succeed.
	attemptTimeMin = 100 * time.Millisecond
	// slowLinkTime is how long after a slow download the client expects another.
	slowLinkTime = 10 * time.Minute
	// uploadBytesPerSecond is the slowest upload that a retry allows for: an eighth of 1 Mbit/s.
	uploadBytesPerSecond = 16 << 10
)

// attemptTime returns the time limit of the next attempt. If there are other nodes, it is at most
// half of the remaining time, so that one of them can be tried. A change without an idempotency key
// cannot be retried and gets all of the remaining time: giving up early would only make its outcome
// unknown.
//
// The kernel's buffers hide the progress of an upload, so a slow one looks like a frozen node. A
// large body therefore gets more time, but only after an attempt has timed out.
func (c *Client) attemptTime(left time.Duration, r *request, timedOut bool) time.Duration {
	if r.changes && !r.repeatable && r.key == "" {
		return left
	}
	limit := c.config.attemptTimeout
	if timedOut && !c.config.strictAttempts {
		limit += time.Duration(len(r.body)/uploadBytesPerSecond) * time.Second
	}
	if c.endpoints.count() == 1 {
		return limit
	}
	return min(limit, max(left/2, attemptTimeMin))
}

// attemptWithin is attempt with a given time limit. A read that makes progress can exceed it, but
// not the deadline of its call.
func (c *Client) attemptWithin(ctx context.Context, limit time.Duration, deadline time.Time, to *endpoint, r request) *failure {
	if r.changes || r.probe || c.config.strictAttempts {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return c.exchange(ctx, to, &r, nil)
	}
	if !deadline.IsZero() && !r.ofWatch {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	return c.attemptRead(ctx, limit, to, &r)
}

// attemptRead makes an attempt whose time restarts while its response arrives.
func (c *Client) attemptRead(call context.Context, limit time.Duration, to *endpoint, r *request) *failure {
	r.beginBy = time.Now().Add(limit)
	ctx, extend, cancel := c.readContext(call, limit)
	defer cancel()

	deadline, _ := call.Deadline()
	var expectedEnd time.Time
	failed := c.exchange(ctx, to, r, func(response *http.Response) io.Reader {
		return newDownload(response, deadline, func(end time.Time) {
			expectedEnd = end
			extend(end)
		})
	})
	if !expectedEnd.IsZero() && (expectedEnd.After(r.beginBy) || time.Until(r.beginBy) <= 0) {
		c.slowDownloadAt.Store(new(time.Now()))
	}
	// Not every transport returns the cause of a cancellation.
	if failed != nil && errors.Is(failed.err, context.Canceled) && context.Cause(ctx) == context.DeadlineExceeded {
		failed.err = fmt.Errorf("%s: %w", to.url, context.DeadlineExceeded)
	}
	return failed
}

// readContext returns a context that ends after limit. A deadline cannot move, so a timer cancels
// it, and extend resets that timer.
//
// If the transport needs a deadline, extend instead ends a download that will miss it. The next
// attempt has no deadline, and nearly all of the call's time.
func (c *Client) readContext(call context.Context, limit time.Duration) (_ context.Context, extend func(expectedEnd time.Time), cancel func()) {
	ctx, end := context.WithCancelCause(call)
	if c.transportNeedsDeadline() {
		deadline := time.Now().Add(limit)
		ctx, release := context.WithDeadline(ctx, deadline)
		extend = func(expectedEnd time.Time) {
			if expectedEnd.After(deadline) {
				end(context.DeadlineExceeded)
			}
		}
		return ctx, extend, func() {
			release()
			end(nil)
		}
	}
	timer := time.AfterFunc(limit, func() { end(context.DeadlineExceeded) })
	extend = func(time.Time) { timer.Reset(limit) }
	return ctx, extend, func() {
		timer.Stop()
		end(nil)
	}
}

// transportNeedsDeadline is true for a custom transport, which may ignore a cancellation, and would
// then stay with a frozen node. After a slow download, finishing the next one matters more.
func (c *Client) transportNeedsDeadline() bool {
	if _, standard := c.http.Transport.(*http.Transport); standard {
		return false
	}
	at := c.slowDownloadAt.Load()
	return at == nil || time.Since(*at) >= slowLinkTime
}
