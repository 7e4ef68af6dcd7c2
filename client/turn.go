package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"tally/client/internal/flow"
	"tally/counter"
)

// tokenAgeMax is the wait in the queue after which a refused token may have expired there.
const tokenAgeMax = time.Second

type (
	queue      = flow.Queue[kind, waiter]
	queuedCall = flow.Call[kind, waiter]
	flight     = flow.Request[kind, waiter]
)

// kind is what calls must have in common to share a request.
type kind struct {
	form  *sharedForm // nil for a call that is sent alone
	token string
}

// waiter is the part of a call in a shared request.
type waiter struct {
	ctx    context.Context
	part   []byte // see request, which is reused when the call has left
	key    string // the idempotency key of a change
	answer answer
}

// lastServed describes the last successful requests, from which a call plans its retries.
type lastServed struct {
	latency  atomic.Int64              // in nanoseconds; stale reads do not count
	sharedAt atomic.Pointer[time.Time] // of a shared request
}

func (s *lastServed) provesSharing() bool {
	at := s.sharedAt.Load()
	return at != nil && time.Since(*at) < sharedProofTime
}

// attempt makes one attempt through the queue.
func (c *call) attempt(ctx context.Context) *failure {
	var form *sharedForm
	if c.lost < sharedLossesMax && c.client.mayShare(ctx, c.request) {
		form = c.request.form
	}
	failed, again := c.takeTurn(ctx, form)
	for again {
		failed, again = c.takeTurn(ctx, nil)
	}
	if failed != nil && failed.refusal == nil && !failed.local && !failed.unsent {
		c.timedOut = c.timedOut || failed.isLate()
		// A slow cluster is no reason to send a request for each call.
		if !c.client.served.provesSharing() || !failed.isLate() {
			c.lost++
		}
	}
	return failed
}

// takeTurn waits in the queue, and for the answer. again means that nothing was changed, and that
// the call may succeed in a new request of its own.
func (c *call) takeTurn(ctx context.Context, form *sharedForm) (failed *failure, again bool) {
	now := time.Now()
	left := c.deadline.Sub(now)
	allowed := min(left, c.client.attemptTime(left, c.request, c.timedOut)+c.request.extra)
	if c.last != nil { // one attempt that can be answered is better than two that cannot
		allowed = max(allowed, min(c.retryTime(), left, c.client.config.attemptTimeout))
	}
	// The token source runs outside the queue, because it may be slow or call the client.
	token, err := c.client.tokenBy(ctx, now.Add(allowed))
	if err != nil {
		return &failure{err: err, definite: true, local: true}, false
	}
	w := &queuedCall{
		Party: kind{form: form, token: token}, Bytes: len(c.request.part), Deadline: c.deadline, AttemptTime: allowed,
		Value: waiter{ctx: ctx, part: c.request.part, key: c.request.key},
	}
	if form != nil {
		w.CallsMax = form.partsMax
	}
	if c.client.isNested(ctx) || c.request.extra > 0 {
		c.previous, _, failed = c.client.fly(ctx, &flight{Calls: []*queuedCall{w}, Deadline: c.deadline, AttemptTime: allowed}, *c.request)
		return failed, false
	}
	switch f, status := c.queue().Wait(ctx, w); status {
	case flow.Alone:
		failed = c.sendAlone(ctx, f)
		mayHaveExpired := f.Sent.Sub(f.Queued) > tokenAgeMax && c.client.config.tokenSource != nil
		return failed, mayHaveExpired && failed != nil && failed.definite && failed.status == http.StatusUnauthorized
	case flow.Answered:
		return c.takeAnswer(ctx, &w.Value.answer, f.Sent)
	case flow.Abandoned:
		return &failure{err: ctx.Err(), definite: !c.request.changes}, false
	default:
		err := cmp.Or(ctx.Err(), context.DeadlineExceeded)
		return &failure{err: err, definite: true, dropped: errors.Is(err, context.DeadlineExceeded)}, false
	}
}

// queue returns the queue of the call. Stale reads have their own, because they need no leader.
func (c *call) queue() *queue {
	if c.request.isStale() {
		return c.client.staleQueue
	}
	return c.client.queue
}

func (c *call) takeAnswer(ctx context.Context, a *answer, sent time.Time) (failed *failure, again bool) {
	c.previous = a.from
	failed, again = a.judge(c.request)
	if failed != nil && a.failed == nil && !again {
		failed.waited = time.Since(sent)
		c.client.note(ctx, c.previous, failed)
	}
	return failed, again
}

// retryTime returns how long a retry may need. A node that was slow to refuse has waited for the
// cluster, so the next node will also be slow. If it is silent instead, time must be left for a third.
func (c *call) retryTime() time.Duration {
	latency := time.Duration(c.client.served.latency.Load())
	if c.last.refusal != nil && !c.client.endpoints.haveChoice() {
		latency = max(latency, c.last.waited)
	}
	return 2 * latency
}

func (c *call) sendAlone(ctx context.Context, f *flight) (failed *failure) {
	var result flow.Result
	defer func() { c.queue().Finish(f, result) }() // even if the transport panics
	c.previous, result, failed = c.client.fly(ctx, f, *c.request)
	return failed
}

// fly sends the request of a flight. It picks the endpoint only now, because nodes can fail while
// a request waits.
func (c *Client) fly(ctx context.Context, f *flight, r request) (to *endpoint, result flow.Result, failed *failure) {
	to, _ = c.pick(ctx, f.Deadline)
	if ctx.Err() != nil {
		return to, result, &failure{err: ctx.Err(), definite: true, local: true}
	}
	now := time.Now()
	ctx = c.endpoints.countDials(ctx)
	if c.config.hasTransport() { // the client's own transport limits its idle connections
		var release func(*failure)
		ctx, release = c.endpoints.occupy(context.WithValue(ctx, inFlight{c}, true), to)
		defer func() { release(failed) }()
	}
	r.token, r.delay = &f.Calls[0].Party.token, &result.Delay
	failed = c.attemptWithin(ctx, min(f.AttemptTime, f.Deadline.Sub(now)), f.Deadline, to, r)
	if failed != nil {
		failed.waited = time.Since(now)
	}
	result.Outcome = outcomeOf(failed)
	if result.Outcome == flow.Served && !r.isStale() && r.extra == 0 {
		c.served.latency.Store(int64(time.Since(now)))
	}
	c.note(ctx, to, failed)
	return to, result, failed
}

func outcomeOf(f *failure) flow.Outcome {
	switch {
	case f == nil, f.refusal != nil && f.refusal.Revision != 0:
		return flow.Served
	case errors.Is(f.err, counter.Overloaded):
		return flow.Refused
	case f.isLate():
		return flow.TimedOut
	}
	return flow.Failed
}

// isLate reports whether the client or the node has stopped waiting for the result.
func (f *failure) isLate() bool {
	ended := errors.Is(f.err, context.DeadlineExceeded) || errors.Is(f.err, context.Canceled)
	return ended && !f.local || errors.Is(f.err, counter.OutcomeUnknown)
}
