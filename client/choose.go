package client

import (
	"net/http"
	"slices"
	"time"

	"tally/counter"
)

const (
	// lostTime is how long a cluster has no leader before it counts as lost. Elections take less time.
	lostTime = 5 * time.Second
	// switchTime is how long the configured endpoints must lead elsewhere while home is ready. One
	// stray node behind a load balancer must not move the client.
	switchTime = time.Second
)

// view is what calls and probes have shown about the nodes.
type view struct {
	list    []*endpoint
	given   []*endpoint // the configured ones, with which list begins; never changed
	gateway bool        // none of them is a member, so calls stay with them while they answer
	leader  string      // its URL, "" if unknown
	next    int         // index at which the search for another endpoint starts
	rival   *rival
}

// rival is another cluster that has answered, and may have replaced home.
type rival struct {
	id       string
	at       *endpoint
	restored bool        // from home
	since    time.Time   // of the first probes
	answers  []readiness // of all endpoints to the last probes
	refuted  bool        // home has since made a change at a configured endpoint
}

// choice says where requests go.
type choice struct {
	cluster verdict
	usable  []*endpoint // all, or only the configured ones
	call    *endpoint   // the leader if possible, which need not forward
	watch   *endpoint   // any node has all events, which spares the leader
}

type verdict int

const (
	stay verdict = iota
	undecided
	move // to the rival
)

// choose chooses the cluster and the endpoints. It changes nothing, and reads no clock. If all
// endpoints have failed recently, it takes the one whose backoff ends first.
func choose(v view, now time.Time) choice {
	c := choice{cluster: v.rival.verdict(now), usable: v.usable(now)}
	for i := range c.usable {
		one := c.usable[(v.next+i)%len(c.usable)]
		if c.watch == nil || c.watch.avoidUntil.After(now) && c.watch.avoidUntil.After(one.avoidUntil) {
			c.watch = one
		}
	}
	c.call = c.watch
	// Other nodes may still reach a leader that the client cannot reach.
	if leader := v.find(v.leader); slices.Contains(c.usable, leader) && leader.works(now) {
		c.call = leader
	}
	return c
}

func (v *view) usable(now time.Time) []*endpoint {
	elsewhere := true
	for _, one := range v.given {
		answers := one.refusal == counter.WrongCluster || one.refusal == counter.Overloaded || one.refusal == counter.RankingNotReady
		if v.gateway && (answers || one.works(now)) {
			return v.given
		}
		elsewhere = elsewhere && one.refusal == counter.WrongCluster
	}
	if elsewhere { // the client is about to move
		return v.given
	}
	return v.list
}

func (h *health) works(now time.Time) bool { return !h.unreachable && !h.avoidUntil.After(now) }

// verdict is move if other clusters have taken all configured endpoints, or if home is lost and the
// rival was restored from it. An outage alone never moves a client to an unrelated cluster.
func (r *rival) verdict(now time.Time) verdict {
	if r == nil || r.refuted {
		return stay
	}
	taken, alive := r.at.given, false
	for _, answer := range r.answers {
		own := answer.id != "" && !answer.foreign
		ready := own && answer.status == http.StatusOK
		if ready && (answer.at.given || !r.at.given) { // a discovered member does not outweigh a configured endpoint
			return stay
		}
		alive = alive || ready
		if answer.at.given && !answer.foreign && (own || answer.at != r.at) {
			taken = false
		}
	}
	switch age := now.Sub(r.since); {
	case r.answers == nil:
		return undecided
	case !taken && !r.restored:
		return stay
	case taken && (!alive || age >= switchTime), age >= lostTime:
		return move
	}
	return undecided
}
