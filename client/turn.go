package client

import (
	"context"
	"errors"
	"net/http"
	"time"

	"tally/counter"
)

// tokenAgeMax is the wait in the queue after which a refused token may have expired there.
const tokenAgeMax = time.Second

// attempt makes one attempt through the queue.
func (c *call) attempt(ctx context.Context) *failure {
	k := kind{retry: c.last != nil}
	if c.lost < sharedLossesMax && c.client.mayShare(ctx, c.request) {
		k.form = c.request.form
	}
	failed, again := c.takeTurn(ctx, k)
	for again {
		failed, again = c.takeTurn(ctx, kind{retry: true})
	}
	if failed != nil && failed.refusal == nil && !failed.local && !failed.unsent {
		// A slow cluster is no reason to send a request for each call.
		if _, shares := c.client.queue.outlook(); !shares || !failed.isLate() {
			c.lost++
		}
	}
	return failed
}

// takeTurn waits in the queue, and for the answer. again means that nothing was changed, and that
// the call may succeed in a new request of its own.
func (c *call) takeTurn(ctx context.Context, k kind) (failed *failure, again bool) {
	now := time.Now()
	left := c.deadline.Sub(now)
	allowed := min(left, c.client.attemptTime(left, c.request))
	if k.retry { // one attempt that can be answered is better than two that cannot
		allowed = max(allowed, min(c.retryTime(), left, c.client.config.attemptTimeout))
	}
	// The token source runs outside the queue, because it may be slow or call the client.
	token, err := c.client.tokenBy(ctx, now.Add(allowed))
	if err != nil {
		return &failure{err: err, definite: true, local: true}, false
	}
	k.token, k.left, k.unknown = token, roundTime(left), k.retry && c.indefinite
	if c.client.isNested(ctx) {
		c.previous, failed = c.client.fly(ctx, &flight{kind: k, deadline: c.deadline, allowed: allowed}, *c.request)
		return failed, false
	}
	w := &waiter{ctx: ctx, part: c.request.part, key: c.request.key, deadline: c.deadline, allowed: allowed}
	f := c.client.queue.join(k, w)
	select {
	case <-f.done:
	case <-ctx.Done():
		sent := c.client.queue.leave(f, w)
		expired := !sent && ctx.Err() == context.DeadlineExceeded
		return &failure{err: ctx.Err(), definite: !sent || !c.request.changes, dropped: expired}, false
	}
	switch f.stage {
	case single:
		failed = c.sendAlone(ctx, f)
		stale := f.sent.Sub(f.queued) > tokenAgeMax && c.client.config.tokenSource != nil
		return failed, stale && failed != nil && failed.definite && failed.status == http.StatusUnauthorized
	case shared:
		c.previous = w.answer.from
		failed, again = w.answer.judge(c.request)
		if failed != nil && w.answer.failed == nil && !again {
			failed.waited = time.Since(f.sent)
			c.client.note(ctx, c.previous, failed)
		}
		return failed, again
	default:
		return &failure{err: context.DeadlineExceeded, definite: true, dropped: true}, false
	}
}

// retryTime returns how long a retry may need. A node that was slow to refuse has waited for the
// cluster, so the next node will also be slow. If it is silent instead, time must be left for a third.
func (c *call) retryTime() time.Duration {
	latency, _ := c.client.queue.outlook()
	if c.last != nil && c.last.refusal != nil && !c.client.endpoints.haveChoice() {
		latency = max(latency, c.last.waited)
	}
	return 2 * latency
}

func (c *call) sendAlone(ctx context.Context, f *flight) (failed *failure) {
	p := unmeasured
	defer func() { c.client.queue.finish(f, p) }() // even if the transport panics
	c.previous, failed = c.client.fly(ctx, f, *c.request)
	p = pressureOf(failed)
	return failed
}

// fly sends the request of a flight. It picks the endpoint only now, because nodes can fail while
// a request waits.
func (c *Client) fly(ctx context.Context, f *flight, r request) (to *endpoint, failed *failure) {
	to, _ = c.pick(ctx, f.deadline)
	if ctx.Err() != nil {
		return to, &failure{err: ctx.Err(), definite: true, local: true}
	}
	now := time.Now()
	ctx = c.endpoints.countDials(ctx)
	if c.config.hasTransport() { // the client's own transport limits its idle connections
		var release func(*failure)
		ctx, release = c.endpoints.occupy(context.WithValue(ctx, inFlight{c}, true), to)
		defer func() { release(failed) }()
	}
	r.token, r.delay = &f.token, &f.delay
	failed = c.attemptBy(ctx, now.Add(min(f.allowed, f.deadline.Sub(now))), to, &r)
	if failed != nil {
		failed.waited = time.Since(now)
	}
	c.note(ctx, to, failed)
	return to, failed
}

// pressureOf returns what the result of a request says about the load.
func pressureOf(f *failure) pressure {
	switch {
	case f == nil, f.refusal != nil && f.refusal.Revision != 0:
		return served
	case errors.Is(f.err, counter.Overloaded):
		return overloaded
	case f.isLate():
		return timedOut
	}
	return unmeasured
}

// isLate reports whether the client or the node has stopped waiting for the result.
func (f *failure) isLate() bool {
	ended := errors.Is(f.err, context.DeadlineExceeded) || errors.Is(f.err, context.Canceled)
	return ended && !f.local || errors.Is(f.err, counter.OutcomeUnknown)
}
