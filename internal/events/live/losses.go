package live

import (
	"sync"
	"sync/atomic"

	"tally/counter"
)

// A contributionID names a contribution. Several leases, also on other nodes, can renew the same one.
// Without a user, it stands for all contributions to the counter.
type contributionID struct {
	counter.Name
	user string
}

// losses collects the contributions that the log has shortened or removed since the last scan. It has
// a lock of its own, because the goroutine that applies the log must not wait for a scan.
type losses struct {
	wanted  atomic.Bool // there are leases, so a scan will follow
	unknown atomic.Bool // a snapshot has replaced entries, which can have shortened any contribution

	mu  sync.Mutex
	ids []contributionID
}

// Observe implements fsm.Observer. It finds the farewells of all nodes, which have no events.
func (e *Engine) Observe(m *counter.Mutation) {
	for i := range m.Operations {
		if o := &m.Operations[i]; isFarewell(o) {
			e.noteLoss(contributionID{counter.Name{Group: o.Group, Key: o.Counters[0].Key}, o.Contributor})
		}
	}
}

// noteRemovals finds the contributions that the events of one log entry have removed.
func (e *Engine) noteRemovals(events []counter.Event) {
	// Under an exclusive rule, a renewal withdraws just before it adds. That is no loss, or two such
	// presences would answer each other forever.
	var nextGroup, nextUser string // of the next increase
	for i := len(events) - 1; i >= 0; i-- {
		switch event := &events[i]; {
		case event.Kind == counter.Increase:
			nextGroup, nextUser = event.Group, event.Contributor
		case event.Kind == counter.Delete:
			e.noteLoss(contributionID{Group: event.Group, Key: event.Key})
		case event.Kind == counter.Decrease && event.Contributor != "" && (event.Group != nextGroup || event.Contributor != nextUser):
			e.noteLoss(contributionID{counter.Name{Group: event.Group, Key: event.Key}, event.Contributor})
		}
	}
}

func (e *Engine) noteLoss(id contributionID) {
	for class := range e.presence {
		if l := &e.presence[class].losses; l.wanted.Load() {
			l.mu.Lock()
			l.ids = append(l.ids, id)
			l.mu.Unlock()
		}
	}
}

// take returns the noted losses, and forgets them. unknown says that there may have been others.
func (l *losses) take() (lost map[contributionID]bool, unknown bool) {
	l.mu.Lock()
	ids := l.ids
	l.ids = nil
	l.mu.Unlock()
	lost = map[contributionID]bool{}
	for _, id := range ids {
		lost[id] = true
	}
	return lost, l.unknown.Swap(false)
}
