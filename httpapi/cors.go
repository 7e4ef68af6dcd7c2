package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"tally/counter"
	"tally/httpapi/internal/decode"
)

// CORS header values: what cross-origin pages may send and read (see the Fetch standard).
const (
	corsAllowHeaders  = "Authorization, Content-Type, Idempotency-Key, If-Match, If-None-Match, Last-Event-ID, Prefer, X-Request-Id, X-Tally-Cluster, X-Tally-Timeout, X-Tally-User"
	corsExposeHeaders = "ETag, Retry-After, Idempotent-Replayed, RateLimit, RateLimit-Policy, X-Request-Id, X-Tally-Cluster, X-Tally-Length"
	corsMaxAge        = "600" // seconds for which a browser may cache a preflight response
)

// cors decides which origins' web pages may call this node.
type cors struct {
	any      bool
	exact    map[string]bool
	anyPort  map[string]bool // scheme and host of origins with any port
	members  func() []string // URLs of the members
	sameSite *http.CrossOriginProtection
}

// newCORS parses Config.CORSOrigins.
func newCORS(origins []string, members func() []string) (*cors, error) {
	c := &cors{exact: make(map[string]bool), anyPort: make(map[string]bool), members: members, sameSite: http.NewCrossOriginProtection()}
	for _, origin := range origins {
		if origin == "*" {
			c.any = true
			continue
		}
		host, anyPort := strings.CutSuffix(origin, ":*")
		u, err := url.Parse(host)
		if err != nil || host == "" || host != originOf(host) || anyPort && u.Port() != "" || strings.Contains(host, "*") {
			return nil, fmt.Errorf("httpapi: %q is not an origin; write one as browsers send it, without a path or a default port, such as https://example.org, http://localhost:*, or *", origin)
		}
		if anyPort {
			c.anyPort[host] = true
		} else {
			c.exact[origin] = true
		}
	}
	return c, nil
}

// none reports whether no origin is configured.
func (c *cors) none() bool { return !c.any && len(c.exact) == 0 && len(c.anyPort) == 0 }

// allowed reports whether pages of the origin may call this node.
func (c *cors) allowed(origin string) bool {
	if origin == "" {
		return false
	}
	if c.any || c.exact[origin] || c.anyPort[origin] {
		return true
	}
	site, port, found := strings.CutLast(origin, ":")
	return found && decode.IsDigits(port) && c.anyPort[site]
}

// ofMember reports whether origin belongs to a cluster member. A page served by a member, such as
// the console, can already send that member any request, so allowing it here grants nothing new.
func (c *cors) ofMember(origin string) bool {
	return origin != "" && slices.ContainsFunc(c.members(), func(url string) bool { return byAddress(originOf(url)) == byAddress(origin) })
}

// byAddress replaces the host localhost in an origin with 127.0.0.1. People type either for the same node.
func byAddress(origin string) string {
	return strings.Replace(origin, "://localhost:", "://127.0.0.1:", 1)
}

// admit adds the CORS headers for an allowed origin. It returns an error for a state-changing
// request from any other foreign origin.
func (c *cors) admit(header http.Header, r *http.Request) *counter.Error {
	origin := r.Header.Get("Origin")
	if origin != "" || !c.none() {
		header["Vary"] = []string{"Origin"}
	}
	if c.allowed(origin) || c.ofMember(origin) {
		header["Access-Control-Allow-Origin"] = []string{origin}
		header["Access-Control-Expose-Headers"] = []string{corsExposeHeaders}
		return nil
	}
	if err := c.sameSite.Check(r); err != nil {
		return counter.Errorf(counter.Forbidden, "pages of this origin may not change anything; %s", originAdvice(r)).WithParam("Origin")
	}
	return nil
}

// admitSocket returns an error for a foreign origin that is not allowed. Browsers let any page read
// a WebSocket, so its handshake is checked like a request that changes something.
func (c *cors) admitSocket(header http.Header, r *http.Request) *counter.Error {
	change := *r
	change.Method = http.MethodPost
	if c.admit(header, &change) != nil {
		return counter.Errorf(counter.Forbidden, "pages of this origin may not open a socket; %s", originAdvice(r)).WithParam("Origin")
	}
	return nil
}

// originAdvice says how a page that was refused can call this node.
func originAdvice(r *http.Request) string {
	if origin := r.Header.Get("Origin"); origin == "null" || origin == "file://" {
		return "a file or a sandboxed frame has no origin to allow; load the page from a web server"
	}
	return "start the node with --cors-origin to allow it, or let your proxy pass on the client's Host with its port"
}

// options answers OPTIONS with the methods of the path. A preflight request of an allowed origin
// also gets the methods and headers that its pages may send.
func (c *call) options() *counter.Error {
	header := c.w.Header()
	header["Allow"] = []string{c.route.allow}
	answerPreflight(header, c.r, c.route.allow)
	return c.reply(http.StatusNoContent, nil)
}

// answerPreflight adds the headers for a preflight request whose origin admit has allowed.
func answerPreflight(header http.Header, r *http.Request, methods string) {
	if r.Header.Get("Access-Control-Request-Method") != "" && header["Access-Control-Allow-Origin"] != nil {
		header["Access-Control-Allow-Methods"] = []string{methods}
		header["Access-Control-Allow-Headers"] = []string{corsAllowHeaders}
		header["Access-Control-Max-Age"] = []string{corsMaxAge}
	}
}
