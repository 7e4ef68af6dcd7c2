package deploy

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"tally/internal/testkit/need"
)

// TestProxiesPassBackpressure checks that clients behind a proxy get the signals of a busy node. A
// proxy must not repeat a refused request, because that would multiply the load.
func TestProxiesPassBackpressure(t *testing.T) {
	need.Slow(t)
	for name, start := range shippedProxies() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			need.Program(t, name)
			busy := new(busyNode)
			server := httptest.NewServer(busy)
			t.Cleanup(server.Close)
			s := siteWithoutNode(t)
			s.node.HTTPAddr = server.Listener.Addr().String()
			start(s)
			s.awaitProxy()

			for _, request := range []string{"POST /v1/bulk", "POST /v1/query", "GET /v1/groups/g/counters?consistency=stale"} {
				method, target, _ := strings.Cut(request, " ")
				reply := s.open(s.visitor("127.0.0.1"), method, target, "X-Tally-Timeout", "900ms")
				s.want(reply, http.StatusServiceUnavailable, "overloaded")
				if h := reply.Header; h.Get("X-Tally-Delay") != "900ms" || h.Get("Retry-After") != "3" {
					t.Errorf("%s: got the headers %v, want a delay of 900ms and a retry after 3 s", request, h)
				}
				if got := busy.refused.Swap(0); got != 1 {
					t.Errorf("%s was sent %d times, want once", request, got)
				}
			}
		})
	}
}

// busyNode is ready, but refuses each request as if it had waited for its whole timeout.
type busyNode struct{ refused atomic.Int64 }

func (n *busyNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/readyz" {
		return
	}
	n.refused.Add(1)
	w.Header().Set("X-Tally-Delay", r.Header.Get("X-Tally-Timeout"))
	w.Header().Set("Retry-After", "3")
	w.WriteHeader(http.StatusServiceUnavailable)
	_, _ = io.WriteString(w, `{"code":"overloaded","definite":true}`)
}
