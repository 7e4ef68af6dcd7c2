package client

import (
	"testing"
	"testing/synctest"
	"time"
)

// roundTrip ends requests of 100 calls that together make up a load, and returns the limit.
func (l *limiter) roundTrip(load float64, p pressure, latency, delay time.Duration) float64 {
	f := &flight{kind: kind{left: 2 * time.Second}, allowed: time.Second, calls: make([]*waiter, 100), sent: time.Now(), load: load, delay: delay}
	time.Sleep(latency)
	for range int(load) / f.size() {
		l.adapt(f, p, load)
	}
	return l.limit()
}

func TestLimitGrowsSlowlyAfterOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 400 * time.Millisecond
		var l limiter
		before := l.roundTrip(8000, served, latency, latency)
		wary := l.roundTrip(before, served, latency, 0)
		time.Sleep(waryTime)
		later := l.roundTrip(wary, served, latency, 0)
		if wary <= before || wary > 1.3*before || later < 2*wary {
			t.Errorf("the limits are %.0f, %.0f and %.0f", before, wary, later)
		}
	})
}

func TestTimeoutsCountBesideQuickResponsesAfterOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 400 * time.Millisecond
		var l limiter
		before := l.roundTrip(8000, served, latency, latency)
		l.servedAt = time.Now().Add(latency / 2) // a newer request overtakes the next ones
		if after := l.roundTrip(before, timedOut, latency, 0); after > 0.7*before {
			t.Errorf("the limit went from %.0f to %.0f", before, after)
		}
	})
}

func TestUnusedLimitDoesNotGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l limiter
		l.roundTrip(2000, served, 400*time.Millisecond, 400*time.Millisecond)
		for range 40 {
			l.roundTrip(500, served, 100*time.Millisecond, 0)
		}
		if !l.isFirm() || l.limit() > tentativeGrowth*500 {
			t.Errorf("the limit is %.0f, firm: %v", l.limit(), l.isFirm())
		}
	})
}

func TestLostRequestsDoNotKeepTheLimitWary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 400 * time.Millisecond
		var l limiter
		l.roundTrip(200, overloaded, latency, 0)
		for range 20 {
			l.servedAt = time.Now().Add(latency / 2)
			l.roundTrip(200, timedOut, latency, 0)
			l.recordServed(&flight{sent: time.Now()}, latency, 0)
		}
		if l.isWary() || l.isFirm() {
			t.Errorf("wary: %v, firm: %v", l.isWary(), l.isFirm())
		}
	})
}

func TestTentativeLimitGrowsLessAtAHighLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l limiter
		quick := l.roundTrip(4000, served, 50*time.Millisecond, 0)
		slow := l.roundTrip(4000, served, 300*time.Millisecond, 0)
		if l.isFirm() || quick != 16_000 || slow != 6000 {
			t.Errorf("the limits are %.0f and %.0f, firm: %v", quick, slow, l.isFirm())
		}
	})
}
