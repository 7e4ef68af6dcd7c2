package status

import (
	"slices"
	"sync"
	"time"
)

// StepDowns counts the leaderships that this process has lost without a transfer. Longer timeouts
// might have prevented the elections that follow, unlike those after a crash or a transfer.
type StepDowns struct {
	mu      sync.Mutex
	leading uint64      // the term in which this node leads, or 0
	planned uint64      // the last term in which it began a transfer
	times   []time.Time // oldest first
	voters  map[string]sighting
}

// sighting is the last answer of a voter.
type sighting struct {
	starts uint64
	at     time.Time
}

// ExcuseCrashes forgets the leaderships that were lost while a voter was down. It learns of that when
// a new process of the voter answers. began is the start of the view's round.
func (s *StepDowns) ExcuseCrashes(view View, began time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	voters := map[string]sighting{}
	for _, id := range view.Voters {
		last := s.voters[id]
		voters[id] = last
		answer, answered := view.Answers[id]
		if !answered {
			continue
		}
		if answer.Progress.Starts != last.starts {
			s.times = slices.DeleteFunc(s.times, last.at.Before)
		}
		voters[id] = sighting{answer.Progress.Starts, began}
	}
	s.voters = voters
}

// Plan records that this node is about to transfer its leadership of a term.
func (s *StepDowns) Plan(term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.planned = term
}

// Observe records whether this node leads in a term, and reports whether it has just lost a leadership.
func (s *StepDowns) Observe(term uint64, leads bool) (lost bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	led := s.leading
	s.leading = 0
	if leads {
		s.leading = term
	}
	if led == 0 || led == s.leading || led == s.planned {
		return false
	}
	s.forgetOldLocked()
	s.times = append(s.times, time.Now())
	return true
}

// Count returns the number of recently lost leaderships.
func (s *StepDowns) Count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetOldLocked()
	return len(s.times)
}

func (s *StepDowns) forgetOldLocked() {
	s.times = slices.DeleteFunc(s.times, func(t time.Time) bool { return time.Since(t) > recentWindow })
}
