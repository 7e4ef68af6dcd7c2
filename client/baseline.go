package client

import (
	"math"
	"time"
)

const (
	// The load may raise the latency to a quarter of an attempt's time, or by an eighth of it, within these
	// bounds. Less makes Raft's batches small. The rest is for a cluster that suddenly slows down.
	delayMin, delayMax = 20 * time.Millisecond, 250 * time.Millisecond
	// A response that is jitter times faster than the baseline lowers it, because the rise was a hiccup.
	jitter = 1.5
	// Calls surge if they arrive surgeFactor times as fast as they were served in about the last rateWindow.
	surgeFactor = 1.5
	rateWindow  = 4 * time.Second
	// driftRounds is how many round trips the baseline lags behind a rising latency. A surge is faster.
	driftRounds = 8
	// A trial shows that load is not the cause, if trialRounds of cuts leave trialShare of the latency.
	// The other clients need that long to cut their load, too.
	trialRounds = 4
	trialShare  = 0.9
)

// baseline tells a slow network or disk from overload.
type baseline struct {
	latency        time.Duration // less load would not remove it
	typical        time.Duration // the smoothed latency of responses
	least          time.Duration // of the fastest response
	last           sample
	calls, seconds float64 // their quotient is the rate of served calls
	trial          trial
}

// A trial is a period of late responses, in which the limit falls.
type trial struct {
	load    int           // at its start; 0 without a trial
	latency time.Duration // the highest
	rounds  float64
}

// delay returns how much latency the load may add to attempts with this time limit.
func (b *baseline) delay(allowed time.Duration) time.Duration {
	return min(max(allowed/8, allowed/4-b.latency, delayMin), delayMax)
}

// isExceeded reports whether most responses are delayed, and not just a few.
func (b *baseline) isExceeded(allowed time.Duration) bool {
	return b.typical > b.latency+b.delay(allowed)/2
}

// measure records a response. It returns the load that a trial has shown to be harmless, or 0.
func (b *baseline) measure(s sample, weight float64, isLimited bool) (harmless int) {
	if b.last.ended.IsZero() {
		b.latency, b.typical, b.least, b.last = s.latency, s.latency, s.latency, s
		b.seconds = s.latency.Seconds()
	}
	switch {
	case isLimited:
		harmless = b.continueTrial(s, weight)
	case b.isJump(s) && !b.isSurge(s):
		b.latency, b.trial = max(b.latency, s.latency), trial{}
	default:
		b.latency, b.trial = towards(b.latency, s.latency, weight/driftRounds), trial{}
	}
	if s.latency >= b.typical/4 { // a quick read says nothing about a slow disk
		b.latency = min(b.latency, max(time.Duration(jitter*float64(s.latency)), b.typical))
	}
	b.record(s, weight)
	return harmless
}

func (b *baseline) record(s sample, weight float64) {
	b.least = min(b.least, s.latency)
	b.typical = towards(b.typical, s.latency, weight)
	passed := s.ended.Sub(b.last.ended).Seconds()
	decay := math.Exp(-passed / rateWindow.Seconds())
	b.calls = decay*b.calls + float64(s.size-requestLoad)
	b.seconds = decay*b.seconds + passed
	b.last = s
}

// isSurge reports whether more calls are in flight than the latency alone explains.
func (b *baseline) isSurge(s sample) bool {
	usual := b.calls / b.seconds * s.latency.Seconds()
	return float64(s.callsAfter) > surgeFactor*usual+limitMin
}

// isJump reports whether a response is slower than a queue can explain, which grows gradually,
// and in proportion to the load.
func (b *baseline) isJump(s sample) bool {
	growth := max(1, float64(s.load)/float64(max(1, b.last.load, b.last.loadAfter)))
	explained := time.Duration(growth * float64(b.last.latency))
	return s.latency > max(explained+b.delay(s.allowed), 2*b.typical)
}

// continueTrial blames the load for a rise of the latency, until less load has proved useless.
func (b *baseline) continueTrial(s sample, weight float64) (harmless int) {
	target := b.latency + b.delay(s.allowed)
	improved := time.Duration(trialShare * float64(b.trial.latency))
	switch {
	case !b.isExceeded(s.allowed):
		b.trial = trial{}
	case b.trial.load == 0 || b.typical <= max(target, improved):
		b.latency = b.least
		b.trial = trial{load: max(s.load, s.loadAfter), latency: b.typical}
	case b.trial.rounds < trialRounds || s.latency < improved:
		b.trial.rounds += weight
		b.trial.latency = max(b.trial.latency, b.typical)
	default:
		harmless = b.trial.load
		b.latency, b.trial = b.typical, trial{}
	}
	return harmless
}

// reset forgets every rise of the baseline.
func (b *baseline) reset() { b.latency, b.trial = b.least, trial{} }

// towards returns the next value of a moving average.
func towards(average, value time.Duration, weight float64) time.Duration {
	return average + time.Duration(weight*float64(value-average))
}
