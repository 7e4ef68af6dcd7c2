package admission

import (
	"cmp"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyALatePollStopsWork(t *testing.T) {
	const step = time.Millisecond
	for poll, want := range map[time.Duration]time.Duration{
		lateAfter - step: 0,
		time.Second:      time.Second - lateAfter - step + time.Minute,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := New(Config{Scheduler: &delays{poll: poll, settle: time.Minute}})
			defer c.Close()
			var first time.Duration
			for range 200 {
				first = cmp.Or(first, c.WatchTurn())
				time.Sleep(step)
			}
			if first != want {
				t.Errorf("with polls of %v, work waited for %v, want %v", poll, first, want)
			}
		})
	}
}

func TestCrowdBeginsInRounds(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		const rounds, poll = 5, time.Second
		stopRound(c, poll)
		started := time.Now()
		var crowd sync.WaitGroup
		for range rounds * roundCostPerProc * c.procs {
			crowd.Go(func() { c.WatchTurn() })
		}
		synctest.Wait()
		c.Turn(Services)
		if waited := time.Since(started); waited != poll {
			t.Errorf("another queue waited for %v, want one poll", waited)
		}
		crowd.Wait()
		if took, want := time.Since(started), (rounds+1)*poll; took != want {
			t.Errorf("the crowd took %v, want %v", took, want)
		}
	})
}

func TestQueuesGetTheirShares(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		const poll = time.Second
		perRound := roundCostPerProc * c.procs
		queues := []*queue{c.local[Users], c.local[Visitors], c.refusals[Users], c.strangers.read}
		stopRound(c, poll)
		var crowd sync.WaitGroup
		defer crowd.Wait()
		shares := 0.0
		for _, q := range queues {
			shares += q.share
			for range perRound {
				crowd.Go(func() { c.enter(t.Context(), q, 1) })
			}
		}
		time.Sleep(poll + poll/2)
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, q := range queues {
			began, want := float64(perRound-q.waiters.Len()), float64(perRound)*q.share/shares
			if began < want-2 || began > want+2 {
				t.Errorf("a share of %g got %g turns, want %.0f", q.share, began, want)
			}
		}
	})
}

func TestRepliesWaitWithoutAPlace(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		place, _ := begin(c, Request{}, time.Minute)
		stopRound(c, time.Second)
		started := time.Now()
		var reply sync.WaitGroup
		reply.Go(place.Release)
		synctest.Wait()
		c.mu.Lock()
		held := c.places.held
		c.mu.Unlock()
		reply.Wait()
		if waited := time.Since(started); held != 0 || waited != time.Second {
			t.Errorf("the reply waited for %v, with %d places", waited, held)
		}
	})
}

func TestPollerClosesRounds(t *testing.T) {
	poller, err := OpenPoller()
	if err != nil {
		t.Fatal(err)
	}
	c := New(Config{Scheduler: poller})
	closeRound := func() {
		began := time.Now()
		c.round = round{crowded: true}
		c.enter(t.Context(), c.watch, roundCostMin)
		c.Close()
		if c.round.began.Before(began) {
			t.Error("no new round began")
		}
	}
	closeRound()
	if err := poller.Close(); err != nil {
		t.Error(err)
	}
	closeRound() // connections can outlive a node's shutdown
}
