package cluster

import (
	"context"
	"time"

	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
)

// hangInterval is how often a stalled disk is checked.
const hangInterval = 100 * time.Millisecond

// watchForHangs sends the callers away while only this node's disk hangs, until ctx ends.
func (n *Node) watchForHangs(ctx context.Context) {
	limit := n.raft.Deadlines.Disk()
	for {
		stall, ofLog := n.config.Storage.Stall()
		if n.HasLeader() {
			stall = ofLog // nobody waits for the records, and this node is storing no vote
		}
		switch hung := n.hang.Lasts(); {
		case !hung && stall >= limit && n.exchange.LastView().StallsAlone(stall):
			n.hang.Begin()
			n.logger.Error("the disk hangs, so this node refuses requests, and clients must use other nodes; check the disk", "for", stall.String())
		case hung && stall < limit:
			n.hang.End()
			n.logger.Info("the disk works again")
		}
		if n.hang.Lasts() {
			n.reportContact(false) // checkReads reports the recovery
		}
		if !raftnode.Sleep(ctx, max(hangInterval, limit-stall)) {
			return
		}
	}
}

// observeDiskSpeed compares this node's syncs since the last round with those of the others.
func (n *Node) observeDiskSpeed(view status.View) {
	var round status.DiskRound
	round.Sync, round.BesideSnapshot = n.config.Storage.TakeSyncTime()
	_, round.Stall = n.config.Storage.Stall()
	if round.Sync > 0 {
		n.backoff.ObserveSync(round.Sync)
	}
	n.backoff.ResetIfLed()
	was := n.speed.Get()
	n.speed.Observe(view, round)
	switch is := n.speed.Get(); {
	case is.Stalls && !was.Stalls:
		n.logger.Warn("the disk stalls repeatedly; check the disk and the CPU")
	case is.Noticeable && !was.Noticeable:
		n.logger.Warn("fsync is slow on this node; check whether its disk or CPU is throttled or busy", "sync", is.Sync.Round(time.Millisecond).String())
	case was.Noticeable && !is.Noticeable:
		n.logger.Info("fsync is no longer slow on this node")
	}
}

// describeDisk is status.Exchange.DiskSpeed.
func (n *Node) describeDisk() (sync, stall time.Duration) {
	stall, _ = n.config.Storage.Stall()
	return n.speed.Get().Sync, stall
}
