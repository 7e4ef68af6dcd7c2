package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"tally/counter"
)

// call is one call with all its attempts.
//
// As long as no attempt can have changed anything, the first permanent refusal ends the call. After
// an attempt that may have changed something, only the state machine's answer for the idempotency
// key ends it: any other refusal says nothing about earlier attempts. Without such an answer the
// call returns counter.OutcomeUnknown.
type call struct {
	client   *Client
	request  *request
	deadline time.Time
	keyed    bool // the request has an idempotency key, so it can be retried
	ownKey   bool // the client created the key, so it may replace it if nothing was changed

	indefinite bool // an attempt may have changed something, in this call or an earlier one with the same key
	doubted    bool // an attempt of this call may have changed something
	timedOut   bool // an attempt was sent, and got no response in time
	refusals   int  // permanent refusals since indefinite was set
	keys       int  // number of keys created
	last       *failure
	previous   *endpoint // of the last attempt
	lost       int       // number of attempts that may have arrived, and got no answer of a node
	failures   int       // number of failed attempts
	retryAt    time.Time // earliest time to use an endpoint that has failed
	notBefore  time.Time // earliest time to use any endpoint, after a refusal that other nodes would repeat
}

// keyHeader is the header with the idempotency key.
const keyHeader = "Idempotency-Key"

// keysMax is how many keys a call creates: the first, one after correcting a wrong clock, and one
// in case the correction came too late.
const keysMax = 3

// do sends a request without an idempotency key.
func (c *Client) do(ctx context.Context, r *request) error {
	if err := c.open(); err != nil {
		return err
	}
	return (&call{client: c, request: r}).run(ctx)
}

// callWithKey sends a mutation with the given idempotency key, or with a new one if key is "".
func (c *Client) callWithKey(ctx context.Context, r *request, key string) error {
	one := &call{client: c, request: r, keyed: true, ownKey: key == "", indefinite: key != ""}
	if key != "" {
		r.key = key
	} else {
		one.newKey()
	}
	return one.run(ctx)
}

func (c *call) newKey() {
	c.keys++
	c.request.key = c.client.NewIdempotencyKey()
}

// deadlineOf returns the deadline of a call that begins now.
func (c *Client) deadlineOf(ctx context.Context) time.Time {
	if deadline, ok := ctx.Deadline(); ok {
		return deadline
	}
	return time.Now().Add(c.config.timeout)
}

// run makes the first attempt. Most calls end with it, and need no timer of their own.
func (c *call) run(caller context.Context) error {
	ctx := c.client.lend(caller)
	defer ctx.end()
	c.deadline = c.client.deadlineOf(ctx)
	if _, limited := ctx.Deadline(); !limited {
		c.deadline = c.deadline.Add(c.request.extra)
	}
	if ctx.Err() != nil {
		return c.over(ctx)
	}
	switch failed := c.attempt(ctx); {
	case failed == nil:
		return nil
	case failed.dropped:
		return c.shed(ctx)
	default:
		return c.retry(ctx, failed)
	}
}

// retry continues a call whose attempt has failed.
func (c *call) retry(ctx context.Context, failed *failure) error {
	ctx, cancel := context.WithDeadline(ctx, c.deadline)
	defer cancel()
	for failed != nil {
		if failed.dropped {
			return c.shed(ctx)
		}
		if ended, err := c.judge(ctx, failed); ended {
			return err
		}
		if !c.pause(ctx) {
			return c.over(ctx)
		}
		failed = c.attempt(ctx)
		if time.Until(c.deadline) <= 0 {
			<-ctx.Done() // its timer can fire after the attempt's, and the error must not depend on that
		}
	}
	return nil
}

// pause waits for the next attempt. It returns false, at once, if ctx would end first.
func (c *call) pause(ctx context.Context) bool {
	for ctx.Err() == nil {
		change := c.client.endpoints.change()
		to, avoided := c.client.pick(ctx, c.deadline)
		wait := time.Until(c.notBefore)
		if avoided || to == c.previous || c.last.local || c.failures >= c.client.endpoints.count() {
			wait = max(wait, time.Until(c.retryAt))
		}
		if wait <= 0 || wait >= time.Until(c.deadline) {
			return wait <= 0
		}
		select {
		case <-time.After(wait):
			return true
		case <-change: // another endpoint may be better now
		case <-ctx.Done():
		}
	}
	return false
}

// delay sets the earliest time to use an endpoint that has failed. It depends only on the
// failures of this call, because other calls may have failed for other reasons.
func (c *call) delay(f *failure) {
	jitter := rand.Float64()
	if c.client.sharing {
		jitter = c.client.jitter
	}
	wait := backoffWith(jitter, c.failures/c.client.endpoints.count(), backoffMin, backoffMax)
	if f.refusal != nil {
		wait = max(wait, f.refusal.RetryAfter)
	}
	c.failures++
	c.retryAt = time.Now().Add(wait)
}

// record stores f in c.last, unless the previous failure is more informative. That is the case once
// ctx has ended, or if one node has answered no_leader, disk_full or wrong_cluster, and the next one
// does not answer.
func (c *call) record(ctx context.Context, f *failure) {
	unanswered := f.refusal == nil && f.definite
	outage := c.last != nil && (errors.Is(c.last.err, counter.NoLeader) || errors.Is(c.last.err, counter.DiskFull) || errors.Is(c.last.err, counter.WrongCluster))
	if c.last != nil && ctx.Err() != nil || outage && unanswered {
		return
	}
	c.last = f
}

// judge decides whether the call ends with this failure, and returns its error.
func (c *call) judge(ctx context.Context, f *failure) (ended bool, _ error) {
	c.record(ctx, f)
	switch {
	case !f.definite:
		c.indefinite, c.doubted = true, true
		if !c.keyed && !c.request.repeatable { // a retry could apply the change twice
			return true, c.unknown(ctx)
		}
		c.delay(f)
		return false, nil
	case f.refusal == nil:
		c.delay(f)
		return false, nil
	case f.refusal.Code == counter.IdempotencyKeyExpired:
		return c.renew(ctx, f.refusal)
	case f.refusal.Code == counter.IdempotencyKeyReused && (c.doubted || c.ownKey):
		// Nodes add the options of a rule to a request, so after a reload a retry can differ from its first attempt.
		// A new key can only have been taken by such an attempt, even if a proxy has hidden it by resending.
		return true, withCause(ctx, counter.Errorf(counter.OutcomeUnknown, "the change may have been made, and its retry has failed with %s; read before you make it again", f.refusal.Code).WithParam(keyHeader))
	case f.refusal.Code == counter.RateLimited:
		c.notBefore = time.Now().Add(max(f.refusal.RetryAfter, backoffMin))
		return false, nil
	case isTemporary(f.refusal.Code):
		c.delay(f)
		return false, nil
	case c.indefinite && f.refusal.Revision == 0:
		// This refusal may be permanent, but it says nothing about the earlier attempt.
		c.notBefore = time.Now().Add(backoff(c.refusals, backoffMin, backoffMax))
		c.refusals++
		return false, nil
	}
	return true, fmt.Errorf("client: %w", f.refusal)
}

// renew corrects the clock and replaces an expired key, unless an attempt with the old key may
// have changed something.
func (c *call) renew(ctx context.Context, refusal *counter.Error) (ended bool, _ error) {
	if refusal.ServerTimeMs != 0 {
		c.client.clock.set(refusal.ServerTimeMs)
	}
	if c.ownKey && c.indefinite {
		// The cluster can no longer tell whether it has seen the key, so retries are useless.
		return true, withCause(ctx, counter.Errorf(counter.OutcomeUnknown, "the change may have been made, and its idempotency key has expired; read before you make it again").WithParam(keyHeader))
	}
	if !c.ownKey || c.keys >= keysMax { // for caller-supplied keys, see IdempotencyKey
		return true, fmt.Errorf("client: %w", refusal)
	}
	c.newKey()
	return false, nil
}

// isTemporary reports whether another attempt, later or on another node, may succeed.
func isTemporary(code counter.Code) bool {
	switch code {
	case counter.NoLeader, counter.NotLeader, counter.Overloaded, counter.TooManyWatchers, counter.ShuttingDown,
		counter.RateLimited, counter.DiskFull, counter.Internal, counter.OutcomeUnknown, counter.RankingNotReady, counter.WrongCluster:
		return true
	}
	return false
}

// shed returns the error of a call that has spent its time in the queue. It also matches the errors
// that the call would have got from waiting for a node.
func (c *call) shed(ctx context.Context) error {
	if c.indefinite || c.last != nil {
		return fmt.Errorf("%w; no time was left to send it: %w", c.over(ctx), context.DeadlineExceeded)
	}
	if c.client.endpoints.lackLeader() {
		return fmt.Errorf("%w: %w", shedError{}, counter.NoLeader)
	}
	return shedError{}
}

// shedError formats nothing, because a process in a surge is short of CPU time.
type shedError struct{}

const shedDetail = "the call waited behind others, and was not sent; the cluster is slow or calls are too many; allow more time, or make fewer calls"

func (shedError) Error() string { return "client: overloaded: " + shedDetail }

func (shedError) Unwrap() []error {
	return []error{&counter.Error{Code: counter.Overloaded, Detail: shedDetail}, ErrUnreachable, context.DeadlineExceeded}
}

// over returns the error of a call that has run out of time.
func (c *call) over(ctx context.Context) error {
	switch {
	case c.indefinite && ctx.Err() == nil && c.last != nil && errors.Is(c.last.err, context.DeadlineExceeded):
		// A shared request ends at the first deadline of its calls, so shortly before this one.
		return fmt.Errorf("%w (%w)", c.unknown(ctx), context.DeadlineExceeded)
	case c.indefinite:
		return c.unknown(ctx)
	case c.last == nil:
		return fmt.Errorf("client: %w", ctx.Err())
	case c.last.refusal != nil:
		return withCause(ctx, c.last.refusal)
	}
	return withCause(ctx, fmt.Errorf("%w: %w", ErrUnreachable, c.last.err))
}

// unknown returns the error of a call that may have changed something. It includes the last failure
// only as text: errors.Is must not match it.
func (c *call) unknown(ctx context.Context) error {
	advice := "check whether it was made before you repeat it"
	if key := c.request.key; key != "" {
		advice = "repeat it with the idempotency key " + key + " until it is answered"
	} else if c.request.repeatable {
		advice = "repeat it until it is answered"
	}
	last := cmp.Or(ctx.Err(), context.DeadlineExceeded) // if this call has made no attempt
	if c.last != nil {
		last = c.last.err
	}
	return withCause(ctx, counter.Errorf(counter.OutcomeUnknown, "the change may have been made, or may be made later; %s; the last attempt failed: %v", advice, last))
}

// withCause adds the context's error if the context has ended.
func withCause(ctx context.Context, err error) error {
	if cause := ctx.Err(); cause != nil {
		return fmt.Errorf("client: %w (%w)", err, cause)
	}
	return fmt.Errorf("client: %w", err)
}

// sleep waits. It returns false if ctx ends first.
func sleep(ctx context.Context, wait time.Duration) bool {
	if ctx.Err() != nil {
		return false
	}
	if wait <= 0 {
		return true
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
