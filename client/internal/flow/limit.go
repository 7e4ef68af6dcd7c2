package flow

import "time"

// sdk/js/src/batching/limit.js has the same rules and constants. Both replay testdata/limit.json.
const (
	// A soft limit is softGrowth times the load that was last served, and at least softMin.
	softMin    = 1024
	softGrowth = 4
	// A soft limit holds a call for holdShare of the time that its attempt does not need, and for at
	// least holdShareMin of its timeout.
	holdShare    = 3.0 / 4
	holdShareMin = 1.0 / 16

	// busyTime is how long the limit is hard after a node has said that it is busy.
	busyTime = 2 * time.Second
	// An attempt should have time for delaysPerAttempt times the delay, which varies.
	delaysPerAttempt = 3
	// The bounds of the target delay. Even an idle cluster may need the lower one.
	targetMin = 100 * time.Millisecond
	targetMax = 300 * time.Millisecond
	// Up to smallLoad calls hardly cause a delay, so targetMax does not apply to them.
	smallLoad = 512
	// Their higher target leaves spareTime of an attempt, or a brief stall would make outcomes unknown.
	spareTime = time.Second
	// refusedShare of the load fits after a refusal.
	refusedShare = 1.0 / 4
	// extraCalls matter most to a small limit, so the clients of a cluster approach equal shares.
	extraCalls = 8
	// hardGrowth is the most that a hard limit grows in a round trip.
	hardGrowth = 1.25
)

// Outcome is how a request has ended.
type Outcome int

// The outcomes.
const (
	Failed   Outcome = iota // for a reason other than those below
	Served                  // the cluster has executed it
	Refused                 // a node has answered overloaded
	TimedOut                // the client or the node has stopped waiting
)

// Result is what the queue learns from a request.
type Result struct {
	Outcome Outcome
	// Delay is the value of X-Tally-Delay, or 0.
	Delay time.Duration
}

// sample describes a request that has ended.
type sample struct {
	Result
	calls       int
	load        int // when it was sent, with its own calls
	attemptTime time.Duration
}

// limit bounds the load. It is hard while nodes say that they are busy. Otherwise it is soft: it only
// spreads a burst, so that a node can say so before it has all of the calls.
type limit struct {
	value  float64
	busyAt time.Time     // when a node last said that it is busy
	delay  time.Duration // that the node reported then
}

func (l *limit) isHard() bool { return time.Since(l.busyAt) < busyTime }

// hardTimeLeft returns how much longer a hard limit stays so.
func (l *limit) hardTimeLeft() time.Duration { return busyTime - time.Since(l.busyAt) }

func (l *limit) calls() float64 {
	if l.isHard() {
		return l.value
	}
	return max(l.value, softMin)
}

// timeNeeded returns the time that a call must have left to be sent. A new call always has it.
func (l *limit) timeNeeded(timeout time.Duration) time.Duration {
	if !l.isHard() {
		return 0
	}
	return min(delaysPerAttempt*l.delay, timeout/2)
}

// holdTime returns how long a soft limit may delay a call.
func holdTime(timeout, attemptTime time.Duration) time.Duration {
	return time.Duration(max(holdShare*float64(timeout-attemptTime), holdShareMin*float64(timeout)))
}

// record adapts the limit. load is the current one, and still includes the request.
func (l *limit) record(s sample, load int) {
	// Twice the load still fits after a short delay, and after any response to a few calls.
	saysBusy := s.Outcome != Failed && s.fittingLoad() < 2*float64(s.load)
	switch {
	case saysBusy:
		l.value = l.calls()
		l.busyAt, l.delay = time.Now(), s.Delay
		l.approach(s, load)
	case s.Outcome != Served: // silence says nothing
	case !l.isHard():
		l.value = s.fittingLoad()
	case time.Since(l.busyAt) >= min(l.delay, targetMax): // or quick reads would hide slow changes
		l.approach(s, load)
	}
}

// approach moves the limit towards the load that fits. The weights of a round trip add up to 1.
func (l *limit) approach(s sample, load int) {
	fits := s.fittingLoad()
	from := min(l.value, max(fits, float64(load))) // room that neither fits nor is in use goes at once
	weight := float64(s.calls) / float64(max(s.load, load))
	l.value = from + weight*(min(fits, hardGrowth*from)-from)
}

// fittingLoad returns the load that a response suggests. By Little's law, the delay in a busy node is
// proportional to its load. If each client scales its load by target/delay, their sum fits.
func (s sample) fittingLoad() float64 {
	load := float64(s.load)
	switch {
	case s.Outcome == Refused:
		return load*refusedShare + extraCalls
	case s.Delay > 0:
		target := max(s.attemptTime/delaysPerAttempt, targetMin)
		small := min(load*float64(min(target, s.attemptTime-spareTime))/float64(s.Delay), smallLoad)
		large := load * float64(min(target, targetMax)) / float64(s.Delay)
		return max(small, large) + extraCalls
	}
	return max(load*softGrowth, softMin)
}
