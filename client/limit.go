package client

import "time"

// The load of a client is the number of its calls in flight, plus requestLoad for each request.
const (
	requestLoad = 3
	// unlimited is more than requestsMax requests can carry.
	unlimited = 1 << 20
	// A tentative limit is tentativeGrowth times the load, and at least tentativeMin.
	tentativeMin    = 1024
	tentativeGrowth = 4
	// A limit becomes tentative again when nothing has shown for firmTime that it is needed.
	firmTime = 5 * time.Second
	// firmMin keeps a small service going while others make the cluster slow.
	firmMin = 16
	// limitStep matters most to small limits, so the clients of one cluster approach equal shares.
	limitStep = 2
	// A load above largeLoad may delay a node only by largeDelay, which leaves room for clients in a hurry.
	largeLoad  = 512
	largeDelay = 300 * time.Millisecond
	// A timeout within hastyTime does not make a limit firm.
	hastyTime = 400 * time.Millisecond
	// Callers who cancel have less time than they say. After a timeout, a call counts as having shortTime.
	shortTime = 2 * time.Second
	// The fastest latency is forgotten at one part in leastDrift of the time, because a network can stay slow.
	leastDrift = 20
)

// limiter estimates the load that a cluster can answer in time. The limit is tentative until a node
// reports a delay, refuses a request, or does not answer. Until then it only spreads a burst, and
// yields before a call would fail, because a high latency can come from the network.
type limiter struct {
	loadMax   float64
	firmUntil time.Time
	missed    bool          // an attempt has timed out since the limit became firm
	latency   time.Duration // to expect; it rises at once, and falls gradually
	least     time.Duration // the latency of the fastest recent response
	servedAt  time.Time
}

func (l *limiter) isFirm() bool { return time.Now().Before(l.firmUntil) }

func (l *limiter) limit() float64 {
	if l.isFirm() {
		return l.loadMax
	}
	return max(l.loadMax, tentativeMin)
}

// yield lifts a tentative limit until the next response.
func (l *limiter) yield() {
	if !l.isFirm() {
		l.loadMax = unlimited
	}
}

// adapt learns from a request that has ended. load is the client's, and still includes the request.
func (l *limiter) adapt(f *flight, p pressure, load float64) {
	latency, wasFirm := time.Since(f.sent)+1, l.isFirm()
	hadNoChance := latency < l.latency*3/4 || latency < hastyTime && !wasFirm
	if p == unmeasured || p == timedOut && f.delay == 0 && hadNoChance {
		return
	}
	// The weights of one round trip add up to 1. A quick request counts less, so that many stale
	// reads cannot hide slow changes.
	weight := float64(f.size()) / max(f.load, load) * min(1, float64(latency)/float64(l.latency+1))
	if p == served {
		l.latency = max(latency, l.latency-time.Duration(weight*float64(l.latency-latency)))
		l.least, l.servedAt = min(latency, l.least+time.Since(l.servedAt)/leastDrift), time.Now()
	}
	showsOverload := p != served || f.delay > 0
	if !showsOverload && !wasFirm {
		l.loadMax = tentativeGrowth * max(f.load, load)
		return
	}
	if !wasFirm {
		l.loadMax, l.missed = unlimited, false
	}
	if showsOverload || load >= l.loadMax {
		l.firmUntil = time.Now().Add(firmTime)
	}
	l.missed = l.missed || p == timedOut
	fits := l.fittingLoad(f, p, latency)
	limit := min(l.loadMax, max(fits, load)) // room that neither fits nor is in use goes at once
	l.loadMax = max(limit+weight*(min(fits, 2*limit)-limit), firmMin)
}

// fittingLoad returns the load that a request suggests. By Little's law, the delay in a queue is
// proportional to the load. If each client scales its load by target/delay, their sum fits, however
// many they are.
func (l *limiter) fittingLoad(f *flight, p pressure, latency time.Duration) float64 {
	scaled := func(target, delay time.Duration) float64 { return f.load*float64(target)/float64(delay) + limitStep }
	left := f.left
	if l.missed {
		left = min(left, shortTime)
	}
	switch {
	case p != served:
		return f.load / 4
	case f.delay > 0:
		// A call may wait for half of its time in the client, and a cluster can suddenly slow down.
		target := max(min(left/6, f.allowed/2), attemptTimeMin)
		return min(scaled(target, f.delay), max(scaled(largeDelay, f.delay), largeLoad))
	case l.missed: // the queue may be in a proxy, or in a node of an older version
		return scaled((f.allowed-l.least)/2, latency-l.least+1)
	}
	return unlimited
}
