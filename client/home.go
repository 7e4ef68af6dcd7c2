package client

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tally/counter"
)

// clusterHeader names the cluster of a node in its replies: "ID", or "ID; restored" if the cluster
// began with the data of another one. A node refuses a request that names another cluster.
const clusterHeader = "X-Tally-Cluster"

// A survey asks all endpoints every surveyPause. After surveyTime without a leader, a cluster
// counts as lost: elections take less time.
const (
	surveyTime    = 5 * time.Second
	surveyPause   = 250 * time.Millisecond
	surveyTimeout = time.Second // for one endpoint
)

// home is the one cluster that a client uses, even if its endpoints lead to several. It is the
// first cluster that answers. The client moves only to a cluster that has replaced its home.
type home struct {
	id        atomic.Pointer[string] // nil until a cluster has answered
	served    atomic.Bool            // home has made a change since the survey began
	surveying atomic.Bool
}

// origin is the cluster that a reply names. Its id is "" if the reply names none.
type origin struct {
	id       string
	restored bool
}

func originOf(response *http.Response) origin {
	id, more, _ := strings.Cut(response.Header.Get(clusterHeader), ";")
	return origin{id: id, restored: strings.Contains(more, "restored")}
}

// nameHome makes the nodes of other clusters refuse the request. A client with one endpoint has no
// choice, and uses the cluster that answers there.
func (c *Client) nameHome(request *http.Request) {
	if id := c.home.id.Load(); id != nil && c.endpoints.count() > 1 {
		request.Header[clusterHeader] = []string{*id}
	}
}

// checkHome returns a failure, and closes the response, if another cluster has sent it. times is
// how often the request was transmitted.
func (c *Client) checkHome(to *endpoint, r *request, response *http.Response, times int32) *failure {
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
		if r.changes && response.StatusCode == http.StatusOK {
			c.home.served.Store(true)
		}
		return nil
	case !refused && c.endpoints.count() == 1:
		c.home.id.Store(new(from.id))
		return nil
	}
	_ = response.Body.Close()
	c.beginSurvey(to, from)
	refusal := counter.Errorf(counter.WrongCluster, "%s belongs to cluster %s, but this client uses cluster %s; give it the endpoints of one cluster", to.url, from.id, *id)
	// A proxy may have dropped the header of the request, so that the node did not refuse it.
	return &failure{err: refusal, refusal: refusal, definite: !r.changes || refused && times <= 1}
}

// beginSurvey finds out in the background whether other, which has answered at an endpoint, has
// replaced home. Calls keep retrying meanwhile.
func (c *Client) beginSurvey(at *endpoint, other origin) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.home.surveying.Swap(true) {
		return
	}
	c.home.served.Store(false)
	c.background.Go(func() {
		defer c.home.surveying.Store(false)
		if c.isReplaced(at, other) {
			c.home.id.Store(&other.id)
			c.endpoints.moved(at)
			return
		}
		sleep(c.life, refreshAfterFailure)
	})
}

// isReplaced reports whether other has replaced home. That is so if other clusters have taken all
// configured endpoints, or if home is lost and other was restored. An outage alone never moves a
// client to an unrelated cluster.
func (c *Client) isReplaced(at *endpoint, other origin) bool {
	id := *c.home.id.Load()
	for end := time.Now().Add(surveyTime); time.Now().Before(end); {
		list := c.endpoints.startingAt(at)
		taken := true
		for i, answer := range c.askReady(list) {
			if answer.id == id && answer.ready {
				return false
			}
			foreign := answer.id != "" || list[i] == at
			taken = taken && answer.id != id && (foreign || !list[i].given)
		}
		if taken && c.life.Err() == nil && !c.home.served.Load() {
			return true
		}
		if !sleep(c.life, surveyPause) || c.home.served.Load() {
			return false
		}
	}
	return other.restored
}

// readiness is the answer of an endpoint to GET /readyz. It is zero if there is none.
type readiness struct {
	origin
	ready bool
}

func (c *Client) askReady(list []*endpoint) []readiness {
	ctx, cancel := context.WithTimeout(c.life, surveyTimeout)
	defer cancel()
	answers := make([]readiness, len(list))
	var asking sync.WaitGroup
	for i, one := range list {
		asking.Go(func() {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, one.url+"/readyz", nil)
			if err != nil {
				return
			}
			if response, err := c.http.Do(request); err == nil {
				_ = response.Body.Close()
				answers[i] = readiness{originOf(response), response.StatusCode == http.StatusOK}
			}
		})
	}
	asking.Wait()
	return answers
}

// moved forgets the members and the leader of the previous cluster, and wakes the waiting calls.
// They prefer the endpoint at which the new cluster has answered, until its leader is known.
func (e *endpoints) moved(at *endpoint) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.cluster, e.leader = counter.Cluster{}, at.url
	at.failures, at.avoidUntil, at.unreachable = 0, time.Time{}, false
	e.notifyLocked()
}
