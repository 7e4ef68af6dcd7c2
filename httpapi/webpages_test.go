package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
)

// TestHostOfAnotherSiteIsRefused: a web page can make its host name resolve to 127.0.0.1. The
// browser then sends requests to a node there, and only the Host header shows where they come
// from.
func TestHostOfAnotherSiteIsRefused(t *testing.T) {
	a := newAPI(t, func(c *httpapi.Config) {
		c.ListenURL, c.AllowedHosts = "https://Tally.example:8443/path", []string{"Proxy.example"}
	})
	a.backend.give("g", map[string]int64{"a": 1})
	for host, allowed := range map[string]bool{
		"127.0.0.1:8101": true, "10.0.0.1": true, "[::1]:8101": true, "[::1]": true,
		"localhost:8101": true, "LocalHost": true,
		"tally.example:8443": true, "tally.example": true, "TALLY.example:1": true,
		"proxy.example": true,
		"":              true, // HTTP/1.0, which no browser sends

		"evil.example:8101": false, "evil.example": false, "example": false, "localhost.evil.example:8101": false,
		"tally.example.evil": false, "127.0.0.1.evil.example": false, "127.0.0.1.": false, ":8101": false, "a:b:c": false,
	} {
		for target, method := range map[string]string{
			"/v1/groups/g/counters": "DELETE", "/v1/cluster/members/n2": "DELETE", "/v1/groups": "GET", "/": "GET", "/nowhere": "GET",
		} {
			got := a.sendTo(host, method, target)
			if allowed && got.status == http.StatusMisdirectedRequest {
				t.Errorf("%s %s at host %q: got %d %s", method, target, host, got.status, got.body)
			}
			if !allowed {
				if p := got.problem(counter.WrongHost); p.Param != "Host" || !p.Definite {
					t.Errorf("%s %s at host %q: got %s", method, target, host, got.body)
				}
			}
		}
	}

	// Probes answer, but say no more than whether the node is ready.
	for _, target := range []string{"/livez", "/readyz", "/readyz?verbose", "/readyz/writes?verbose"} {
		a.sendTo("upstream", "GET", target).is(200, "ok\n")
	}

	// With tokens, pages of other hosts are callers without a token.
	a = newAPI(t, withTokens(t))
	a.sendTo("evil.example", "GET", "/livez").ok()
	a.sendTo("evil.example", "GET", "/v1/groups").problem(counter.Unauthenticated)
}

func TestNodeWithoutTokensRefusesProxies(t *testing.T) {
	for _, sign := range []string{"HTTP/1.0", "Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP"} {
		get := func(a *api, target string) reply {
			r := httptest.NewRequest("GET", target, nil)
			if sign == "HTTP/1.0" {
				r.Proto, r.ProtoMinor = sign, 0
			} else {
				r.Header.Set(sign, "203.0.113.9")
			}
			return a.send(r, "")
		}
		a := newAPI(t)
		for _, target := range []string{"/v1/backup", "/v1/groups/g/counters", "/metrics"} {
			if p := get(a, target).problem(counter.Forbidden); !strings.Contains(strings.ToLower(p.Detail), strings.ToLower(sign)) {
				t.Errorf("%s with %s: got %s", target, sign, p.Detail)
			}
		}
		for _, target := range []string{"/livez", "/readyz", "/readyz/writes?verbose"} {
			get(a, target).is(200, "ok\n")
		}
		get(newAPI(t, func(c *httpapi.Config) { c.AllowProxies = true }), "/v1/groups/g/counters").ok()
		get(newAPI(t, withTokens(t)), "/v1/groups/g/counters").problem(counter.Unauthenticated)
	}
}

// TestWebPagesDoNotChangeTheCluster: without credentials, every page that may call the node would
// be an admin. Programs send neither Origin nor Sec-Fetch-Site.
func TestWebPagesDoNotChangeTheCluster(t *testing.T) {
	anyPage := func(c *httpapi.Config) { c.CORSOrigins = []string{"*"} }
	asAdmin := func(c *httpapi.Config) {
		c.Authenticate = func(http.Header) (identity.Principal, error) {
			return identity.Principal{Role: identity.RoleAdmin}, nil
		}
	}
	for _, page := range [][]string{
		{"Origin", "http://localhost:3000"}, {"Origin", "http://example.com"}, {"Sec-Fetch-Site", "same-origin"}, {"Sec-Fetch-Site", "none"},
	} {
		for target, method := range map[string]string{
			"/v1/cluster/members": "POST", "/v1/cluster/members/n2": "DELETE", "/v1/cluster/leader": "POST",
			"/v1/cluster/level": "POST", "/v1/groups?prefix=a": "DELETE",
		} {
			body := map[string]string{"/v1/cluster/members": `{"id":"n4","peerAddr":"10.0.0.4:9101"}`}[target]
			newAPI(t, anyPage).do(method, target, body, page...).problem(counter.Forbidden)
			newAPI(t, anyPage, asAdmin).do(method, target, body, page...).ok()
			newAPI(t).do(method, target, body, "Sec-Fetch-Mode", "cors").ok() // Node.js sends it
		}
		newAPI(t, anyPage).get("/v1/cluster", page...).ok()
		newAPI(t, anyPage).do("POST", "/v1/groups/g/counters/a/increase", "", page...).ok()
	}
}

// sendTo sends a request without a body, with this Host header.
func (a *api) sendTo(host, method, target string) reply {
	a.t.Helper()
	r := httptest.NewRequest(method, target, nil)
	r.Host = host
	return a.send(r, "")
}
