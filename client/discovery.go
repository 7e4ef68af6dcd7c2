package client

import (
	"context"
	"net/http"
	"sync"
	"time"

	"tally/counter"
)

// Minimum intervals between refreshes of the member list.
const (
	refreshInterval     = 30 * time.Second
	refreshAfterFailure = time.Second
)

// note records the result of an attempt: whether the endpoint works, and which node is the leader.
func (c *Client) note(ctx context.Context, to *endpoint, f *failure) {
	switch {
	case f == nil:
		c.endpoints.answered(to)
		c.refresh(ctx, refreshInterval)
		return
	case f.local, f.refusal == nil && ctx.Err() == context.Canceled:
		return // this says nothing about the endpoint
	case f.refusal == nil:
		c.endpoints.failed(to, f)
	case f.refusal.Code != counter.RateLimited && isTemporary(f.refusal.Code):
		c.endpoints.failed(to, f)
		c.endpoints.leads(f.refusal.Leader)
	default:
		c.endpoints.answered(to)
		return
	}
	c.refresh(ctx, refreshAfterFailure)
}

// refresh asks a node for the members and the leader in the background. It does nothing if a
// refresh is in progress or ended less than age ago.
func (c *Client) refresh(ctx context.Context, age time.Duration) {
	if !c.config.discovery {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.refreshing || time.Since(c.refreshed) < age {
		return
	}
	c.refreshing = true
	c.background.Go(func() {
		c.refreshNow(c.withValuesOf(c.life, ctx))
		c.mu.Lock()
		defer c.mu.Unlock()
		c.refreshing, c.refreshed = false, time.Now()
	})
}

// refreshNow makes one attempt to fetch the members. If it fails, the client keeps its endpoints.
// It always fails for users, who may not find the nodes.
func (c *Client) refreshNow(ctx context.Context) {
	to, _ := c.endpoints.pick()
	cluster, f := c.ask(ctx, to)
	if f == nil {
		c.endpoints.learn(cluster)
		if to.given {
			c.endpoints.confirm()
		}
	} else if f.refusal == nil && !f.local && ctx.Err() == nil {
		c.endpoints.failed(to, f)
	}
	c.addMembers(ctx) // also after a failure: the only known node may be down
}

// ask returns the members that a node knows. ctx has the values of the call that has caused the
// question. If that caller may not find the nodes, ask tries without these values: many programs
// then use a token of their own.
func (c *Client) ask(ctx context.Context, to *endpoint) (cluster counter.Cluster, f *failure) {
	cluster, f = c.askAs(ctx, to)
	denied := f != nil && (f.local || f.status == http.StatusUnauthorized || f.status == http.StatusForbidden)
	if !denied || !c.config.hasPlugins() || c.needsCaller.Load() {
		return cluster, f
	}
	defer func() {
		if recover() != nil { // a plugged function has asserted the type of a missing value
			c.needsCaller.Store(true)
		}
	}()
	if own, failed := c.askAs(c.life, to); failed == nil {
		return own, nil
	}
	return cluster, f
}

// askAs asks with the credentials for ctx. It prefers /v1/cluster, which only admins may read,
// because nodes of 0.11.0 have no /v1/nodes.
func (c *Client) askAs(ctx context.Context, to *endpoint) (counter.Cluster, *failure) {
	if !c.noAdmin.Load() {
		cluster, f := c.askAt(ctx, to, "/v1/cluster")
		if f == nil || f.refusal == nil || f.refusal.Code != counter.Forbidden {
			return cluster, f
		}
		c.noAdmin.Store(true)
	}
	return c.askAt(ctx, to, "/v1/nodes")
}

func (c *Client) askAt(ctx context.Context, to *endpoint, path string) (cluster counter.Cluster, _ *failure) {
	r := &request{method: http.MethodGet, path: path, decode: func(r *reply) (err error) {
		cluster, err = decodeCluster(r.body)
		return err
	}}
	return cluster, c.attempt(ctx, to, r)
}

// addMembers adds the members whose URLs lead to a node of the same cluster. An advertised URL may
// be unreachable from the client or lead to another cluster, such as http://127.0.0.1:8101 behind a
// forwarded port. addMembers also asks an unreachable leader, so that pick prefers it again once it
// answers.
func (c *Client) addMembers(ctx context.Context) {
	var asking sync.WaitGroup
	probed, clusterID := c.endpoints.toProbe()
	for _, one := range probed {
		asking.Go(func() {
			// A new cluster has no ID for a moment.
			if other, f := c.ask(ctx, one); f == nil && (clusterID == "" || other.ClusterID == clusterID) {
				c.endpoints.answered(one)
				c.endpoints.add(one)
			}
		})
	}
	asking.Wait()
}
