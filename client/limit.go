package client

import (
	"cmp"
	"time"
)

// The load of a client is the number of its calls in flight, plus requestLoad for each request.
const (
	requestLoad  = 3
	limitInitial = 1024
	// limitMin keeps a small service going while others make the cluster slow.
	limitMin = 16
	// limitStep is added in each round trip that is on time. It matters most to small limits, so the
	// clients of one cluster approach equal shares.
	limitStep = 2
	// A round trip multiplies the load by at most growthMax. If it is late, the factor is between
	// cutMin and cutMax.
	growthMax      = 4
	cutMin, cutMax = 0.5, 0.8
	// The load may raise the latency to a quarter of an attempt's time, or by an eighth of its spare time,
	// within these bounds. Less makes Raft's batches small. The rest is for a cluster that suddenly slows down.
	delayMin, delayMax = 20 * time.Millisecond, 250 * time.Millisecond
)

// limiter estimates the load that a cluster can answer in time. By Little's law, the latency of a
// busy cluster is proportional to its load. If each client scales its load by target/latency,
// their sum fits, however many they are.
type limiter struct {
	limit   float64
	typical time.Duration // smoothed latency
	base    time.Duration // the latency that less load would not remove
}

// sample describes a request that has ended.
type sample struct {
	size      int // its own load
	load      int // of the client, when the request was sent
	loadAfter int // and when it ended
	latency   time.Duration
	allowed   time.Duration // the time limit of an attempt
}

// adapt moves the limit towards the load that a sample suggests.
func (l *limiter) adapt(s sample, p pressure) {
	load := max(s.load, s.loadAfter)
	// The weights of one round trip add up to 1. A quick request counts less, so that many stale
	// reads cannot hide slow changes.
	weight := float64(s.size) / float64(load) * min(1, float64(s.latency+1)/float64(l.typical+1))
	if p == served {
		l.measure(s, load, weight)
	}
	base := min(l.base, s.allowed*3/4)
	delay := min(max((s.allowed-base)/8, s.allowed/4-base, delayMin), delayMax)
	factor := float64(base+delay) / float64(s.latency+1)
	if p == congested {
		factor = cutMin
	}
	switch {
	case factor >= 1:
		fits := float64(s.load)*min(factor, growthMax) + limitStep
		l.limit += weight * max(fits-l.limit, 0)
	case load > limitMin: // a lone slow call says nothing about the load
		if l.typical > base+delay/2 { // this is no outlier, so the load must stop growing at once
			l.limit = min(l.limit, float64(max(s.load, load/2)))
		}
		fits := min(float64(s.load)*max(factor, cutMin), l.limit*cutMax)
		l.limit = max(l.limit-weight*(l.limit-fits), limitMin)
	}
}

// measure updates the latencies. If a small load is slow, the way may have become longer. But other
// clients can be the cause, so the base rises only a little until the limit is at its minimum.
func (l *limiter) measure(s sample, load int, weight float64) {
	l.typical, l.base = cmp.Or(l.typical, s.latency), cmp.Or(l.base, s.latency)
	l.typical += time.Duration(weight * float64(s.latency-l.typical))
	switch {
	case load > 2*limitMin:
	case l.limit > limitMin:
		l.base = max(l.base, s.allowed/4)
	default:
		l.base = l.typical
	}
	l.base = min(l.base, l.typical)
}
