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
	// In a surge, the cluster falls behind if calls are sent behindFactor times as fast as they are served.
	behindFactor = 1.1
	// Otherwise the expected latency must be hopelessFactor times the time limit. It is only an estimate.
	hopelessFactor = 1.25
	// failedShareMax of the calls can fail without overload, as on a network that loses packets.
	failedShareMax = 0.25
)

// demand detects overload from the rates of calls. Latency alone cannot show it, because a network
// that slows down looks like a queue that grows.
type demand struct {
	arrived, served, failed rate
	proven                  float64 // the highest rate that was served without delay, since the last overload
	isTooHigh               bool    // as the last request has shown
}

// isSurge allows for chance, which changes a count by about its square root.
func (d *demand) isSurge() bool { return d.arrived.calls > surgeFactor*d.proven+math.Sqrt(d.proven) }

func (d *demand) recordServed(s sample, typical time.Duration) {
	d.served.skip(s.ended.Add(-typical)) // a longer silence is a jump of the latency, and no queue
	d.served.add(s.calls, s.ended)
	growth := s.rate / d.served.calls
	isHopeless := growth*float64(s.queueing) > hopelessFactor*float64(s.allowed)
	d.isTooHigh = isHopeless || s.isLate && d.isSurge() && growth > behindFactor
}

func (d *demand) recordFailed(s sample) {
	d.failed.add(s.calls, s.ended)
	d.isTooHigh = d.isTooHigh || d.failed.calls > failedShareMax*d.arrived.calls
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

// skip ignores the time before until.
func (r *rate) skip(until time.Time) {
	if until.After(r.at) {
		r.at = until
	}
}
