package client

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tally/counter"
)

// clusterHeader names the cluster of a node in its replies: "ID", or "ID; restored" if the cluster
// began with the data of another one. A node refuses a request that names another cluster.
// If its data comes from that one, the refusal has "ID; restored from OTHER".
const clusterHeader = "X-Tally-Cluster"

// A survey asks all endpoints every surveyPause. After surveyTime without a leader, a cluster
// counts as lost: elections take less time.
const (
	surveyTime    = 5 * time.Second
	surveyPause   = 250 * time.Millisecond
	surveyTimeout = time.Second // for one endpoint
	// switchTime is how long the configured endpoints must lead elsewhere while home is ready. One
	// stray node behind a load balancer must not move the client.
	switchTime = time.Second
)

// home is the one cluster that a client uses, even if its endpoints lead to several. It is the
// first cluster that answers. The client moves only to a cluster that has replaced its home.
type home struct {
	id        atomic.Pointer[string] // nil until a cluster has answered
	served    atomic.Bool            // home has made a change at a configured endpoint since the survey began
	surveying atomic.Bool
}

// origin is the cluster that a reply names. Its id is "" if the reply names none.
type origin struct {
	id     string
	source string // the cluster that the request has named, if this one was restored from it
}

func originOf(response *http.Response) origin {
	id, more, _ := strings.Cut(response.Header.Get(clusterHeader), ";")
	_, source, _ := strings.Cut(more, "restored from ")
	return origin{id: id, source: source}
}

// nameHome makes the nodes of other clusters refuse the request. A client with one endpoint has no
// choice, and uses the cluster that answers there.
func (c *Client) nameHome(to *endpoint, request *http.Request) {
	if id := c.home.id.Load(); id != nil && !c.isOnly(to) {
		request.Header[clusterHeader] = []string{*id}
	}
}

func (c *Client) isOnly(to *endpoint) bool { return to.given && c.endpoints.count() == 1 }

// checkHome returns a failure, and closes the response, if another cluster has sent it. times is
// how often the request was transmitted.
func (c *Client) checkHome(ctx context.Context, to *endpoint, r *request, response *http.Response, times int32) *failure {
	from := originOf(response)
	if from.id == "" {
		return nil
	}
	if response.StatusCode < 500 && c.home.id.Load() == nil {
		c.home.id.CompareAndSwap(nil, new(from.id))
	}
	id := c.home.id.Load()
	refused := response.StatusCode == http.StatusMisdirectedRequest
	switch {
	case id == nil:
		return nil
	case *id == from.id:
		if to.given && r.changes && response.StatusCode == http.StatusOK {
			c.home.served.Store(true)
		}
		return nil
	case !refused && c.isOnly(to):
		c.home.id.Store(new(from.id))
		return nil
	}
	_ = response.Body.Close()
	c.beginSurvey(ctx, to, from)
	refusal := counter.Errorf(counter.WrongCluster, "%s belongs to cluster %s, but this client uses cluster %s; give it the endpoints of one cluster", to.url, from.id, *id)
	// A proxy may have dropped the header of the request, so that the node did not refuse it.
	return &failure{err: refusal, refusal: refusal, definite: !r.changes || refused && times <= 1}
}

// beginSurvey finds out in the background whether other, which has answered at an endpoint, has
// replaced home. Calls keep retrying meanwhile.
func (c *Client) beginSurvey(ctx context.Context, at *endpoint, other origin) {
	id := *c.home.id.Load()
	if other.id == id || !at.given && other.source != id || c.home.surveying.Swap(true) {
		return
	}
	c.home.served.Store(false)
	c.inBackground(func() {
		defer c.home.surveying.Store(false)
		if !c.isReplaced(c.withValuesOf(c.life, ctx), at, other.source == id) {
			sleep(c.life, refreshAfterFailure)
			return
		}
		c.mu.Lock()
		c.refreshed = time.Time{} // the next call looks for the new members
		c.mu.Unlock()
		c.home.id.Store(&other.id)
		c.endpoints.moved(at)
	})
}

// isReplaced reports whether the cluster at an endpoint has replaced home. That is so if other
// clusters have taken all configured endpoints, or if home is lost and the cluster was restored from
// it. An outage alone never moves a client to an unrelated cluster.
func (c *Client) isReplaced(ctx context.Context, at *endpoint, restored bool) bool {
	for began := time.Now(); time.Since(began) < surveyTime; {
		taken, alive := at.given, false
		for _, answer := range c.probeAll(ctx, c.endpoints.startingAt(at)) {
			own := answer.id != "" && !answer.foreign
			ready := own && answer.status == http.StatusOK
			if ready && (answer.at.given || !at.given) { // a discovered member does not outweigh a configured endpoint
				return false
			}
			alive = alive || ready
			if answer.at.given && !answer.foreign && (own || answer.at != at) {
				taken = false
			}
		}
		switch {
		case ctx.Err() != nil, c.home.served.Load(), !taken && !restored:
			return false
		case taken && (!alive || time.Since(began) >= switchTime):
			return true
		}
		sleep(ctx, surveyPause)
	}
	return restored && ctx.Err() == nil && !c.home.served.Load()
}

// readiness is the answer of an endpoint to a probe.
type readiness struct {
	origin
	at      *endpoint
	status  int  // 0 if there is no answer
	foreign bool // it names another cluster than home
}

func (c *Client) probeAll(ctx context.Context, list []*endpoint) []readiness {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	answers := make([]readiness, len(list))
	var asking sync.WaitGroup
	for i, one := range list {
		asking.Go(func() {
			answers[i] = c.probe(ctx, one)
		})
	}
	asking.Wait()
	return answers
}

// probe asks which cluster is at an endpoint, and whether it is ready.
func (c *Client) probe(ctx context.Context, at *endpoint) readiness {
	answer := c.probeWith(ctx, at, &request{method: http.MethodGet, path: "/readyz", token: new("")})
	if answer.id != "" || answer.status == 0 || answer.status >= 500 || !c.config.discovery {
		return answer
	}
	// A gateway may answer /readyz itself, or pass only the API.
	second := c.probeWith(ctx, at, &request{method: http.MethodGet, path: "/v1/nodes"})
	if second.status == http.StatusNotFound { // a node of 0.11.0
		return answer
	}
	if second.id != "" && second.status == http.StatusForbidden { // a node has answered a user
		second.status = http.StatusOK
	}
	return second
}

func (c *Client) probeWith(ctx context.Context, at *endpoint, r *request) readiness {
	request, err := c.newRequest(new(trace).in(ctx), at, r)
	if err != nil {
		return readiness{at: at}
	}
	c.nameHome(at, request)
	response, err := c.http.Do(request)
	if err != nil {
		return readiness{at: at}
	}
	defer func() { _ = response.Body.Close() }()
	_, _ = readBounded(response.Body, replyBytesMax) // so that the connection is reused
	from, id := originOf(response), c.home.id.Load()
	return readiness{origin: from, at: at, status: response.StatusCode, foreign: from.id != "" && id != nil && from.id != *id}
}

// moved forgets the members and the leader of the previous cluster, and wakes the waiting calls.
// They prefer the endpoint at which the new cluster has answered, until its leader is known.
func (e *endpoints) moved(at *endpoint) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.cluster, e.leader = counter.Cluster{}, at.url
	e.list = slices.DeleteFunc(e.list, func(one *endpoint) bool { return !one.given && one != at })
	for _, one := range e.list {
		one.refusal = ""
	}
	at.health = health{}
	e.notifyLocked()
}
