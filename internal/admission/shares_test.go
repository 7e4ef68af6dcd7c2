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
func firstRound(c *Controller, stop, timeout time.Duration, queues ...*queue) (left []int) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c.procs = 1
	stopRound(c, stop)
	var crowd sync.WaitGroup
	defer crowd.Wait()
	for _, q := range queues {
		for range roundCostPerProc {
			crowd.Go(func() { c.enter(ctx, q, 1) })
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

func TestQueuesGetTheirShares(t *testing.T) {
	inRounds(t, func(t *testing.T, c *Controller) {
		// 96 parts of a cycle add up to slightly less than 1.
		wantTurns(t, firstRound(c, time.Second, time.Minute, c.strangers.read, c.local[Users]), 96+1, 31)
	})
	inRounds(t, func(t *testing.T, c *Controller) {
		// The last queue of the first cycle begins the second.
		wantTurns(t, firstRound(c, time.Second, time.Minute, c.local[Services], c.local[Users], c.local[Visitors]), 32, 32, 32+32)
	})
}

func TestRefusalsYieldUntilTheyAreOverdue(t *testing.T) {
	for waited, want := range map[time.Duration][]int{time.Second: {120, 8}, refusalOverdueAfter: {96, 32}} {
		inRounds(t, func(t *testing.T, c *Controller) {
			wantTurns(t, firstRound(c, waited, time.Minute, c.changes[Users], c.refusals[Users]), want...)
		})
	}
}

func TestHandshakesOfStrangersYieldToLateRequests(t *testing.T) {
	for waited, want := range map[time.Duration][]int{time.Second: {12, 116}, handshakesYieldAfter: {2, 126}} {
		inRounds(t, func(t *testing.T, c *Controller) {
			wantTurns(t, firstRound(c, waited, time.Minute, c.strangers.handshake, c.changes[Users]), want...)
		})
	}
	inRounds(t, func(t *testing.T, c *Controller) {
		wantTurns(t, firstRound(c, handshakesYieldAfter, time.Minute, c.known.handshake, c.changes[Users]), 12, 116)
	})
	inRounds(t, func(t *testing.T, c *Controller) {
		wantTurns(t, firstRound(c, handshakesYieldAfter, time.Minute, c.strangers.handshake), 128)
	})
}

func TestHandshakeIsRefusedIfItsRequestWouldBeLate(t *testing.T) {
	for waited, want := range map[time.Duration]bool{4 * time.Second: true, 6 * time.Second: false} {
		inRounds(t, func(t *testing.T, c *Controller) {
			stopRound(c, waited)
			var like sync.WaitGroup
			defer like.Wait()
			like.Go(func() { c.enter(t.Context(), c.changes[Users], 1) })
			ctx, cancel := context.WithTimeout(t.Context(), handshakeWaitMax)
			defer cancel()
			if _, admitted := c.enter(ctx, c.strangers.handshake, 1); admitted != want {
				t.Errorf("after %v: admitted is %v", waited, admitted)
			}
		})
	}
}
