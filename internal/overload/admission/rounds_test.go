package admission

import (
	"cmp"
	"context"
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
				waited, _ := c.enter(t.Context(), c.local[Users], 1)
				first = cmp.Or(first, waited)
				time.Sleep(step)
			}
			if first != want {
				t.Errorf("with polls of %v, work waited for %v, want %v", poll, first, want)
			}
		})
	}
}

// Beside goroutines that compute, polls are late, and the run queues are never empty.
func TestBackgroundWorkIsNoCrowd(t *testing.T) {
	const poll, settle = 100 * time.Millisecond, time.Second
	for connections, isCrowd := range map[int]bool{crowdConnections - 1: false, crowdConnections: true} {
		synctest.Test(t, func(t *testing.T) {
			c := New(Config{Scheduler: &delays{poll, settle}, Connections: func() int { return connections }})
			defer c.Close()
			var longest time.Duration
			for range 500 {
				waited, _ := c.enter(t.Context(), c.local[Users], 1)
				longest = max(longest, waited)
				time.Sleep(time.Millisecond)
			}
			if (longest >= poll) != isCrowd {
				t.Errorf("with %d connections, work waited for %v", connections, longest)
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
			crowd.Go(func() { c.Turn(Users) })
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

func TestResumeTakesTheTurnOfTheReply(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		place, _ := c.Begin(t.Context(), Request{})
		derived, cancel := context.WithCancel(place.Context(t.Context()))
		defer cancel()
		waitOf := func(work func()) time.Duration {
			stopRound(c, time.Second)
			started := time.Now()
			work()
			return time.Since(started)
		}
		other := waitOf(func() { Resume(t.Context()) })
		resume := waitOf(func() { Resume(derived) })
		if release := waitOf(place.Release); other != 0 || resume != time.Second || release != 0 {
			t.Errorf("work without a place waited for %v, Resume for %v, and Release for %v", other, resume, release)
		}
	})
}

func TestWaitingAllocatesNothing(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		place, _ := c.Begin(t.Context(), Request{})
		requests := make(chan context.Context)
		defer close(requests)
		go func() {
			for ctx := range requests {
				Resume(ctx)
			}
		}()
		// The average is rounded down, which hides that the race detector drops some of a pool's items.
		allocations := testing.AllocsPerRun(1000, func() {
			c.round = round{stopped: true}
			requests <- place.ctx
			synctest.Wait()
			c.mu.Lock()
			c.round.stopped = false
			c.serveLocked(time.Now())
			c.mu.Unlock()
			synctest.Wait()
		})
		if allocations != 0 {
			t.Errorf("waiting allocates %g times", allocations)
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
		c.enter(t.Context(), c.local[Users], roundCostMin)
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
