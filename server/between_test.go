package server_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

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
		const change = `{"operations":[{"op":"increase","group":"g","counters":{"a":1}}]}`
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/v1/bulk", strings.NewReader(`{"changes":[`+change+","+change+"]}"))
		request.Header.Set("Content-Type", "application/json")
		response := httptest.NewRecorder()
		c.WaitLeader().Process().Handler().ServeHTTP(response, request)
		if strings.Count(response.Body.String(), "refused by the hook") != 2 {
			t.Errorf("the response is %s", response.Body)
		}
	})
}
