package cpushare_test

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/cpushare"
)

const budget, period = 5 * time.Millisecond, 20 * time.Millisecond

// turnsInASecond works for a millisecond in each turn, and then is idle for a time.
func turnsInASecond(s *cpushare.Share, idle time.Duration) (turns int) {
	for began := time.Now(); s.Wait(nil) && time.Since(began) < time.Second; turns++ {
		time.Sleep(time.Millisecond)
		s.Spend(time.Millisecond)
		time.Sleep(idle)
	}
	return turns
}

func TestOnlyWorkBeyondTheShareWaits(t *testing.T) {
	for idle, want := range map[time.Duration]int{0: 250, 4 * time.Millisecond: 200} {
		synctest.Test(t, func(t *testing.T) {
			if got := turnsInASecond(cpushare.New(budget, period), idle); got != want {
				t.Errorf("with %v between turns, got %d turns, want %d", idle, got, want)
			}
		})
	}
}

func TestBlockedWorkLeavesOthersTheirShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := cpushare.New(budget, period)
		var blocked sync.WaitGroup
		defer blocked.Wait()
		for i := range time.Duration(1000) {
			blocked.Go(func() {
				s.Wait(nil)
				time.Sleep(i * time.Millisecond)
				s.Spend(i * time.Millisecond)
			})
		}
		if got := turnsInASecond(s, 0); got != 250 {
			t.Errorf("got %d turns, want 250", got)
		}
	})
}

func TestCancelLeavesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := cpushare.New(0, period)
		s.Wait(nil)
		var earlier sync.WaitGroup
		defer earlier.Wait()
		for range runtime.GOMAXPROCS(0) {
			earlier.Go(func() { s.Wait(nil) })
		}
		synctest.Wait()
		cancel := make(chan struct{})
		close(cancel)
		if s.Wait(cancel) {
			t.Error("cancelled work may begin")
		}
	})
}
