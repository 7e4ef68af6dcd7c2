package client

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"tally/counter"
)

// The configured endpoints decide which cluster a client uses. If they are gateways, calls stay
// with them while they answer. A client that calls discovered members checks where the configured
// endpoints lead. Only calls start checks, so an idle client sends nothing.
const (
	// checkInterval is the age of a check at which a call starts the next one.
	checkInterval = 2 * time.Second
	// checkLifetime is the age from which calls wait for the next check, for at most checkWaitMax.
	checkLifetime = 6 * time.Second
	checkWaitMax  = 500 * time.Millisecond
)

// isGateway reports whether none of the configured endpoints is the URL of a member.
func (e *endpoints) isGateway(members map[string]bool) bool {
	return !slices.ContainsFunc(e.given, func(one *endpoint) bool {
		return members[one.url] || members[strings.Replace(one.url, "//localhost:", "//127.0.0.1:", 1)]
	})
}

// usableLocked returns the endpoints that calls may use now: all, or only the configured ones.
func (e *endpoints) usableLocked(now time.Time) []*endpoint {
	elsewhere := true
	for _, one := range e.given {
		if e.gateway && one.keepsCalls(now) {
			return e.given
		}
		elsewhere = elsewhere && one.refusal == counter.WrongCluster
	}
	if elsewhere { // the client is about to move
		return e.given
	}
	return e.list
}

// keepsCalls reports whether a gateway gives no reason to fail over. The caller holds endpoints.mu.
func (e *endpoint) keepsCalls(now time.Time) bool {
	switch e.refusal {
	case counter.WrongCluster, counter.Overloaded, counter.RankingNotReady:
		return true
	}
	return !e.unreachable && !e.avoidUntil.After(now)
}

func (e *endpoints) isUsable(one *endpoint) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Contains(e.usableLocked(time.Now()), one)
}

// mayCall reports whether a call may use the endpoint now. It can wait for a check.
func (c *Client) mayCall(ctx context.Context, to *endpoint) bool {
	if to.given {
		return true
	}
	c.awaitCheck(ctx, c.deadlineOf(ctx))
	return c.endpoints.isUsable(to)
}

// pickAny is endpoints.pickAny, after the check that a discovered endpoint needs.
func (c *Client) pickAny(ctx context.Context) *endpoint {
	if to := c.endpoints.pickAny(); c.mayCall(ctx, to) {
		return to
	}
	return c.endpoints.pickAny()
}

// whileUsable returns the context for a stream or a long poll. At a discovered endpoint, it ends
// when the configured endpoints lead to another cluster, or a gateway answers again.
func (c *Client) whileUsable(ctx context.Context, to *endpoint) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	if !to.given {
		go func() {
			for sleep(ctx, checkInterval) {
				if !c.mayCall(ctx, to) {
					cancel()
				}
			}
		}()
	}
	return ctx, cancel
}

// awaitCheck starts a check if one is due, and waits for it if the last one is too old. It leaves
// most of the time until the deadline for the call.
func (c *Client) awaitCheck(ctx context.Context, deadline time.Time) (waited bool) {
	start, done := c.endpoints.beginCheck()
	if start {
		background := c.withValuesOf(c.life, ctx)
		if !c.inBackground(func() { c.check(background) }) {
			c.endpoints.endCheck()
		}
	}
	if done == nil {
		return false
	}
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(min(checkWaitMax, time.Until(deadline)/4)):
	}
	return true
}

// beginCheck reports whether the caller must start a check. done is nil while the last one is valid.
func (e *endpoints) beginCheck() (start bool, done <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	age := time.Since(e.checked)
	if start = age >= checkInterval && e.checking == nil; start {
		e.checking = make(chan struct{})
	}
	if age < checkLifetime {
		return start, nil
	}
	return start, e.checking
}

func (e *endpoints) endCheck() {
	e.mu.Lock()
	defer e.mu.Unlock()
	close(e.checking)
	e.checked, e.checking = time.Now(), nil
}

// confirm makes a check unnecessary, because the client's cluster has answered at a configured endpoint.
func (e *endpoints) confirm() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.checked = time.Now()
}

// check probes each configured endpoint once, for all calls.
func (c *Client) check(ctx context.Context) {
	defer c.endpoints.endCheck()
	for _, answer := range c.probeAll(ctx, c.endpoints.given) {
		c.endpoints.probed(answer)
		if answer.foreign {
			c.beginSurvey(ctx, answer.at, answer.origin)
		}
	}
}

// probed records the answer of a configured endpoint.
func (e *endpoints) probed(answer readiness) {
	e.mu.Lock()
	defer e.mu.Unlock()
	one := answer.at
	switch {
	case answer.foreign:
		one.refusal = counter.WrongCluster
	case answer.status != http.StatusOK && answer.status != http.StatusTooManyRequests: // a gateway's rate limit is no outage
		one.unreachable, one.refusal = true, ""
	case one.unreachable || one.refusal == counter.WrongCluster:
		one.health = health{}
	}
}
