package httpapi

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"tally/counter"
	"tally/internal/encoding/hint"
)

// hosts are the host names under which clients may call a node that needs no credentials, in
// addition to localhost and IP addresses.
//
// They protect against DNS rebinding: a web page makes its own host name resolve to 127.0.0.1. The
// browser then sends the page's requests to a node at that address. It lets the page read the
// replies, because it considers both to have the same origin. An IP address in the Host header is
// safe, because it involves no DNS lookup.
type hosts map[string]bool

// newHosts returns the host of the node's own URL and the allowed ones.
func newHosts(ownURL string, allowed []string) (hosts, error) {
	h := make(hosts)
	if u, err := url.Parse(ownURL); err == nil && u.Host != "" {
		h[strings.ToLower(u.Hostname())] = true
	}
	for _, host := range allowed {
		if host == "" || strings.ContainsAny(host, ":/*") {
			return nil, fmt.Errorf("httpapi: %q is not a host name; write it without scheme and port, such as tally.example.org", host)
		}
		h[strings.ToLower(host)] = true
	}
	return h, nil
}

// check returns an error unless the Host header names an allowed host.
func (h hosts) check(header string) *counter.Error {
	host, _, err := net.SplitHostPort(header)
	if err != nil { // there is no port
		host = strings.Trim(header, "[]")
	}
	if header == "" || strings.EqualFold(host, "localhost") || h[strings.ToLower(host)] {
		return nil // browsers always send a host
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return nil
	}
	return counter.Errorf(counter.WrongHost, "this node is not known as %s; call it by its IP address, or start it with --insecure and --allowed-host with this name; a proxy must pass on the client's Host", hint.Shorten(host)).WithParam("Host")
}

// forwardingHeaders are the headers that proxies and tunnels add, in their canonical form.
var forwardingHeaders = [...]string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip"}

// signOfProxy returns what suggests that a proxy has forwarded the request, or "". nginx adds no header
// unless it is told to, but then speaks HTTP/1.0, which hardly any client does.
func signOfProxy(r *http.Request) string {
	for _, name := range forwardingHeaders {
		if r.Header[name] != nil {
			return "has the header " + name
		}
	}
	if r.ProtoMajor == 1 && r.ProtoMinor == 0 {
		return "uses HTTP/1.0"
	}
	return ""
}

// checkStranger returns an error if the node has no access control, and the request may come from a
// foreign web page or from another machine. Only probes answer such a request.
func (c *call) checkStranger() *counter.Error {
	if c.handler.hosts == nil {
		return nil
	}
	if err := c.handler.hosts.check(c.r.Host); err != nil || c.handler.config.AllowProxies {
		return err
	}
	if sign := signOfProxy(c.r); sign != "" {
		return counter.Errorf(counter.Forbidden, "the request %s, so it seems to come through a proxy, and without tokens every caller is an admin; start the nodes with --identity jwt, or with --insecure if only trusted callers can reach the proxy", sign)
	}
	return nil
}

// admitPage protects nodes without access control from web pages and proxies. Such a node treats every
// caller as an admin.
func (c *call) admitPage() *counter.Error {
	if c.handler.hosts == nil {
		return nil
	}
	if err := c.checkStranger(); err != nil && !c.route.probe {
		return err
	}
	header := c.r.Header
	if c.route.class == administers && (header["Origin"] != nil || header["Sec-Fetch-Site"] != nil) {
		return counter.Errorf(counter.Forbidden, "web pages may not do this while callers need no tokens; use the command tally, or start the nodes with --identity jwt").WithParam("Origin")
	}
	return nil
}
