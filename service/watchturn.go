package service

import (
	"time"

	"tally/internal/admission"
	"tally/internal/cpushare"
)

const (
	// The group watches of an audience may work for watchBudget in each watchPeriod. Those of services
	// get the same again.
	watchBudget = 5 * time.Millisecond
	watchPeriod = 20 * time.Millisecond

	// A watch of an audience that has waited for skipAfter skips each group with more than backlogMax
	// unread revisions. The wait alone shows only a large audience, and the backlog alone only a burst.
	skipAfter  = 500 * time.Millisecond
	backlogMax = 64
)

// turns is what a watch remembers of its turns. In a turn, it polls once and sends the result.
type turns struct {
	began   time.Time     // zero between turns
	waited  time.Duration // for all turns since the watch last had no backlog
	skipped bool          // in the last turn
}

// share returns the CPU share of a watch of groups.
func (w *Watch) share() *cpushare.Share {
	if w.Caller.IsService() {
		return w.service.servicesShare
	}
	return w.service.config.AudienceShare
}

// BeginTurn waits until the watcher may be sent its events, or until cancel is closed. One change can
// wake thousands of watchers. skipped means that the next Poll has a reset in place of a backlog.
func (w *Watch) BeginTurn(cancel <-chan struct{}) (skipped bool) {
	if w.prefix { // a change feed must keep up with all changes, so its share has no bound
		w.service.config.Admission.Turn(admission.Services)
		return false
	}
	t, arrived := &w.turns, time.Now()
	if !w.share().Wait(cancel) {
		return false
	}
	t.began = time.Now()
	t.waited += t.began.Sub(arrived)
	t.skipped = false
	if t.waited >= skipAfter && !w.Caller.IsService() {
		t.skipped = w.Skip(backlogMax)
	}
	return t.skipped
}

// EndTurn charges the time since BeginTurn to the share. Between turns it does nothing.
func (w *Watch) EndTurn() {
	if !w.turns.began.IsZero() {
		w.share().Spend(time.Since(w.turns.began))
		w.turns.began = time.Time{}
	}
}

// TakeTurn waits until the watcher may be sent its events, and returns how long that took. Unlike
// BeginTurn, it never skips, and the share of the work has no bound.
func (w *Watch) TakeTurn() time.Duration {
	arrived := time.Now()
	TakeTurn(w.service, &w.Caller)
	return time.Since(arrived)
}
