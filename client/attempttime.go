package client

import (
	"context"
	"io"
	"time"
)

const (
	// attemptTimeMin is the shortest time limit of an attempt. Shorter attempts would rarely succeed.
	attemptTimeMin = 100 * time.Millisecond
	// progressBytes of a response restart the time of its attempt. A mere trickle does not.
	progressBytes = 16 << 10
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

// A download is the context of an attempt whose time restarts while its response arrives.
type download struct {
	context.Context
	deadline time.Time // without progress
	limit    time.Duration
	timer    *time.Timer
	bytes    int // since the last restart
}

func newDownload(ctx context.Context, limit time.Duration) (*download, context.CancelFunc) {
	deadline := time.Now().Add(limit)
	outer, ok := ctx.Deadline()
	if ok && outer.Before(deadline) {
		deadline = outer
	}
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(limit, func() { cancel(context.DeadlineExceeded) })
	return &download{Context: ctx, deadline: deadline, limit: limit, timer: timer}, func() {
		timer.Stop()
		cancel(nil)
	}
}

// Deadline returns when the attempt ends without progress. A custom transport that ignores
// cancellation needs it to leave a frozen node.
func (d *download) Deadline() (time.Time, bool) { return d.deadline, true }

// Err reports a timeout as a context with a deadline does, because custom transports return it.
func (d *download) Err() error {
	err := d.Context.Err()
	if err != nil && context.Cause(d.Context) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// Write counts bytes of the response.
func (d *download) Write(received []byte) (int, error) {
	d.bytes += len(received)
	if d.bytes >= progressBytes {
		d.bytes = 0
		d.timer.Reset(d.limit)
	}
	return len(received), nil
}

// attemptWithin is attempt with a given time limit. A read that makes progress can exceed it, but
// not the deadline of its call.
func (c *Client) attemptWithin(ctx context.Context, limit time.Duration, deadline time.Time, to *endpoint, r request) *failure {
	if r.changes || r.probe || c.config.strictAttempts {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return c.exchange(ctx, to, &r, io.Discard)
	}
	if !deadline.IsZero() && !r.ofWatch {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	if c.http.Timeout > 0 { // net/http ignores it, because a download reports an earlier deadline
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.http.Timeout)
		defer cancel()
	}
	progress, cancel := newDownload(ctx, limit)
	defer cancel()
	return c.exchange(progress, to, &r, progress)
}
