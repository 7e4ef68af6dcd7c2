package cluster

import (
	"fmt"
	"slices"
	"time"

	"tally/cluster/internal/status"
	"tally/counter"
)

// cutOffRoundsMin is for how many status rounds, one a second, a node without a link to a leader must be
// unable to serve before it is cut off.
const cutOffRoundsMin = 5

// slowDiskCheck names the readiness check that a follower with a slow disk fails. It comes last, so
// tally wait and the HAProxy settings can see that nothing else has failed.
const slowDiskCheck = "disk_speed"

// condition returns how well this node can serve. Readiness, the status for the other members, the
// choice of a successor and the closing of connections all follow from it. It is cheap enough for each
// request.
func (n *Node) condition() status.Condition {
	switch {
	case n.hang.Lasts():
		return status.Hung
	case n.stopping.Load():
		return status.Stopping
	case n.cutOff.Load():
		return status.CutOff
	case !n.caughtUp.Load():
		return status.CatchingUp
	case n.speed.Get().Slow && !n.config.TolerateSlowDisk:
		return status.Slow
	}
	return status.Well
}

// isAvoidable reports whether a node in this condition serves, but its clients would do better elsewhere.
func (n *Node) isAvoidable(condition status.Condition) bool {
	return condition == status.Slow && n.speed.Get().Avoidable
}

// withCondition adds the readiness check that this node's condition fails. A hang comes first, because
// it makes the other checks fail.
func (n *Node) withCondition(checks []counter.Check) []counter.Check {
	switch condition := n.condition(); {
	case condition == status.Hung:
		return slices.Insert(checks, 0, counter.Check{Name: "disk_hang", Detail: n.hang.Detail()})
	case condition == status.Stopping:
		return append(checks, counter.Check{Name: "shutdown", Detail: "this node is about to stop"})
	case n.isAvoidable(condition):
		sync := n.speed.Get().Sync.Round(time.Millisecond)
		detail := fmt.Sprintf("its syncs take %v, so other nodes answer sooner; check its disk and its CPU", sync)
		return append(checks, counter.Check{Name: slowDiskCheck, Detail: detail})
	}
	return checks
}

// CanServe is like IsReady, but also true for a follower that is only slow.
func (n *Node) CanServe() bool {
	return !slices.ContainsFunc(n.Ready(false), func(c counter.Check) bool { return !c.OK && c.Name != slowDiskCheck })
}

// IsSick reports whether this node is slow, hung or cut off, so that its clients should move to
// other nodes. It is cheap enough for each request.
func (n *Node) IsSick() bool {
	condition := n.condition()
	return condition.IsUnusable() || n.isAvoidable(condition)
}

// observeReadiness counts the status rounds in which this node could not serve.
func (n *Node) observeReadiness(view status.View) {
	if n.CanServe() {
		n.notReadyRounds.Store(0)
	} else {
		n.notReadyRounds.Add(1)
	}
	reachesLeader := view.Leader == view.Self.ID || slices.Contains(view.Self.Linked, view.Leader)
	lacksLink := !reachesLeader && !n.hang.Lasts() // a hung node follows no leader, whatever its links
	n.cutOff.Store(lacksLink && n.notReadyRounds.Load() >= cutOffRoundsMin)
}
