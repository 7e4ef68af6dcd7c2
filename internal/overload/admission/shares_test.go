package admission

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"
)

// firstRound fills the queues, stops all work for a time, and returns how many waiters leave each queue
// in the next round. That round has 128 turns.
func firstRound(c *Controller, queues ...*queue) (left []int) {
	const stop = time.Second
	c.procs = 1
	stopRound(c, stop)
	var crowd sync.WaitGroup
	defer crowd.Wait()
	for _, q := range queues {
		for range roundCostPerProc {
			crowd.Go(func() { c.enter(context.Background(), q, 1) })
		}
	}
	time.Sleep(stop + time.Millisecond)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, q := range queues {
		count := roundCostPerProc
		for w := q.waiters.oldest; w != nil; w = w.newer {
			count--
		}
		left = append(left, count)
	}
	return left
}

func wantTurns(t *testing.T, got []int, want ...int) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("the queues got %v turns, want %v", got, want)
	}
}

func TestClassesGetEqualShares(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		wantTurns(t, firstRound(c, c.local[Services], c.local[Users], c.local[Visitors]), 43, 43, 42)
	})
}

func TestRequestsGoBeforeRefusalsAndHandshakes(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		turns := firstRound(c, c.changes[Users], c.refusals[Users], c.strangers.handshake)
		if turns[0] <= turns[1]+turns[2] || slices.Contains(turns, 0) {
			t.Errorf("requests, refusals and handshakes got %v turns", turns)
		}
	})
}

func TestIdleSharesAreNotWasted(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		wantTurns(t, firstRound(c, c.strangers.handshake), 128)
	})
}

// Rounds are slow while a crowd connects, so its responses can take seconds.
func TestResponseToAGiftOvertakesThoseToLikes(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		const poll = 100 * time.Millisecond
		c.procs = 1
		likes := fill(c, Request{Class: Users, Change: true})
		gift, err := begin(c, Request{Class: Services, Change: true}, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		stopRound(c, poll)
		var crowd sync.WaitGroup
		defer crowd.Wait()
		for _, like := range likes {
			crowd.Go(like.Release)
		}
		time.Sleep(time.Millisecond)
		began := time.Now()
		gift.Release()
		if waited := time.Since(began); waited > poll {
			t.Errorf("the response waited for %v, want one round at most", waited)
		}
	})
}
