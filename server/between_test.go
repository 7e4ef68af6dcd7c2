package server_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

type refusingBackend struct{ httpapi.Backend }

func (refusingBackend) Propose(context.Context, *counter.Mutation) (counter.Result, error) {
	return counter.Result{}, counter.Errorf(counter.Forbidden, "refused by the hook")
}

func TestBulkPassesThroughTheHook(t *testing.T) {
	options := clustertest.Options{Configure: func(c *server.Config) {
		c.Between.Backend = func(b httpapi.Backend) httpapi.Backend { return refusingBackend{b} }
	}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		if body := postBulk(t, c, 2); strings.Count(body, "refused by the hook") != 2 {
			t.Errorf("the response is %s", body)
		}
	})
}

// distantBackend takes as long for a change as a cluster that spans a continent.
type distantBackend struct{ httpapi.Backend }

func (b distantBackend) Propose(ctx context.Context, m *counter.Mutation) (counter.Result, error) {
	time.Sleep(100 * time.Millisecond) // virtual
	return b.Backend.Propose(ctx, m)
}

// One after the other, the changes would exceed the timeout of their request.
func TestHookKeepsABulkTogether(t *testing.T) {
	options := clustertest.Options{Nodes: 1, Configure: func(c *server.Config) {
		c.Between.Backend = func(b httpapi.Backend) httpapi.Backend { return distantBackend{b} }
	}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		if applied := strings.Count(postBulk(t, c, 200), `"revision"`); applied != 200 {
			t.Errorf("%d of 200 changes were applied", applied)
		}
	})
}

// postBulk sends a bulk request to the leader, and returns the body of the response.
func postBulk(t *testing.T, c *clustertest.Cluster, changes int) string {
	t.Helper()
	const change = `{"operations":[{"op":"increase","group":"g","counters":{"a":1}}]}`
	body := `{"changes":[` + strings.Repeat(change+",", changes-1) + change + "]}"
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/v1/bulk", strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	c.WaitLeader().Process().Handler().ServeHTTP(response, request)
	return response.Body.String()
}
