package client

import (
	"math"
	"time"
)

const (
	// rateWindow is about how long a call counts in a rate.
	rateWindow = 500 * time.Millisecond
	// Calls surge if they arrive surgeFactor times as fast as the proven rate.
	surgeFactor = 1.25
	// The cluster falls behind if calls are sent behindFactor times as fast as they are served.
	behindFactor = 1.1
	// Without a surge, the expected latency must be hopelessFactor times the time limit. It is an estimate.
	hopelessFactor = 1.25
	// failedShareMax of the calls can fail without overload, as on a network that loses packets.
	failedShareMax = 0.25
)

// demand detects overload from the rates of either reads or changes. Latency alone cannot show it,
// because a network that slows down looks like a queue that grows.
type demand struct {
	arrived, served, failed rate
	proven                  float64 // the highest rate that was served without delay, since the last overload
	// The last two served requests that were not overtaken. A queue delays all requests, and jitter only some.
	last, previous sample

	behindAt  time.Time // when calls were last sent faster than they were served
	isBehind  bool      // that was shortly before the last response
	isTooHigh bool      // the last request has shown an overload
}

// isSurge allows for chance, which changes a count by about its square root.
func (d *demand) isSurge() bool { return d.arrived.calls > surgeFactor*d.proven+math.Sqrt(d.proven) }

func (d *demand) recordServed(s sample, base *baseline) {
	if !s.sent.Before(d.last.sent) {
		d.previous, d.last = d.last, s
	}
	if s.ended().Sub(d.served.at) > base.typical { // a pause or a jump of the latency, and no queue
		d.served = rate{calls: min(d.served.calls+float64(s.calls), s.rate), at: s.ended()}
	} else {
		d.served.add(s.calls, s.ended())
	}
	growth := s.rate / d.served.calls
	isLate := min(d.last.latency, d.previous.latency) > base.target(s.allowed)
	isHopeless := growth*float64(d.last.latency) > hopelessFactor*float64(s.allowed)
	if growth > behindFactor {
		d.behindAt = s.ended()
	}
	d.isBehind = s.ended().Sub(d.behindAt) < rateWindow // a starved node answers in waves
	d.isTooHigh = isHopeless || isLate && d.isBehind && d.isSurge()
}

func (d *demand) recordFailed(s sample) {
	d.failed.add(s.calls, s.ended())
	d.isTooHigh = d.isTooHigh || d.failed.calls > failedShareMax*d.arrived.calls
}

// isHasty reports whether a request had less time than others have just needed.
func (d *demand) isHasty(s sample) bool {
	return s.allowed < d.last.latency && s.sent.Sub(d.last.ended()) < d.last.latency
}

// isOverrun reports whether a queue has caused a failure. Unlike an election, it delays responses first.
func (d *demand) isOverrun(allowed time.Duration) bool {
	return d.isTooHigh && (d.isBehind || d.last.latency > allowed*3/4)
}

// rate is a moving sum of calls.
type rate struct {
	calls float64 // per rateWindow
	at    time.Time
}

func (r *rate) add(calls int, now time.Time) {
	r.calls = r.calls*math.Exp(-float64(now.Sub(r.at))/float64(rateWindow)) + float64(calls)
	r.at = now
}
