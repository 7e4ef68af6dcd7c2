package client

import "time"

// The load of a client is the number of its calls in flight, plus requestLoad for each request.
const (
	requestLoad = 3
	// unlimited is more than requestsMax requests can carry.
	unlimited = 1 << 20
	// A tentative limit is between the two growths times the load, and at least tentativeMin.
	tentativeMin       = 1024
	tentativeGrowth    = 4
	tentativeGrowthMin = 1.5
	// A limit stays firm for firmTime after a sign of overload, or after it was reached.
	firmTime = 5 * time.Second
	// firmMin keeps a small service going while others make the cluster slow.
	firmMin = 16
	// A firm limit doubles in a round trip. For waryTime after a request was too slow it grows less,
	// because an overloaded node answers the newest requests quickly while the others wait.
	firmGrowth = 2
	waryGrowth = 1.25
	waryTime   = time.Second
	// limitStep matters most to small limits, so the clients of one cluster approach equal shares.
	limitStep = 2
	// A call should spend one in delayParts of its time in a node. It may wait for half of its time in
	// the client, and a cluster can suddenly slow down.
	delayParts = 6
	// A load above largeLoad may delay a node only by largeDelay, which leaves room for clients in a hurry.
	largeLoad  = 512
	largeDelay = 300 * time.Millisecond
	// Timeouts make a limit firm only if nothing is served for stallTime. An election is shorter.
	stallTime = 1500 * time.Millisecond
	// A caller that waits for less than hastyTime shows no stall.
	hastyTime = 400 * time.Millisecond
	// Callers who cancel have less time than they say. After a timeout, a call counts as having shortTime.
	shortTime = 2 * time.Second
)

// limiter estimates the load that a cluster can answer in time. The limit is tentative until a node
// reports a long delay, refuses a request, or stays silent. Until then it only spreads a burst, and
// yields before a call would fail, because a high latency can come from the network.
type limiter struct {
	loadMax   float64
	firmUntil time.Time
	waryUntil time.Time
	missed    bool          // an attempt has timed out since the limit became firm
	latency   time.Duration // to expect; it rises at once, and falls gradually
	servedAt  time.Time     // when the newest of the served requests was sent
	stalledAt time.Time     // of the first timeout since a request was served; zero without one
}

func (l *limiter) isFirm() bool { return time.Now().Before(l.firmUntil) }

func (l *limiter) limit() float64 {
	if l.isFirm() {
		return l.loadMax
	}
	return max(l.loadMax, tentativeMin)
}

// adapt learns from a request that has ended. load is the client's, and still includes the request.
func (l *limiter) adapt(f *flight, p pressure, load float64) {
	latency, wasFirm := time.Since(f.sent)+1, l.isFirm()
	if p == timedOut && latency >= hastyTime && l.stalledAt.IsZero() {
		l.stalledAt = time.Now()
	}
	if p == unmeasured || p == timedOut && f.delay == 0 && !l.suggestsQueue(f, latency) {
		return
	}
	// The weights of one round trip add up to 1. A quick request counts less, so that many stale
	// reads cannot hide slow changes.
	weight := float64(f.size()) / max(f.load, load) * min(1, float64(latency)/float64(l.latency+1))
	l.missed = p == timedOut || l.missed && wasFirm
	fits := f.load / 4
	if p == served {
		l.recordServed(f, latency, weight)
		fits = l.fittingLoad(f, min(f.delay, latency))
	}
	showsOverload := fits < 2*f.load
	if !showsOverload && !wasFirm {
		// A node reports a new queue late, so the latency may be its first sign.
		growth := min(max(float64(f.left/delayParts)/float64(latency), tentativeGrowthMin), tentativeGrowth)
		l.loadMax = min(growth*f.load, fits)
		return
	}
	if !wasFirm {
		l.loadMax = unlimited
	}
	if showsOverload || load >= l.loadMax {
		l.firmUntil = time.Now().Add(firmTime)
	}
	if l.isStalled() { // the cluster may still be working on all that has timed out
		l.loadMax = firmMin
		return
	}
	if fits < f.load && (p != timedOut || f.delay > 0) { // lost requests must not keep the limit wary
		l.waryUntil = time.Now().Add(waryTime)
	}
	fits = min(fits, max(tentativeGrowth*load, tentativeMin)) // a small load proves no large limit
	limit := min(l.loadMax, max(fits, load))                  // room that neither fits nor is in use goes at once
	l.loadMax = max(limit+weight*(min(fits, l.growth()*limit)-limit), firmMin)
}

func (l *limiter) isWary() bool { return time.Now().Before(l.waryUntil) }

func (l *limiter) growth() float64 {
	if l.isWary() {
		return waryGrowth
	}
	return firmGrowth
}

func (l *limiter) recordServed(f *flight, latency time.Duration, weight float64) {
	l.latency = max(latency, l.latency-time.Duration(weight*float64(l.latency-latency)))
	l.stalledAt = time.Time{}
	if f.sent.After(l.servedAt) {
		l.servedAt = f.sent
	}
}

// suggestsQueue reports whether load is the likely cause of a timeout.
func (l *limiter) suggestsQueue(f *flight, waited time.Duration) bool {
	isOvertaken, isHasty := l.servedAt.After(f.sent) && !l.isWary(), waited < l.latency*3/4
	return !isOvertaken && !isHasty && (l.isFirm() || waited >= hastyTime && l.isStalled())
}

func (l *limiter) isStalled() bool {
	return !l.stalledAt.IsZero() && time.Since(l.stalledAt) >= stallTime
}

// fittingLoad returns the load that a served request suggests. By Little's law, the delay in a busy
// node is proportional to its load. If each client scales its load by target/delay, their sum fits,
// however many they are.
func (l *limiter) fittingLoad(f *flight, delay time.Duration) float64 {
	if delay <= 0 {
		return unlimited
	}
	scaled := func(target time.Duration) float64 { return f.load*float64(target)/float64(delay) + limitStep }
	left := f.left
	if l.missed {
		left = min(left, shortTime)
	}
	target := max(min(left/delayParts, f.allowed/2), attemptTimeMin)
	return min(scaled(target), max(scaled(largeDelay), largeLoad))
}
