package httpapi

import (
	"tally/identity"
	"tally/internal/admission"
)

// owner records whether a connection has carried the requests of only one user.
type owner struct {
	user   string
	shared bool // with other users, a service or a probe, or by a proxy
}

// deferNextRequest lets the next request wait unparsed in a crowd, if the connection belongs to one
// user. On a shared connection, that request could be a gift.
func (c *call) deferNextRequest() {
	if c.conn == nil || c.conn.owner.shared {
		return
	}
	o, p := &c.conn.owner, &c.caller.Principal
	switch {
	case c.route.isUrgent() || len(c.r.Header["X-Forwarded-For"]) > 0:
		o.shared = true
	case p.Role == "" || p.IsVisitor(): // a user's browser also sends requests without the token
	case p.Role != identity.RoleUser || o.user != "" && o.user != p.User:
		o.shared = true
	default:
		o.user = p.User
		// Otherwise the next bytes can be the rest of a body, or the end of a watch.
		if !c.received.IsZero() && c.watchReply == nil {
			admission.DeferNextRequest(c.conn.Conn.Conn, c.timeout)
		}
	}
}

// takeDeferral returns the deferral of the current request. c may be nil.
func (c *connection) takeDeferral() admission.Deferral {
	if c == nil {
		return admission.Deferral{}
	}
	return admission.TakeDeferral(c.Conn.Conn)
}
