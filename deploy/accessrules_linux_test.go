package deploy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// rulePlaces returns the replacements that add rules to each place where an operator may put them.
// They also add /readyz without the rules, for which the tests wait, and further locations.
func rulePlaces(rules, locations string) map[string][]string {
	const ready = `location = /readyz { allow all; auth_request off; limit_req_dry_run on; return 200; }`
	common := []string{
		"    server {", "limit_req_zone $server_port zone=slow:1m rate=1r/m; server {",
		"        location @stream {", ready + locations + " location @stream {",
	}
	return map[string][]string{
		"the server":    slices.Concat(common, []string{"gzip on;", "gzip on; " + rules}),
		"the locations": slices.Concat(common, []string{"location / {", "location / { " + rules, "location /tally/ {", "location /tally/ { " + rules}),
	}
}

// wantAllRefused checks that no request of any kind reaches a node.
func (f *fakeNodes) wantAllRefused(want int) {
	f.t.Helper()
	others := []string{"GET /v1/backup", "GET /tally/v1/backup", "GET /v1/backup?consistency=stale", "HEAD /v1/backup", "GET /openapi.yaml"}
	for _, request := range slices.Concat(readRequests(), writeRequests(), others) {
		for _, accept := range []string{"*/*", "text/event-stream"} {
			if status, attempts := f.send(request, accept); status != want || attempts != 0 {
				f.t.Errorf("%s, %s: status %d after %d attempts, want %d after none", request, accept, status, attempts, want)
			}
		}
	}
}

func TestNginxAppliesDenyToEveryRequest(t *testing.T) {
	for place, replacements := range rulePlaces("deny all;", "") {
		t.Run(place, func(t *testing.T) {
			editedNginxWithFakeNodes(t, replacements, http.StatusOK, http.StatusOK, http.StatusOK).wantAllRefused(http.StatusForbidden)
		})
	}
}

func TestNginxAppliesRateLimitsToEveryRequestOnce(t *testing.T) {
	for place, replacements := range rulePlaces("limit_req zone=slow burst=5 nodelay; limit_req_status 429;", "") {
		t.Run(place, func(t *testing.T) {
			f := editedNginxWithFakeNodes(t, replacements, http.StatusServiceUnavailable, http.StatusOK, http.StatusOK)
			for _, request := range readRequests()[:6] { // the first request and the burst
				if status, _ := f.send(request, "*/*"); status != http.StatusOK {
					t.Errorf("%s: status %d", request, status)
				}
			}
			f.wantAllRefused(http.StatusTooManyRequests)
		})
	}
}

func TestNginxAuthenticatesEveryRequestAndRetriesReads(t *testing.T) {
	var verdict atomic.Int64
	authenticator := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(verdict.Load())) }))
	t.Cleanup(authenticator.Close)
	location := fmt.Sprintf(`location = /auth { internal; proxy_pass %s; proxy_pass_request_body off; proxy_set_header Content-Length ""; }`, authenticator.URL)
	for place, replacements := range rulePlaces("auth_request /auth;", location) {
		t.Run(place, func(t *testing.T) {
			f := editedNginxWithFakeNodes(t, replacements, http.StatusServiceUnavailable, http.StatusOK, http.StatusOK)
			verdict.Store(http.StatusUnauthorized)
			f.wantAllRefused(http.StatusUnauthorized)
			verdict.Store(http.StatusNoContent)
			f.wantReadsServed()
		})
	}
}

// Clients need a node's own error, to know whether a write was applied.
func TestNginxNeverReplacesTheErrorOfANode(t *testing.T) {
	const page, limit = "error_page 404 = @site;", "limit_except GET { allow all; }"
	places := rulePlaces(page, `location @site { return 200 "the site"; }`)
	places["the server, with limit_except"] = slices.Concat(places["the server"], []string{"location / {", "location / { " + limit})
	for place, replacements := range places {
		t.Run(place, func(t *testing.T) {
			f := editedNginxWithFakeNodes(t, replacements, http.StatusNotFound, http.StatusNotFound, http.StatusNotFound)
			for _, request := range slices.Concat(readRequests(), writeRequests(), []string{"GET /openapi.yaml"}) {
				for _, accept := range []string{"*/*", "text/event-stream"} {
					if status, attempts := f.send(request, accept); status != http.StatusNotFound || attempts != 1 {
						t.Errorf("%s: status %d after %d attempts", request, status, attempts)
					}
				}
			}
		})
	}
}

// A browser that opens the console needs the site's login page.
func TestNginxUsesErrorPagesOfTheSiteForItsOwnRefusals(t *testing.T) {
	for place, replacements := range rulePlaces("deny all; error_page 403 = @login;", `location @login { allow all; return 200 "log in"; }`) {
		t.Run(place, func(t *testing.T) {
			f := editedNginxWithFakeNodes(t, replacements, http.StatusOK, http.StatusOK, http.StatusOK)
			f.want(f.open(f.visitor("127.0.0.1"), "GET", "/console/"), http.StatusOK, "log in")
		})
	}
}

func TestNginxAllowsARewriteInALocation(t *testing.T) {
	replacements := []string{"location / {", "location / { rewrite ^/counters(/.*)$ $1 break; rewrite ^(/v1/.*)$ $1 break;"}
	f := editedNginxWithFakeNodes(t, replacements, http.StatusOK, http.StatusOK, http.StatusOK)
	for _, request := range []string{"GET /counters/v1/backup", "POST /counters/v1/batch", "GET /v1/backup"} {
		method, target, _ := strings.Cut(request, " ")
		f.want(f.open(f.visitor("127.0.0.1"), method, target), http.StatusOK, strings.Replace(request, "/counters", "", 1))
	}
}

func TestNginxServesReadsAndWritesInTheirLocation(t *testing.T) {
	replacements := []string{"location / {", "location / { add_header X-Location root;"}
	f := editedNginxWithFakeNodes(t, replacements, http.StatusOK, http.StatusOK, http.StatusOK)
	for _, request := range []string{"GET /v1/backup", "POST /v1/query", "POST /v1/batch", "GET /openapi.yaml"} {
		method, target, _ := strings.Cut(request, " ")
		response := f.open(f.visitor("127.0.0.1"), method, target)
		f.want(response, http.StatusOK, request)
		if response.Header.Get("X-Location") != "root" {
			t.Errorf("%s has left its location", request)
		}
	}
}
