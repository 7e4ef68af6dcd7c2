package cpushare_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/overload/cpushare"
)

func always() bool { return true }

// work takes a turn, and returns how long it has waited for that.
func work(s *cpushare.Share, held, released time.Duration) time.Duration {
	arrived := time.Now()
	turn := s.Begin(nil)
	defer turn.End()
	waited := time.Since(arrived)
	time.Sleep(held)
	turn.Release()
	time.Sleep(released)
	return waited
}

func TestWorkGetsAQuarterOfEachCPU(t *testing.T) {
	for _, cpus := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			s, began := cpushare.New(cpus, always), time.Now()
			var workedMs atomic.Int64
			var all sync.WaitGroup
			for range 100 {
				all.Go(func() {
					for range 10 {
						work(s, time.Millisecond, time.Millisecond)
						workedMs.Add(2)
					}
				})
			}
			all.Wait()
			share := float64(workedMs.Load()) / float64(time.Since(began).Milliseconds()) / float64(cpus)
			if share < 0.24 || share > 0.26 {
				t.Errorf("the work got %.3f of %d CPUs", share, cpus)
			}
		})
	}
}

func TestWorkWithinTheShareNeverWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := cpushare.New(1, always)
		for range 100 {
			if waited := work(s, time.Millisecond, 0) + work(s, time.Millisecond, 0); waited > 0 {
				t.Fatalf("waited for %v", waited)
			}
			time.Sleep(6 * time.Millisecond)
		}
	})
}

func TestBlockedWorkDelaysNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := cpushare.New(1, always)
		var blocked sync.WaitGroup
		for range 1000 {
			blocked.Go(func() { work(s, 0, time.Second) })
		}
		synctest.Wait()
		during := work(s, 0, 0)
		blocked.Wait()
		if after := work(s, 0, 0); during+after > 0 {
			t.Errorf("waited for %v, and afterwards for %v", during, after)
		}
	})
}

func TestSuspendedProcessOwesOnlyAShortPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := cpushare.New(1, always)
		work(s, time.Minute, 0)
		if waited := work(s, 0, 0); waited > 200*time.Millisecond {
			t.Errorf("waited for %v", waited)
		}
	})
}

func TestCancelledTurnReleasesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := cpushare.New(1, always)
		go work(s, time.Second, 0)
		synctest.Wait()
		cancel := make(chan struct{})
		close(cancel)
		cancelled := s.Begin(cancel)
		cancelled.End()
		if waited := work(s, 0, 0); waited < time.Second {
			t.Errorf("the next turn began after %v", waited)
		}
	})
}

func TestWorkGetsTheTimeThatNobodyElseWants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const turn, request = 20 * time.Millisecond, 5 * time.Millisecond
		var contendedUntil time.Time
		s := cpushare.New(1, func() bool { return time.Now().Before(contendedUntil) })
		for range 100 {
			if waited := work(s, turn, 0); waited > 0 {
				t.Fatalf("waited for %v on an idle node", waited)
			}
		}
		contendedUntil = time.Now().Add(request)
		if waited := work(s, turn, 0); waited != request {
			t.Errorf("waited for %v beside a short request", waited)
		}
		contendedUntil = time.Now().Add(time.Hour)
		if waited := work(s, turn, 0); waited != 3*turn {
			t.Errorf("waited for %v, although only the last turn is owed", waited)
		}
	})
}
