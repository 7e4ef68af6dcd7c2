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
		c.refresh(refreshInterval)
		return
	case f.refusal == nil && ctx.Err() == context.Canceled:
		return // the caller cancelled, which says nothing about the endpoint
	case f.refusal == nil:
		c.endpoints.failed(to, f)
	case f.refusal.Code != counter.RateLimited && isTemporary(f.refusal.Code):
		c.endpoints.failed(to, f)
		c.endpoints.leads(f.refusal.Leader)
	default:
		c.endpoints.answered(to)
		return
	}
	c.refresh(refreshAfterFailure)
}

// refresh asks a node for the members and the leader in the background. It does nothing if a
// refresh is in progress or ended less than age ago.
func (c *Client) refresh(age time.Duration) {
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
		c.refreshNow()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.refreshing, c.refreshed = false, time.Now()
	})
}

// refreshNow makes one attempt to fetch the members. If it fails, the client keeps its endpoints.
// It always fails for users, who may not find the nodes.
func (c *Client) refreshNow() {
	to, _ := c.endpoints.pick()
	cluster, f := c.ask(to)
	if f == nil {
		c.endpoints.learn(cluster)
	} else if f.refusal == nil && c.life.Err() == nil {
		c.endpoints.failed(to, f)
	}
	c.addMembers() // also after a failure: the only known node may be down
}

// ask returns the members that a node knows. It prefers /v1/cluster, which only admins may read,
// because nodes of 0.11.0 have no /v1/nodes.
func (c *Client) ask(to *endpoint) (counter.Cluster, *failure) {
	if !c.noAdmin.Load() {
		cluster, f := c.askAt(to, "/v1/cluster")
		if f == nil || f.refusal == nil || f.refusal.Code != counter.Forbidden {
			return cluster, f
		}
		c.noAdmin.Store(true)
	}
	return c.askAt(to, "/v1/nodes")
}

func (c *Client) askAt(to *endpoint, path string) (cluster counter.Cluster, _ *failure) {
	r := &request{method: http.MethodGet, path: path, decode: func(r *reply) (err error) {
		cluster, err = decodeCluster(r.body)
		return err
	}}
	return cluster, c.attempt(c.life, to, r)
}

// addMembers adds the members whose URLs lead to a node of the same cluster. An advertised URL may
// be unreachable from the client or lead to another cluster, such as http://127.0.0.1:8101 behind a
// forwarded port. addMembers also asks an unreachable leader, so that pick prefers it again once it
// answers.
func (c *Client) addMembers() {
	var asking sync.WaitGroup
	probed, clusterID := c.endpoints.toProbe()
	for _, one := range probed {
		asking.Go(func() {
			// A new cluster has no ID for a moment.
			if other, f := c.ask(one); f == nil && (clusterID == "" || other.ClusterID == clusterID) {
				c.endpoints.answered(one)
				c.endpoints.add(one)
			}
		})
	}
	asking.Wait()
}
