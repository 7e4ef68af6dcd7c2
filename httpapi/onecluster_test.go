package httpapi_test

import (
	"testing"

	"tally/counter"
	"tally/httpapi"
)

func TestRequestForAnotherClusterIsRefused(t *testing.T) {
	const increase = "/v1/groups/g/counters/a/increase"
	id := ""
	a := newAPI(t, func(c *httpapi.Config) { c.Origin = func() (string, bool) { return id, true } })
	a.do("POST", increase, "", "X-Tally-Cluster", "ours").problem(counter.NoLeader)
	if got := a.get("/livez").header["X-Tally-Cluster"]; got != nil {
		t.Errorf("a node without a cluster names %q", got)
	}

	id = "ours"
	refused := a.do("POST", increase, "", "X-Tally-Cluster", "theirs")
	if p := refused.problem(counter.WrongCluster); !p.Definite || refused.header.Get("X-Tally-Cluster") != "ours; restored" {
		t.Errorf("got %+v with %v", p, refused.header)
	}
	a.do("POST", increase, "", "X-Tally-Cluster", "ours").has(200, 1)
	a.do("POST", increase, "").has(200, 2)
}
