package client

import "time"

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
	// limitedRounds is for how many round trips a client counts as limited after it has reached its limit.
	limitedRounds = 2
)

// limiter estimates the load that a cluster can answer in time. By Little's law, the latency of a
// busy cluster is proportional to its load. If each client scales its load by target/latency,
// their sum fits, however many they are.
type limiter struct {
	limit      float64
	limitedFor float64 // see limitedRounds
	base       baseline
}

// sample describes a request that has ended.
type sample struct {
	size       int // its own load
	load       int // of the client, when the request was sent
	loadAfter  int // and when it ended
	callsAfter int // the calls in loadAfter
	ended      time.Time
	latency    time.Duration
	allowed    time.Duration // the time limit of an attempt
}

// adapt moves the limit towards the load that a sample suggests.
func (l *limiter) adapt(s sample, p pressure) {
	load := max(s.load, s.loadAfter)
	// The weights of one round trip add up to 1. A quick request counts less, so that many stale
	// reads cannot hide slow changes.
	weight := float64(s.size) / float64(load) * min(1, float64(s.latency+1)/float64(l.base.typical+1))
	l.limitedFor -= weight
	if float64(s.loadAfter) >= l.limit {
		l.limitedFor = limitedRounds
	}
	if isLimited := l.limitedFor > 0; p == served {
		harmless := l.base.measure(s, weight, isLimited)
		l.limit = max(l.limit, float64(harmless))
	} else if isLimited {
		l.base.reset()
	}
	factor := float64(l.base.latency+l.base.delay(s.allowed)) / float64(s.latency+1)
	if p == congested {
		factor = cutMin
	}
	switch {
	case factor >= 1:
		fits := float64(s.load)*min(factor, growthMax) + limitStep
		l.limit += weight * max(fits-l.limit, 0)
	case load > limitMin: // a lone slow call says nothing about the load
		if l.base.isExceeded(s.allowed) { // this is no outlier, so the load must stop growing at once
			l.limit = min(l.limit, float64(max(s.load, load/2)))
		}
		fits := min(float64(s.load)*max(factor, cutMin), l.limit*cutMax)
		l.limit = max(l.limit-weight*(l.limit-fits), limitMin)
	}
}
