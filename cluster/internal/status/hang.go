package status

import (
	"context"
	"sync/atomic"
	"time"

	"tally/cluster/internal/message"
	"tally/counter"
)

// hangFactor is how many times longer than the others a hung node has waited for its disk. One call
// can need several syncs, so equally slow disks differ by less.
const hangFactor = 8

// StallsAlone reports whether a majority can serve while this node's disk stalls for the given time.
func (v View) StallsAlone(stall time.Duration) bool {
	return !v.othersAreSplit() && v.MajorityOfOthers(func(other message.NodeInfo) bool {
		return hangFactor*max(other.Disk.Stall, other.Disk.Sync) < stall
	})
}

// Hang is the state of a node whose disk hangs while the others can serve. Its callers are better off
// on another node, so none of them waits. Only one goroutine may call Begin and End.
type Hang struct {
	nodeID  string
	working atomic.Pointer[context.Context] // ends when the next hang begins
	cancel  context.CancelFunc
}

// NewHang returns the state of a node whose disk works.
func NewHang(nodeID string) *Hang {
	h := &Hang{nodeID: nodeID}
	h.End()
	return h
}

// Begin records that the disk hangs.
func (h *Hang) Begin() { h.cancel() }

// End records that the disk works again.
func (h *Hang) End() {
	ctx, cancel := context.WithCancel(context.Background())
	h.cancel = cancel
	h.working.Store(&ctx)
}

// Working returns a context that ends when the disk hangs.
func (h *Hang) Working() context.Context { return *h.working.Load() }

// Lasts reports whether the disk hangs now.
func (h *Hang) Lasts() bool { return h.Working().Err() != nil }

// Refusal returns a definite error while the disk hangs, and otherwise nil.
func (h *Hang) Refusal() *counter.Error {
	if !h.Lasts() {
		return nil
	}
	return &counter.Error{Code: counter.NoLeader, Detail: h.Detail(), RetryAfter: time.Second}
}

// Detail explains a hang to clients.
func (h *Hang) Detail() string { return "the disk of " + h.nodeID + " hangs; ask another node" }
