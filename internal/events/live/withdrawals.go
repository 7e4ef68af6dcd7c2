package live

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tally/counter"
)

const (
	// stallMin is the time between two scans from which the node counts as stalled. Its clients may
	// then have closed their streams only to continue on another node.
	stallMin = 2 * time.Second
	// afterStall is how long a node withdraws nothing after a stall. It covers the two ticks in which
	// a stream notices that it was closed, and the linger.
	afterStall = 2*tickInterval + 2*linger
)

// A contributionID names a contribution. Several leases, also on other nodes, can renew the same one.
type contributionID struct {
	counter.Name
	user string
}

// withdrawals collects the contributions that nodes have withdrawn since the last scan. It has a lock
// of its own, because the goroutine that applies the log must not wait for a scan.
type withdrawals struct {
	wanted atomic.Bool // there are leases, so a scan will follow

	mu  sync.Mutex
	ids []contributionID
}

// publish notes the withdrawals among the events of one log entry. Those of a node have no user. Nor
// have expiries and the withdrawals of services, after which a renewal is merely early.
func (w *withdrawals) publish(events []counter.Event) {
	if !w.wanted.Load() || !slices.ContainsFunc(events, isWithdrawal) {
		return
	}
	// A renewal under an exclusive rule withdraws, too. Two such presences would answer each other forever.
	if slices.ContainsFunc(events, func(e counter.Event) bool { return e.Kind == counter.Increase && e.Contributor != "" }) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range events {
		if isWithdrawal(e) {
			w.ids = append(w.ids, contributionID{counter.Name{Group: e.Group, Key: e.Key}, e.Contributor})
		}
	}
}

func isWithdrawal(e counter.Event) bool {
	return e.Kind == counter.Decrease && e.Contributor != "" && e.User == ""
}

// take returns the noted withdrawals, and forgets them.
func (w *withdrawals) take() map[contributionID]bool {
	w.mu.Lock()
	ids := w.ids
	w.ids = nil
	w.mu.Unlock()
	taken := make(map[contributionID]bool, len(ids))
	for _, id := range ids {
		taken[id] = true
	}
	return taken
}

// AnnounceStop makes the node withdraw nothing any more. A load balancer may now close streams whose
// viewers continue on other nodes.
func (e *Engine) AnnounceStop() { e.stopping.Store(true) }

func (e *Engine) mayWithdraw() bool { return !e.stopping.Load() && e.config.Refusal() == nil }
