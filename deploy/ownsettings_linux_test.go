package deploy

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"tally/internal/testkit/manual"
)

const proxyPage = "../docs/operating/proxies.md"

// In a location, the same "if" would turn off the cache and the retries of streams.
func TestNginxCachesAndRetriesWithTheManualsCondition(t *testing.T) {
	condition := manual.Blocks(t, proxyPage, "Where can I use `if`?", "nginx")[0]
	f := editedNginxWithFakeNodes(t, []string{"gzip on;", "gzip on; " + condition}, http.StatusServiceUnavailable, http.StatusOK, http.StatusOK)
	f.url = "http://staging.example.org" // only the Host header, because visitors always dial the proxy
	f.wantReadsServed()

	const reads = 20
	f.statuses[0].Store(http.StatusOK)
	f.isPublic.Store(true)
	visitor, before := f.visitor("127.0.0.1"), f.total()
	for range reads {
		response := f.open(visitor, "GET", "/v1/groups/g/counters?consistency=stale")
		f.want(response, http.StatusOK, "GET")
		if got := response.Header.Get("X-Robots-Tag"); got != "noindex" {
			t.Fatalf("the condition has not matched: the header is %q", got)
		}
	}
	if reached := f.total() - before; reached > reads/2 { // the cache's key changes every ten seconds
		t.Errorf("%d of %d public reads have reached a node", reached, reads)
	}
}

func TestNginxRetriesReadsBehindTheManualsSecondNginx(t *testing.T) {
	f, settings := startFakeNodes(t, http.StatusServiceUnavailable, http.StatusOK, http.StatusOK)
	address := f.node.HTTPAddr // reserved, and unused
	second := fmt.Sprintf("server { listen %s; location / { proxy_pass http://%s; %s } }",
		address, f.addresses[0], manual.Blocks(t, proxyPage, "What if each node has its own nginx?", "nginx")[0])
	settings = strings.ReplaceAll(settings, f.addresses[0], address)
	f.startNginxFrom(f.write("nodes.conf", settings), "    server {", second+" server {")
	f.awaitProxy()
	f.wantReadsServed()
	for _, request := range writeRequests() {
		if _, attempts := f.send(request, "*/*"); attempts != 1 {
			t.Errorf("%s: %d attempts, want 1", request, attempts)
		}
	}
}

func TestNginxLocationsCanTurnOffTheSitesInterceptionOfErrors(t *testing.T) {
	const off = "proxy_intercept_errors off;"
	site := rulePlaces("proxy_intercept_errors on; error_page 409 = @site;", `location @site { return 200 "the site"; }`)["the server"]
	replacements := slices.Concat(site, []string{"location / {", "location / { " + off, "location /tally/ {", "location /tally/ { " + off})
	f := editedNginxWithFakeNodes(t, replacements, http.StatusConflict, http.StatusConflict, http.StatusConflict)
	for _, request := range writeRequests() {
		if status, _ := f.send(request, "*/*"); status != http.StatusConflict {
			t.Errorf("%s: status %d", request, status)
		}
	}
}
