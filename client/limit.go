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
	limit          float64
	limitedFor     float64 // see limitedRounds
	base           baseline
	reads, changes demand // apart, because a cluster can serve far more reads
}

// sample describes a request that has ended.
type sample struct {
	calls     int
	changes   bool
	load      int     // of the client, when the request was sent
	loadAfter int     // and when it ended
	rate      float64 // of arriving calls, when it was sent
	sent      time.Time
	latency   time.Duration
	allowed   time.Duration // the time limit of an attempt
}

func (s sample) ended() time.Time { return s.sent.Add(s.latency) }

func (l *limiter) demandOf(changes bool) *demand {
	if changes {
		return &l.changes
	}
	return &l.reads
}

func (l *limiter) isLimited() bool { return l.limitedFor > 0 }

// blamesLoad reports whether a late response lowers the limit.
func (l *limiter) blamesLoad(d *demand) bool { return l.isLimited() || d.isTooHigh }

// arrive records a new attempt. At a proven rate, the limit stays ahead of the load.
func (l *limiter) arrive(changes bool, load int, now time.Time) {
	d := l.demandOf(changes)
	d.arrived.add(1, now)
	if !l.blamesLoad(d) && !d.isSurge() && float64(load) < l.limit {
		l.limit = max(l.limit, headroom*float64(load))
	}
}

// adapt moves the limit towards the load that a sample suggests.
func (l *limiter) adapt(s sample, p pressure) {
	d := l.demandOf(s.changes)
	if p == congested && d.isHasty(s) { // hasty callers must not lower the limit for all
		d.served.add(s.calls, s.ended()) // the cluster has probably served them
		return
	}
	size, load := float64(requestLoad+s.calls), max(s.load, s.loadAfter)
	// The weights of one round trip add up to 1. A quick request counts less, so that many stale
	// reads cannot hide slow changes.
	weight := size / float64(load) * min(1, float64(s.latency+1)/float64(l.base.typical+1))
	l.limitedFor -= weight
	if float64(s.loadAfter) >= l.limit {
		l.limitedFor = limitedRounds
	}
	l.learn(d, s, p, weight)
	latency := d.last.latency
	if l.isLimited() && s.latency > s.allowed/4 { // a busy node reorders requests, so this may be no jitter
		latency = s.latency
	}
	factor := float64(l.base.target(s.allowed)) / float64(latency+1)
	if p == congested {
		factor = cutMin
	}
	switch {
	case factor >= 1:
		fits := float64(s.load)*min(factor, growthMax) + limitStep
		l.limit += weight * max(fits-l.limit, 0)
	case l.blamesLoad(d) && load > limitMin: // a lone slow call says nothing about the load
		if l.base.isExceeded(s.allowed) { // this is no outlier, so the load must stop growing at once
			l.limit = min(l.limit, float64(max(s.load, load/2)))
			if p == congested && d.isOverrun(s.allowed) { // the cluster may still be working on the request
				l.limit -= size
			}
		}
		fits := min(float64(s.load)*max(factor, cutMin), l.limit*cutMax)
		l.limit = max(l.limit-weight*(l.limit-fits), limitMin)
	}
}

// learn updates the demand and the baseline.
func (l *limiter) learn(d *demand, s sample, p pressure, weight float64) {
	if p == served {
		d.recordServed(s, &l.base)
		isSteady := !d.isBehind && !d.isSurge()
		harmless := l.base.measure(s, weight, l.isLimited(), isSteady)
		l.limit = max(l.limit, float64(harmless))
	} else {
		d.recordFailed(s)
		if l.isLimited() || d.isOverrun(s.allowed) {
			l.base.reset()
		}
	}
	switch {
	case l.isLimited() && d.isTooHigh:
		d.proven = 0
	case !l.isLimited() && p == served && l.base.isPrompt(s):
		d.proven = max(d.proven, s.rate)
	}
}
