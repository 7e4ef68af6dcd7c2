package httpapi_test

import (
	"strings"
	"testing"

	"tally/counter"
	"tally/httpapi"
	"tally/service"
)

// A program's backend has only the released methods. The handler makes its own service for it.
func TestReleasedBackend(t *testing.T) {
	a := newAPI(t, released, func(c *httpapi.Config) { c.RefuseGroups = []string{"x*"} })
	a.do("POST", "/v1/groups/g/increase", `{"counters":{"a":2},"hold":"h","ttl":"1h"}`).ok()
	a.get("/v1/groups/g/counters/a").has(200, 2)
	a.get("/v1/groups/x/counters").problem(counter.UnsupportedGroup)
	a.get("/v1/groups/g/holds/h").ok()
	a.get("/v1/groups/g/holds/other").problem(counter.HoldNotFound)
	if got := a.get("/v1/groups/g/watch?after=100").body; !strings.Contains(got, `"delta":2`) {
		t.Errorf("the watch got %s", got)
	}
	a.do("POST", "/v1/query", reads(`{"group":"g"}`)).problem(counter.RouteNotFound)
	a.get("/v1/rankings/rooms").problem(counter.RouteNotFound)
}

// With the methods for contributions, the adapter answers the queries that are a single read.
func TestReleasedBackendWithContributions(t *testing.T) {
	a := newAPI(t, func(c *httpapi.Config) {
		b := c.Backend.(*memory)
		c.Backend = struct {
			httpapi.Backend
			service.ContributionBackend
		}{b, b}
	})
	a.backend.give("room:1", map[string]int64{"a": 1})
	for _, part := range []string{`{"group":"room:1"}`, `{"group":"room:1","user":"ann"}`, `{"group":"room:1","contributors":"a"}`, `{"ranking":"rooms"}`, `{"ranking":"none"}`} {
		whole := newAPI(t, func(c *httpapi.Config) { c.Backend = a.backend })
		a.do("POST", "/v1/query", reads(part)).is(200, whole.do("POST", "/v1/query", reads(part)).body)
	}
	a.do("POST", "/v1/query", reads(`{"group":"a"}`, `{"group":"b"}`)).problem(counter.RouteNotFound)
}
