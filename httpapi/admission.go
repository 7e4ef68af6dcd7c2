package httpapi

import (
	"strconv"
	"time"

	"tally/counter"
	"tally/identity"
	"tally/internal/admission"
	"tally/service"
)

// probeStarts are the first bytes of the requests with which a node is monitored.
var probeStarts = [][]byte{
	[]byte("GET /readyz"), []byte("HEAD /readyz"),
	[]byte("GET /livez"), []byte("HEAD /livez"),
	[]byte("GET /metrics"),
}

// isUrgent reports whether operators need the route during an overload.
func (rt *route) isUrgent() bool {
	switch rt.action {
	case identity.SeeCluster, identity.ChangeCluster, identity.Profile:
		return true
	}
	return rt.probe || rt.name == "metrics"
}

// admitLoad applies the admission control that precedes a handler. The service admits the calls of
// the backend.
func (c *call) admitLoad() *counter.Error {
	if c.conn != nil {
		admission.SetKnown(c.conn.Conn.Conn, c.route.isUrgent() || c.caller.IsService())
	}
	if c.route.isUrgent() {
		return nil
	}
	if c.conn != nil {
		if err := service.CheckMemory(c.handler.service, &c.caller, !c.conn.admitted); err != nil {
			c.w.Header()["Connection"] = []string{"close"}
			return err
		}
		c.conn.admitted = true
	}
	if c.route.action == anyone {
		service.TakeTurn(c.handler.service, &c.caller)
	}
	return nil
}

// takeReadWait returns how long the request has waited to be read. c may be nil.
func (c *connection) takeReadWait() time.Duration {
	if c == nil {
		return 0
	}
	return admission.TakeReadWait(c.Conn.Conn)
}

// A delay is short if it is below shortDelayMax, and below one in shortDelayParts of the request's
// timeout. No client sends less for it, so the header would only cost CPU time.
const (
	shortDelayMax   = 100 * time.Millisecond
	shortDelayParts = 12
)

// reportDelay tells a service how long a busy node has had its request. A client alone cannot tell
// that from a slow network. Other callers have a rate limit instead.
func (c *call) reportDelay() {
	if c.received.IsZero() || c.route.isUrgent() || c.takesLongOnPurpose() {
		return
	}
	delay := time.Since(c.received)
	isShort := delay < shortDelayMax && (c.caller.Timeout == 0 || delay < c.caller.Timeout/shortDelayParts)
	if !isShort && service.IsBusy(c.handler.service, &c.caller) {
		c.w.Header()["X-Tally-Delay"] = []string{strconv.FormatInt(delay.Milliseconds(), 10) + "ms"}
	}
}
