package httpapi

import (
	"cmp"
	"net/http"
	"sync"

	"tally/counter"
	"tally/identity"
	"tally/internal/admission"
)

// requestHistory is what the requests of a connection have shown about its client.
type requestHistory struct {
	mu        sync.Mutex // with a program's middleware, a call can outlast its response
	user      string
	shared    bool // with other users, a service or a probe, or by a proxy
	impatient bool // a timeout was too short for a deferral
}

func (h *requestHistory) recordShortTimeout() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.impatient = true
}

// deferNextRequest lets the next request wait unparsed in a crowd, if the connection belongs to one
// user. On a shared connection, that request could be a gift.
func (c *call) deferNextRequest() {
	if c.conn == nil {
		return
	}
	h, p := &c.conn.history, &c.caller.Principal
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.shared:
	case c.route.isUrgent() || isForwarded(c.r.Header):
		h.shared = true
	case p.Role == "" || p.IsVisitor(): // a user's browser also sends requests without the token
	case p.Role != identity.RoleUser || h.user != "" && h.user != p.User:
		h.shared = true
	default:
		h.user = p.User
		isComplete := !c.received.IsZero() && c.watchReply == nil // so the next bytes are a new request
		if isComplete && !h.impatient {
			admission.DeferNextRequest(c.conn.Conn.Conn)
		}
	}
}

func isForwarded(h http.Header) bool {
	return h["X-Forwarded-For"] != nil || h["Forwarded"] != nil || h["X-Real-Ip"] != nil || h["Via"] != nil
}

// deductDeferral shortens a user's timeout. A gift or probe that was deferred keeps all of its time,
// because it does not wait again.
func (c *call) deductDeferral() (refusal *counter.Error) {
	if c.conn == nil || c.caller.Principal.Role != identity.RoleUser {
		return nil
	}
	longest := c.handler.config.RequestTimeout
	timeout := min(cmp.Or(c.caller.Timeout, longest), longest)
	if timeout < admission.DeferredTimeoutMin {
		c.conn.history.recordShortTimeout()
	}
	if c.deferral.Waited > 0 {
		c.caller.Timeout, refusal = c.deferral.DeductFrom(timeout)
	}
	return refusal
}

// takeDeferral returns the deferral of the current request. c may be nil.
func (c *connection) takeDeferral() admission.Deferral {
	if c == nil {
		return admission.Deferral{}
	}
	return admission.TakeDeferral(c.Conn.Conn)
}
