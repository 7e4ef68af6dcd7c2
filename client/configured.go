package client

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
)

// The configured endpoints decide which cluster a client uses. If they are gateways, calls stay
// with them while they answer. A client that calls discovered members checks where the configured
// endpoints lead.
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

// pick returns the endpoint for a call, after the check that a discovered one needs.
func (c *Client) pick(ctx context.Context, deadline time.Time) (to *endpoint, avoided bool) {
	if to, avoided = c.endpoints.pick(); to.given {
		return to, avoided
	}
	c.awaitCheck(ctx, deadline)
	return c.endpoints.pick()
}

// mayCall reports whether a watch may use the endpoint now. It can wait for a check.
func (c *Client) mayCall(ctx context.Context, to *endpoint) bool {
	if !to.given {
		c.awaitCheck(ctx, c.deadlineOf(ctx))
	}
	return c.endpoints.startingAt(to)[0] == to
}

// pickAny is pick without preferring the leader.
func (c *Client) pickAny(ctx context.Context) *endpoint {
	if to := c.endpoints.startingAt(nil)[0]; c.mayCall(ctx, to) {
		return to
	}
	return c.endpoints.startingAt(nil)[0]
}

// whileUsable returns the context for a stream or a long poll. At a discovered endpoint, it ends
// when the configured endpoints lead to another cluster, or a gateway answers again.
func (c *Client) whileUsable(caller context.Context, to *endpoint) (context.Context, context.CancelFunc) {
	lent := c.lend(caller)
	ctx, cancel := context.WithCancel(lent)
	if !to.given {
		go func() {
			for sleep(ctx, checkInterval) {
				if !c.mayCall(ctx, to) {
					cancel()
				}
			}
		}()
	}
	return ctx, func() {
		cancel()
		lent.end()
	}
}

// awaitCheck starts a check if one is due, and waits for it if the last one is too old. It leaves
// most of the time until the deadline for the call.
func (c *Client) awaitCheck(ctx context.Context, deadline time.Time) {
	limit := time.Now().Add(time.Until(deadline) / 4)
	for ctx.Err() == nil {
		change := c.endpoints.change()
		due, wait := c.endpoints.needCheck()
		if due {
			c.prober.start(checkEndpoints)
		}
		if wait = min(wait, time.Until(limit)); wait <= 0 {
			return
		}
		select {
		case <-change:
		case <-ctx.Done():
		case <-time.After(wait):
		}
	}
}

// needCheck reports whether a check is due, and how much longer calls wait for it.
func (e *endpoints) needCheck() (due bool, wait time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if age := time.Since(e.checked); age < checkLifetime {
		return age >= checkInterval, 0
	}
	e.awaited = cmp.Or(e.awaited, time.Now())
	return true, checkWaitMax - time.Since(e.awaited)
}
