package client

import (
	"context"
	"encoding/json"
	"net/http"

	"tally/counter"
	"tally/internal/monitoring/inspect"
)

// Overview returns the resources and the traffic of the nodes. It needs the role admin.
func (c *Client) Overview(ctx context.Context) (counter.Overview, error) {
	var overview counter.Overview
	err := c.Inspect(ctx, inspect.Request{Path: "/v1/cluster/overview", Response: &overview})
	return overview, err
}

// Inspect is for the commands of this module. Its argument has an internal type.
func (c *Client) Inspect(ctx context.Context, q inspect.Request) error {
	decode := func(r *reply) error { return json.Unmarshal(r.body, q.Response) }
	return c.do(ctx, &request{method: http.MethodGet, path: q.Path, decode: decode})
}
