package admission

import (
	"context"
	"net"
	"time"

	"tally/counter"
)

const (
	// deferralTime is how long a backlog is left unparsed. The rest of a timeout is enough to refuse it.
	deferralTime = 1500 * time.Millisecond
	// DeferredTimeoutMin is the shortest timeout of a client whose requests are deferred.
	DeferredTimeoutMin = 2 * deferralTime
	// A deferred request is refused if less than one in timeoutParts of its timeout is left.
	timeoutParts = 4
)

// DeferNextRequest lets the next request of a connection spend the first part of its wait unparsed,
// which takes far less memory. It cannot overtake others meanwhile, so the connection must belong to
// one user. Without a backlog, nothing waits.
func DeferNextRequest(connection net.Conn) {
	if c := connUnder(connection); c != nil {
		c.defersNext.Store(true)
	}
}

// A Deferral is the time for which a request has waited unparsed.
type Deferral struct {
	Waited     time.Duration
	controller *Controller
}

// TakeDeferral returns the deferral of the request that a connection has just received.
func TakeDeferral(connection net.Conn) Deferral {
	c := connUnder(connection)
	if c == nil {
		return Deferral{}
	}
	return Deferral{Waited: time.Duration(c.deferredFor.Swap(0)), controller: c.controller}
}

// DeductFrom returns what is left of a user's timeout, so that the client still gets its response. If
// too little is left, it waits for the turn of a refusal. The error is definite.
func (d Deferral) DeductFrom(timeout time.Duration) (time.Duration, *counter.Error) {
	left := timeout - d.Waited
	if left <= timeout/timeoutParts {
		return 0, d.controller.refuse(d.controller.deferred, Users, d.Waited)
	}
	return left, nil
}

// BeginStop ends all deferral, and waits until the crowd's requests are read, or until ctx ends. Call it
// before a server stops, because their connections look idle, and would be closed without a response.
func (c *Controller) BeginStop(ctx context.Context) {
	c.stopping.Store(true)
	c.awaitEmpty(ctx, c.deferred, c.strangers.read)
}
