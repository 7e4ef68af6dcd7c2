// Package cpushare limits the share of the time in which a set of goroutines works.
//
// It resembles the CPU limit of a container. Work has a budget in each period. When the budget is spent,
// no more work begins until the next period.
package cpushare

import (
	"runtime"
	"sync"
	"time"
)

// Share lets goroutines begin their work in the order of their arrival. It is safe for concurrent use.
//
// A goroutine holds nothing while it works. If it blocks, for example on a client that does not read,
// the others lose at most the rest of one period.
type Share struct {
	budget, period time.Duration
	// front has room for the first few goroutines of the queue. Each makes room only when it has got a
	// CPU, so a long queue never fills Go's run queues.
	front chan struct{}

	mu    sync.Mutex
	began time.Time     // of the current period
	spent time.Duration // in the current period
}

// New returns a share that lets work begin for budget in each period.
func New(budget, period time.Duration) *Share {
	return &Share{budget: budget, period: period, front: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
}

// Wait returns true when the caller may work, or false if cancel is closed while it is in the queue.
func (s *Share) Wait(cancel <-chan struct{}) bool {
	select {
	case s.front <- struct{}{}:
	case <-cancel:
		return false
	}
	for pause := s.pause(); pause > 0; pause = s.pause() {
		time.Sleep(pause)
	}
	<-s.front
	return true
}

// pause returns the time until work may begin, and starts a new period if the last one is over.
func (s *Share) pause() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	age := now.Sub(s.began)
	switch {
	case age >= s.period:
		s.began, s.spent = now, 0
		return 0
	case age < s.budget: // all CPUs may be used for that long
		return 0
	case s.spent < s.budget:
		return 0
	}
	return s.period - age
}

// Spend records how long a piece of work took.
func (s *Share) Spend(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spent += took
}
