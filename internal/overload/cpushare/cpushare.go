// Package cpushare gives a set of goroutines a share of the time, and the time that nobody else wants.
//
// The goroutines take turns, in the order of their arrival. While other work is in progress, each turn
// is followed by a pause in proportion to its length. So the share needs no model of the machine or of
// the work.
package cpushare

import (
	"sync"
	"time"
)

const (
	// parts makes the share a quarter: a turn and its pause take four times as long as the turn.
	parts = 4
	// pauseMin is the shortest pause. Shorter ones are added up, so occasional work never waits.
	pauseMin = 10 * time.Millisecond
	// pauseStep is how often a pause checks whether other work is still in progress.
	pauseStep = time.Millisecond
	// workMax is the most that a turn counts for. The process may have been suspended.
	workMax = 50 * time.Millisecond
	// blockedAfter is the time from which the rest of a released turn counts as waiting, not as work.
	blockedAfter = 10 * time.Millisecond
)

// Share gives out turns. It is safe for concurrent use.
type Share struct {
	slots       chan struct{} // has a value for each turn that is not released
	isContended func() bool

	mu     sync.Mutex
	paidAt time.Time // when the pauses for all work so far are over
}

// New returns a share of so many CPUs. isContended reports whether other work is in progress.
func New(cpus int, isContended func() bool) *Share {
	return &Share{slots: make(chan struct{}, cpus), isContended: isContended}
}

// A Turn is the work of one goroutine. The zero value is a turn that has ended.
type Turn struct {
	share    *Share
	since    time.Time // up to which it was charged
	released bool
}

// Begin waits for a turn, which the caller must end. If cancel is closed first, the turn has ended.
func (s *Share) Begin(cancel <-chan struct{}) Turn {
	select {
	case s.slots <- struct{}{}:
	case <-cancel:
		return Turn{}
	}
	if owed := s.owedPause(); owed >= pauseMin {
		s.pause(owed)
	}
	return Turn{share: s, since: time.Now()}
}

// pause sleeps while other work is in progress, and forgives the rest.
func (s *Share) pause(owed time.Duration) {
	for end := time.Now().Add(owed); time.Now().Before(end); {
		if !s.isContended() {
			s.forgive()
			return
		}
		time.Sleep(min(pauseStep, time.Until(end)))
	}
}

func (s *Share) forgive() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paidAt = time.Now()
}

// Release lets the next turn begin. Call it before work that can block, such as a write to a client.
// It may be called twice.
func (t *Turn) Release() {
	if t.share == nil || t.released {
		return
	}
	now := time.Now()
	t.share.charge(min(now.Sub(t.since), workMax), now)
	t.since, t.released = now, true
	<-t.share.slots
}

// End releases the turn, and charges the rest of its work. It may be called twice.
func (t *Turn) End() {
	if t.share == nil {
		return
	}
	t.Release()
	now := time.Now()
	if rest := now.Sub(t.since); rest < blockedAfter {
		t.share.charge(rest, now)
	}
	*t = Turn{}
}

func (s *Share) owedPause() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Until(s.paidAt)
}

// charge records work that has just ended.
func (s *Share) charge(work time.Duration, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if began := now.Add(-work); s.paidAt.Before(began) { // idle time is not saved up
		s.paidAt = began
	}
	s.paidAt = s.paidAt.Add(work * parts / time.Duration(cap(s.slots)))
}
