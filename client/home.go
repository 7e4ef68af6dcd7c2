package client

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"tally/counter"
)

// clusterHeader names the cluster of a node in its replies: "ID", or "ID; restored" if the cluster
// began with the data of another one. A node refuses a request that names another cluster.
// If its data comes from that one, the refusal has "ID; restored from OTHER".
const clusterHeader = "X-Tally-Cluster"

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
	if id := c.endpoints.home.Load(); id != nil && !c.isOnly(to) {
		request.Header[clusterHeader] = []string{*id}
	}
}

func (c *Client) isOnly(to *endpoint) bool { return to.given && c.endpoints.count() == 1 }

// checkHome returns a failure, and closes the response, if another cluster has sent it. times is
// how often the request was transmitted.
func (c *Client) checkHome(to *endpoint, r *request, response *http.Response, times int32) *failure {
	from := originOf(response)
	if from.id == "" {
		return nil
	}
	if response.StatusCode < 500 && c.endpoints.home.Load() == nil {
		c.endpoints.home.CompareAndSwap(nil, new(from.id))
	}
	id := c.endpoints.home.Load()
	refused := response.StatusCode == http.StatusMisdirectedRequest
	switch {
	case id == nil:
		return nil
	case *id == from.id:
		if to.given && r.changes && response.StatusCode == http.StatusOK {
			c.endpoints.refuteRival()
		}
		return nil
	case !refused && c.isOnly(to):
		c.endpoints.home.Store(new(from.id))
		return nil
	}
	_ = response.Body.Close()
	if c.endpoints.suspect(to, from) {
		c.prober.start(checkEndpoints)
	}
	refusal := counter.Errorf(counter.WrongCluster, "%s belongs to cluster %s, but this client uses cluster %s; give it the endpoints of one cluster", to.url, from.id, *id)
	// A proxy may have dropped the header of the request, so that the node did not refuse it.
	return &failure{err: refusal, refusal: refusal, definite: !r.changes || refused && times <= 1}
}

// suspect records that another cluster has answered, and reports whether there is a rival to check.
func (e *endpoints) suspect(at *endpoint, other origin) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	id := *e.home.Load()
	restored := other.source == id
	if e.rival == nil && other.id != id && (at.given || restored) && time.Since(e.stayed) >= refreshAfterFailure {
		e.rival = &rival{id: other.id, at: at, restored: restored}
	}
	return e.rival != nil
}

func (e *endpoints) refuteRival() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.rival != nil {
		e.rival.refuted = true
	}
}

// toCheck returns the configured endpoints, or all of them if there is a rival.
func (e *endpoints) toCheck() ([]*endpoint, *rival) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.rival == nil {
		return e.given, nil
	}
	e.rival.since = cmp.Or(e.rival.since, time.Now())
	return slices.Clone(e.list), e.rival
}

// settle records the answers for a result of toCheck, and acts on the verdict.
func (e *endpoints) settle(answers []readiness, r *rival) verdict {
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.notifyLocked()
	e.checked, e.awaited = time.Now(), time.Time{}
	for _, answer := range answers[:len(e.given)] {
		switch one := answer.at; {
		case answer.foreign:
			one.refusal = counter.WrongCluster
		case answer.status != http.StatusOK && answer.status != http.StatusTooManyRequests: // a gateway's rate limit is no outage
			one.unreachable, one.refusal = true, ""
		case one.unreachable || one.refusal == counter.WrongCluster:
			one.health = health{}
		}
	}
	if r == nil {
		return stay
	}
	r.answers = answers
	v := choose(e.view, time.Now()).cluster
	if v == stay {
		e.rival, e.stayed = nil, time.Now()
	}
	if v == move {
		e.moveLocked(r)
	}
	return v
}

// moveLocked makes the rival home. Calls prefer its endpoint until its leader is known.
func (e *endpoints) moveLocked(to *rival) {
	e.home.Store(&to.id)
	e.cluster, e.leader, e.rival = counter.Cluster{}, to.at.url, nil
	e.list = slices.DeleteFunc(e.list, func(one *endpoint) bool { return !one.given && one != to.at })
	for _, one := range e.list {
		one.refusal = ""
	}
	to.at.health = health{}
}
