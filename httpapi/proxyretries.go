package httpapi

import (
	"net/http"
	"time"

	"tally/counter"
)

// A proxy sends proxyRetriesHeader with one of these values if it would retry a request on another node.
const (
	proxyRetriesHeader = "X-Tally-Proxy-Retries"
	retriesByStatus    = "true"
	// retriesByRedirect lets nginx retry without proxy_intercept_errors. That setting would also let the
	// error pages of a site replace the errors of writes, which say whether a write was applied.
	retriesByRedirect = "redirect"
)

// cutOffTimeout is how long a node that is cut off lets a read wait, if a proxy would retry the read.
// A stale read needs no leader, so it still succeeds.
const cutOffTimeout = 250 * time.Millisecond

func proxyRetries(r *http.Request) bool {
	value := r.Header.Get(proxyRetriesHeader)
	return value == retriesByStatus || value == retriesByRedirect
}

// hurryIfCutOff shortens the wait of a read that another node can serve. A caller that sends a timeout
// is left alone, because the short attempts would add to its time, and Tally's clients choose another
// node themselves.
func (c *call) hurryIfCutOff() {
	isCutOff := c.handler.config.IsCutOff
	if c.route.class == reads && c.caller.Timeout == 0 && isCutOff != nil && isCutOff() && proxyRetries(c.r) {
		c.caller.Timeout, c.isHurried = cutOffTimeout, true
	}
}

// hasUsedItsTime reports whether the caller has sent a timeout, and the request has waited nearly as
// long as it may. A proxy must not retry it, because the retry would have the same timeout again, and
// outlast the caller. A caller without a timeout is still waiting, so another node can serve it.
func (c *call) hasUsedItsTime() bool {
	if c.caller.Timeout == 0 || c.isHurried || c.received.IsZero() {
		return false
	}
	return time.Since(c.received) > min(c.handler.config.RequestTimeout, c.caller.Timeout)*9/10
}

// errorStatus returns the HTTP status of an error, and may add to the response's header. A proxy that
// would retry the request on another node can ask for 502 in place of the 503 of no_leader. nginx sees
// only the status, and must not retry the 503 of an overloaded node, because that would multiply the load.
func errorStatus(r *http.Request, header http.Header, code counter.Code) int {
	if code != counter.NoLeader || !proxyRetries(r) {
		return code.Info().Status
	}
	if r.Header.Get(proxyRetriesHeader) == retriesByRedirect {
		header.Set("X-Accel-Redirect", "@retry")
	}
	return http.StatusBadGateway
}
