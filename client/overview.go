package client

import (
	"context"
	"encoding/json"
	"net/http"

	"tally/counter"
)

// Overview returns the resources and the traffic of the nodes. It needs the role admin.
func (c *Client) Overview(ctx context.Context) (counter.Overview, error) {
	var overview counter.Overview
	decode := func(r *reply) error { return json.Unmarshal(r.body, &overview) }
	err := c.do(ctx, &request{method: http.MethodGet, path: "/v1/cluster/overview", decode: decode})
	return overview, err
}
