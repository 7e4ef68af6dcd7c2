package client

import (
	"context"
	"net/http"
	"net/url"

	"tally/counter"
	"tally/internal/encoding/opjson"
)

// Cluster returns the status of the cluster and its members, as one node sees them.
func (c *Client) Cluster(ctx context.Context) (counter.Cluster, error) {
	return c.cluster(ctx, &request{method: http.MethodGet, path: "/v1/cluster"})
}

// AddMember adds a running node to the cluster, or changes its address or suffrage. It returns the
// new state of the cluster.
//
// Changes of the cluster have no idempotency key. So the client does not retry one that may have
// been made, and returns counter.OutcomeUnknown. Call Cluster to find out.
func (c *Client) AddMember(ctx context.Context, member counter.NewMember) (counter.Cluster, error) {
	if err := counter.CheckNodeID(member.ID); err != nil {
		return counter.Cluster{}, invalid(err)
	}
	body := opjson.AppendString([]byte(`{"id":`), member.ID)
	body = opjson.AppendString(append(body, `,"peerAddr":`...), member.PeerAddr)
	if !member.Voter {
		body = append(body, `,"voter":false`...)
	}
	return c.cluster(ctx, &request{method: http.MethodPost, path: "/v1/cluster/members", body: append(body, '}'), changes: true})
}

// RemoveMember removes a member and returns the new state of the cluster. See [Client.AddMember]
// about counter.OutcomeUnknown.
func (c *Client) RemoveMember(ctx context.Context, id string) (counter.Cluster, error) {
	if err := counter.CheckNodeID(id); err != nil {
		return counter.Cluster{}, invalid(err)
	}
	return c.cluster(ctx, &request{method: http.MethodDelete, path: "/v1/cluster/members/" + url.PathEscape(id), changes: true})
}

// TransferLeadership makes the member the leader, or any other voter if id is "". It returns the
// new state of the cluster. See [Client.AddMember] about counter.OutcomeUnknown.
func (c *Client) TransferLeadership(ctx context.Context, id string) (counter.Cluster, error) {
	r := &request{method: http.MethodPost, path: "/v1/cluster/leader", changes: true}
	if id != "" {
		if err := counter.CheckNodeID(id); err != nil {
			return counter.Cluster{}, invalid(err)
		}
		r.body = append(opjson.AppendString([]byte(`{"id":`), id), '}')
	}
	return c.cluster(ctx, r)
}

// ChangeLevel raises the cluster's level to the highest one that all members support. If hold is
// true, it instead keeps the current level until the next call. It returns the new state of the
// cluster.
func (c *Client) ChangeLevel(ctx context.Context, hold bool) (counter.Cluster, error) {
	r := &request{method: http.MethodPost, path: "/v1/cluster/level", changes: true}
	if hold {
		r.body = []byte(`{"hold":true}`)
	}
	return c.cluster(ctx, r)
}

// cluster sends a request whose reply is the cluster, and updates the endpoints.
func (c *Client) cluster(ctx context.Context, r *request) (cluster counter.Cluster, err error) {
	r.decode = func(r *reply) (err error) {
		cluster, err = decodeCluster(r.body)
		return err
	}
	if err = c.do(ctx, r); err == nil {
		c.endpoints.learn(cluster, false)
		if c.config.discovery {
			c.prober.start(addMembers)
		}
	}
	return cluster, err
}
