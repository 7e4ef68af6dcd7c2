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
	// headroom leaves room for the calls that wait to share a request.
	headroom = 2
)

// limiter estimates the load that a cluster can answer in time. By Little's law, the latency of a
// busy cluster is proportional to its load. If each client scales its load by target/latency,
// their sum fits, however many they are.
type limiter struct {
	limit      float64
	limitedFor float64 // see limitedRounds
	base       baseline
	demand     demand

	lastChange, lastRead sample // the served requests that were sent last
}

// sample describes a request that has ended.
type sample struct {
	calls       int
	changes     bool
	load        int     // of the client, when the request was sent
	loadAfter   int     // and when it ended
	rate        float64 // of arriving calls, when it was sent
	sent, ended time.Time
	latency     time.Duration
	queueing    time.Duration // the most of latency that a queue can explain
	isLate      bool          // see withoutJitter
	allowed     time.Duration // the time limit of an attempt
}

func (l *limiter) isLimited() bool { return l.limitedFor > 0 }

// blamesLoad reports whether a late response lowers the limit.
func (l *limiter) blamesLoad() bool { return l.isLimited() || l.demand.isTooHigh }

// arrive records a new attempt. At a proven rate, the limit stays ahead of the load.
func (l *limiter) arrive(load int, now time.Time) {
	l.demand.arrived.add(1, now)
	if !l.blamesLoad() && !l.demand.isSurge() && float64(load) < l.limit {
		l.limit = max(l.limit, headroom*float64(load))
	}
}

// adapt moves the limit towards the load that a sample suggests.
func (l *limiter) adapt(s sample, p pressure) {
	size, load := float64(requestLoad+s.calls), max(s.load, s.loadAfter)
	// The weights of one round trip add up to 1. A quick request counts less, so that many stale
	// reads cannot hide slow changes.
	weight := size / float64(load) * min(1, float64(s.latency+1)/float64(l.base.typical+1))
	l.limitedFor -= weight
	if float64(s.loadAfter) >= l.limit {
		l.limitedFor = limitedRounds
	}
	s.queueing = s.latency
	if p == served {
		s.queueing, s.isLate = l.withoutJitter(s)
	}
	l.learn(s, p, weight)
	factor := float64(l.base.target(s.allowed)) / float64(s.queueing+1)
	if p == congested {
		factor = cutMin
	}
	switch {
	case factor >= 1:
		fits := float64(s.load)*min(factor, growthMax) + limitStep
		l.limit += weight * max(fits-l.limit, 0)
	case l.blamesLoad() && load > limitMin: // a lone slow call says nothing about the load
		if l.base.isExceeded(s.allowed) { // this is no outlier, so the load must stop growing at once
			l.limit = min(l.limit, float64(max(s.load, load/2)))
			if p == congested { // the cluster may still be working on the request
				l.limit -= size
			}
		}
		fits := min(float64(s.load)*max(factor, cutMin), l.limit*cutMax)
		l.limit = max(l.limit-weight*(l.limit-fits), limitMin)
	}
}

// withoutJitter returns the latency of the last request that was not overtaken, and whether both it
// and the previous one were late. A queue delays all requests, and jitter only some.
func (l *limiter) withoutJitter(s sample) (_ time.Duration, isLate bool) {
	last := &l.lastRead
	if s.changes {
		last = &l.lastChange
	}
	if !s.sent.Before(last.sent) {
		s.isLate = min(s.latency, last.latency) > l.base.target(s.allowed)
		*last = s
	}
	return last.latency, last.isLate
}

// learn updates the demand and the baseline.
func (l *limiter) learn(s sample, p pressure, weight float64) {
	if p == served {
		l.demand.recordServed(s, l.base.typical)
		harmless := l.base.measure(s, weight, l.isLimited())
		l.limit = max(l.limit, float64(harmless))
	} else {
		l.demand.recordFailed(s)
		if l.isLimited() {
			l.base.reset()
		}
	}
	switch {
	case l.isLimited() && l.demand.isTooHigh:
		l.demand.proven = 0
	case !l.isLimited() && p == served && l.base.isPrompt(s):
		l.demand.proven = max(l.demand.proven, s.rate)
	}
}
