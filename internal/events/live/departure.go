package live

import (
	"math"
	"time"

	"tally/counter"
)

// A Stay is how long a viewer remains in the count after their last Presence on this node has ended.
type Stay time.Duration

const (
	// Left is the stay of a viewer who has left. It is long enough for a page to reload, and for a
	// node with another tab to renew the contribution.
	Left = Stay(2 * time.Second)
	// Interrupted is the stay of a viewer who is expected back. The contribution keeps its deadline.
	Interrupted = Stay(math.MaxInt64)
)

const (
	// stallMin is the time between two scans from which the node counts as stalled. Its clients may
	// then have closed their streams only to continue on another node.
	stallMin = 2 * time.Second
	// afterStall is how long a node shortens nothing after a stall. It covers the tick in which a
	// stream notices that it was closed, with a margin for a node that is still catching up.
	afterStall = 4 * tickInterval
)

// shortens reports whether the stay replaces a ttl. Left replaces even a shorter ttl, which would not
// cover a reload.
func (s Stay) shortens(ttlMs int64) bool {
	return s <= Left || time.Duration(s).Milliseconds() < ttlMs
}

// farewell returns a lease whose one write moves the deadline of the contribution to the end of the
// stay. The write is an increase by 0, which cannot bring back a contribution that was removed.
func (l *lease) farewell() *lease {
	r := l.operation
	r.Operation = counter.Operation{
		Kind: counter.IncreaseContribution, Group: r.Group, Counters: []counter.Counter{{Key: r.Counters[0].Key}}, Contributor: r.Contributor,
		Existing: r.Existing, Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: time.Duration(l.stay).Milliseconds()},
	}
	return &lease{operation: r}
}

func isFarewell(o *counter.Operation) bool {
	return o.Kind == counter.IncreaseContribution && o.Expiry.Rule == counter.ExpireAfter && len(o.Counters) == 1 && o.Counters[0].Value == 0
}

// AnnounceStop makes the node shorten nothing any more. A load balancer may now close streams whose
// viewers continue on other nodes.
func (e *Engine) AnnounceStop() { e.stopping.Store(true) }

func (e *Engine) mayShorten() bool { return !e.stopping.Load() && e.config.Refusal() == nil }
