package server_test

import (
	"net/http"
	"testing"

	"tally/internal/testkit/clustertest"
)

// HAProxy checks with OPTIONS by default, and takes any 2xx for healthy.
func TestOptionsProbeFailsWithoutAQuorum(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		want := func(header map[string]string, path string, status int) {
			t.Helper()
			if reply := n.DoWith(header, http.MethodOptions, path, ""); reply.Status != status {
				t.Errorf("%s with %v: got %v, want %d", path, header, reply, status)
			}
		}
		c.WaitFor("readiness", func() bool { return n.Do(http.MethodGet, "/readyz/writes", "").OK() })
		want(nil, "/readyz", http.StatusNoContent)
		want(nil, "http://balancer/readyz/writes", http.StatusNoContent)

		c.Isolate(n)
		c.WaitFor("the loss of the quorum", func() bool { return n.LeaderID() == "" })
		want(nil, "/readyz", http.StatusServiceUnavailable)
		want(nil, "/readyz/writes", http.StatusServiceUnavailable)
		want(nil, "/livez", http.StatusNoContent)
		want(map[string]string{"Access-Control-Request-Method": "GET"}, "/readyz", http.StatusNoContent)
	})
}
