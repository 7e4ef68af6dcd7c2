package cluster

import (
	"context"
	"fmt"
	"time"

	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/counter"
)

// hangInterval is how often a stalled disk is checked.
const hangInterval = 100 * time.Millisecond

// slowDiskCheck names the readiness check that a follower with a slow disk fails. Such a node still
// serves all requests.
const slowDiskCheck = "disk_speed"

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
			n.logger.Error("the disk hangs, so this node sends its callers to the others; check the disk", "for", stall.String())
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

// givesWay is rafttransport.Config.GivesWay. Raft syncs its own entries before it sends them, so a
// leader can also hang while no follower waits.
func (n *Node) givesWay(majorityWaits bool) bool {
	return n.hang.Lasts() || majorityWaits && !n.exchange.LastView().OthersAreSplit()
}

// observeDiskSpeed compares this node's syncs since the last round with those of the others.
func (n *Node) observeDiskSpeed(view status.View) {
	sync, besideSnapshot := n.config.Storage.TakeSyncTime()
	was := n.speed.Get()
	n.speed.Observe(view, sync, besideSnapshot)
	switch is := n.speed.Get(); {
	case is.Noticeable && !was.Noticeable:
		n.logger.Warn("syncs are slow; check the disk and the CPU", "sync", is.Sync.Round(time.Millisecond).String())
	case was.Noticeable && !is.Noticeable:
		n.logger.Info("no recent syncs were slow")
	}
}

// describeDisk is status.Exchange.DiskSpeed.
func (n *Node) describeDisk() message.Disk {
	speed := n.speed.Get()
	stall, _ := n.config.Storage.Stall()
	return message.Disk{Sync: speed.Sync, Stall: stall, Slow: speed.Slow}
}

// withDiskChecks adds the failed checks of the disk's speed. A hang comes first, because it makes
// the other checks fail. A slow disk comes last, because any other failure matters more.
func (n *Node) withDiskChecks(checks []counter.Check) []counter.Check {
	if refusal := n.hang.Refusal(); refusal != nil {
		return append([]counter.Check{{Name: "disk_hang", Detail: refusal.Detail}}, checks...)
	}
	if speed := n.speed.Get(); speed.Avoidable {
		detail := fmt.Sprintf("its syncs take %v, so other nodes answer sooner; check its disk and its CPU", speed.Sync.Round(time.Millisecond))
		return append(checks, counter.Check{Name: slowDiskCheck, Detail: detail})
	}
	return checks
}
