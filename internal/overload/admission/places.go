package admission

import (
	"context"
	"math"
	"time"

	"tally/counter"
)

const (
	// A node has placesMin places, plus those that were freed in about the last placesWindow.
	placesMin    = 1024
	placesWindow = 250 * time.Millisecond
	placesMax    = 8192
	// A node that was quiet has freed few places, whatever the cluster can do. So services get placesMax
	// for the first burstTime of a burst. A crowd does not, because a gift would wait behind it in the log.
	burstTime = 250 * time.Millisecond
	// placesReserved is how many places a queue can take even if other queues hold all.
	placesReserved = 32

	// A bulk request has few places for its many proposals, and a leader with too many proposals refuses
	// every caller. So a queue may have the leader's limit divided by proposalsParts. Five nodes fit then.
	proposalsParts = 6
	// queueProposalsMin keeps the throughput of distant nodes. One such queue fits the default limit.
	queueProposalsMin = 12_000

	// A request that took stalledAfter has waited for something like an election. It says nothing about
	// what the cluster can do.
	stalledAfter = time.Second
	// latencySamples is about how many requests make up the average latency.
	latencySamples = 64
)

// places bounds the requests that wait for the cluster. Controller.mu guards it.
type places struct {
	least   int           // placesMin, except in tests
	burst   time.Duration // burstTime, except in tests
	quietAt time.Time     // when a request last began at once, with few others
	held    int
	freed   float64       // decays with placesWindow
	freedAt time.Time     // up to which freed has decayed
	latency time.Duration // moving average of how long a place is held

	proposalsMax int // a queue with so many proposals begins no more requests
}

func (p *places) limit() int { return min(p.least+int(p.freed), placesMax) }

func (p *places) hasRoom(q *queue) bool {
	if q.proposals >= p.proposalsMax {
		return false
	}
	if p.held < p.least || q.held < placesReserved {
		return true
	}
	now := time.Now()
	if q.mayBurst && now.Sub(p.quietAt) < p.burst {
		return p.held < placesMax
	}
	p.decay(now)
	return p.held < p.limit()
}

// beganAtOnce records that a request has begun without waiting, and without a crowd.
func (p *places) beganAtOnce(now time.Time) {
	if p.held < p.least/2 {
		p.quietAt = now
	}
}

// needed returns how much time a request should have left when it begins.
func (p *places) needed() time.Duration { return 2 * p.latency }

func (p *places) take(q *queue, d demand) {
	p.held += d.cost
	q.held += d.cost
	q.proposals += d.proposals
}

func (p *places) free(place Place, now time.Time) {
	p.held -= place.demand.cost
	place.queue.held -= place.demand.cost
	place.queue.proposals -= place.demand.proposals
	if place.ctx.Err() != nil { // it began too late, and the cluster may still be working on it
		place.queue.newest = newestAfterLoss
		return
	}
	if took := now.Sub(place.since); took < stalledAfter {
		p.decay(now)
		p.freed += float64(place.demand.cost)
		p.latency += (took - p.latency) / latencySamples
	}
}

func (p *places) decay(now time.Time) {
	if passed := now.Sub(p.freedAt); passed >= time.Millisecond {
		p.freed *= math.Exp(-float64(passed) / float64(placesWindow))
		p.freedAt = now
	}
}

// Place is what a request holds while it waits for the cluster. The zero value holds nothing.
type Place struct {
	ctx     *placeContext
	request Request
	queue   *queue
	demand  demand
	since   time.Time
	waited  time.Duration // in the queue
}

// Context returns the context for the call of the cluster, given the one that was passed to Begin.
func (p Place) Context(request context.Context) context.Context {
	if p.ctx == nil {
		return request
	}
	return p.ctx
}

// Explain replaces no_leader with overloaded if the request has spent most of its time in the queue,
// and ran out of time on its way to a known leader. Both are definite. Any other err, or nil, stays.
// If the cluster is overloaded, that counts as a refusal of the request's queue.
func (p Place) Explain(err *counter.Error) *counter.Error {
	if err != nil && err.Code == counter.Overloaded && p.queue != nil {
		p.queue.metrics.refused.Inc()
	}
	isLate := p.waited > 0 && p.ctx.Err() != nil && p.waited > time.Since(p.since)
	if isLate && err != nil && err.Code == counter.NoLeader && err.Leader != nil {
		return refuseForLoad(p.queue, p.waited)
	}
	return err
}

// Release lets other requests begin, and waits until the response may be written. Call it once, before
// cancelling the request's context.
func (p Place) Release() {
	if p.ctx == nil {
		return
	}
	c, now := p.ctx.controller, time.Now()
	c.loads.remove(p.request)
	c.mu.Lock()
	c.places.free(p, now)
	c.serveLocked(now)
	c.mu.Unlock()
	if !p.ctx.resumed.Load() {
		Resume(p.ctx)
	}
}
