package raftnode

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/replication/deadline"
)

var ErrStuckTransfer = errors.New("the Raft library refuses every proposal because of a leadership transfer that ended long ago (hashicorp/raft#696); restarting the node clears it")

// refusalGapMax is the most that one refusal adds to a streak. Otherwise a transfer would look stuck
// after this process was paused.
const refusalGapMax = time.Second

// TransferGuard detects a flag that the library forgets to clear (hashicorp/raft#696).
// The flag says that a leadership transfer is in progress. It stays set if a leader steps
// down while it brings the target of the transfer up to date. If this former leader
// is elected again, it refuses every proposal.
//
// Only writes.Proposer.Answer calls Stuck. Begin may be called from any goroutine.
type TransferGuard struct {
	// longest is the maximum duration of a transfer that fails: an election timeout, and
	// one message to the target over a new connection.
	longest time.Duration
	streak  time.Duration             // duration of the current streak of refusals
	last    time.Time                 // last refusal of that streak, or zero
	begun   atomic.Pointer[time.Time] // when the last transfer was requested
}

func NewTransferGuard(electionTimeout time.Duration, deadlines deadline.Set) *TransferGuard {
	return &TransferGuard{longest: 2*electionTimeout + 2*deadlines.Request()}
}

// Begin restarts the measurement of how long proposals have been refused. Call it before requesting
// a transfer. If the library refuses because a transfer is in progress, call undo. Otherwise each
// repeated request would restart the measurement, and a stuck flag would stay unnoticed.
func (g *TransferGuard) Begin(now time.Time) (undo func()) {
	before := g.begun.Swap(&now)
	return func() { g.begun.Store(before) }
}

// Stuck is called with the result of each proposal. It reports whether refusals have lasted longer
// than a real transfer could.
func (g *TransferGuard) Stuck(err error, now time.Time) bool {
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		g.last = time.Time{}
		return false
	}
	if begun := g.begun.Load(); g.last.IsZero() || begun != nil && begun.After(g.last) {
		g.streak, g.last = 0, now
	}
	g.streak += min(now.Sub(g.last), refusalGapMax)
	g.last = now
	return g.streak > g.longest
}
