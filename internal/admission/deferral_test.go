package admission

import (
	"testing"
	"time"

	"tally/counter"
)

func TestBacklogStaysUnparsedUntilItIsOld(t *testing.T) {
	for _, test := range []struct {
		waited        time.Duration
		stops, isKept bool
	}{
		{deferralTime - time.Millisecond, false, true},
		{deferralTime, false, false},
		{time.Second, true, false},
	} {
		inRounds(t, func(t *testing.T, c *Controller) {
			if test.stops {
				c.BeginStop(t.Context())
			}
			turns := firstRound(c, test.waited, time.Minute, c.deferred, c.changes[Users])
			if parsed, begun := turns[0], turns[1]; (parsed <= begun) != test.isKept {
				t.Errorf("%+v: %d requests were parsed, and %d began", test, parsed, begun)
			}
		})
	}
}

func TestOnlyTheFirstPartOfARequestIsDeferred(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		_, server, _ := connect(c, false)
		DeferNextRequest(server)
		for _, want := range []time.Duration{time.Second, 0} {
			stopRound(c, time.Second)
			connUnder(server).awaitRead()
			if got := TakeDeferral(server).Waited; got != want {
				t.Errorf("deferred for %v, want %v", got, want)
			}
		}
	})
}

func TestBeginStopWaitsForDeferredRequests(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		_, server, _ := connect(c, false)
		DeferNextRequest(server)
		started := time.Now()
		stopRound(c, time.Second)
		go connUnder(server).awaitRead()
		time.Sleep(time.Millisecond)
		c.BeginStop(t.Context())
		if took := time.Since(started); took < time.Second {
			t.Errorf("it returned after %v, before the request was read", took)
		}
	})
}

func TestDeferralIsDeductedFromTheTimeout(t *testing.T) {
	deferral := Deferral{Waited: 3 * time.Second, controller: New(Config{})}
	if left, err := deferral.DeductFrom(5 * time.Second); left != 2*time.Second || err != nil {
		t.Errorf("got %v and %v, want 2s", left, err)
	}
	if _, err := deferral.DeductFrom(4 * time.Second); err == nil || err.Code != counter.Overloaded {
		t.Errorf("with a quarter left, got %v", err)
	}
}

func TestDeferredRefusalWaitsWithOtherRefusals(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		_, server, _ := connect(c, false)
		deferral := TakeDeferral(server)
		deferral.Waited = time.Second
		stopRound(c, time.Second)
		go func() { _, _ = deferral.DeductFrom(time.Second) }()
		time.Sleep(time.Millisecond)
		if !c.hasWaiters([]*queue{c.refusals[Users]}) {
			t.Error("the refusal does not yield to successes")
		}
	})
}

func TestHandshakesYieldToTheWholeWait(t *testing.T) {
	c, now := New(Config{}), time.Now()
	c.changes[Users].push(&waiter{arrived: now.Add(deferralTime - handshakesYieldAfter)})
	if share := c.shareLocked(c.strangers.handshake, now); share != handshakesShare {
		t.Errorf("without deferred requests, the share is %v", share)
	}
	c.deferred.push(&waiter{arrived: now.Add(-deferralTime)})
	if share := c.shareLocked(c.strangers.handshake, now); share != yieldingHandshakesShare {
		t.Errorf("with deferred requests, the share is %v", share)
	}
}

func TestNodeThatStopsDoesNotBlameTheLeader(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		c.config.HasLeader = func() bool { return false }
		c.BeginStop(t.Context())
		stopRound(c, 2*time.Second)
		if _, err := begin(c, Request{Class: Users}, time.Second); err == nil || err.Code != counter.ShuttingDown {
			t.Errorf("got %v", err)
		}
	})
}
