package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"tally/cluster/internal/status"
	"tally/counter"
)

// cutOffRoundsMin is for how many status rounds, one a second, a node without a link to a leader must be
// unable to serve before it is cut off.
const cutOffRoundsMin = 5

// cheapFacts returns the facts that are cheap enough for each request, and leaves the others false.
func (n *Node) cheapFacts() status.Facts {
	speed := n.speed.Get()
	return status.Facts{
		Hung:      n.hang.Lasts(),
		Stopping:  n.stopping.Load(),
		CutOff:    n.cutOff.Load(),
		Behind:    !n.caughtUp.Load(),
		SlowDisk:  speed.Slow && !n.config.TolerateSlowDisk,
		Avoidable: speed.Avoidable,
	}
}

// facts returns all facts, given the results of LeaderID and memberProblem.
func (n *Node) facts(leader, memberProblem string) status.Facts {
	f := n.cheapFacts()
	f.NoLeader, f.Misplaced, f.CopiesHistory = leader == "", memberProblem != "", n.waitsForHistory()
	return f
}

// condition returns how well this node can serve now.
func (n *Node) condition() status.Assessment {
	return status.Assess(n.facts(n.raft.LeaderID(), n.memberProblem()))
}

// Ready returns the results of the readiness checks for reads, and also for writes if writes is
// true. The node is ready if all checks are OK.
func (n *Node) Ready(writes bool) []counter.Check {
	leader, memberProblem := n.raft.LeaderID(), n.memberProblem() // once, so that the details fit the results
	var checks []counter.Check
	for _, check := range status.Assess(n.facts(leader, memberProblem)).Checks {
		check.Detail = n.describeCheck(check.Name, leader, memberProblem)
		checks = append(checks, check)
		if writes && check.Name == status.CheckClock {
			checks = append(checks, n.disk.Readiness(n.raft.Leads()))
		}
	}
	return checks
}

// describeCheck returns the detail of a readiness check.
func (n *Node) describeCheck(name, leader, memberProblem string) string {
	switch name {
	case status.CheckDiskHang:
		return n.hang.Detail()
	case status.CheckLeader:
		if leader == "" {
			return n.missingLeader()
		}
		return leader
	case status.CheckCaughtUp:
		return fmt.Sprintf("applied %d, committed %d", n.machine.AppliedIndex(), n.raft.CommitIndex())
	case status.CheckMember:
		if memberProblem != "" {
			return memberProblem
		}
		return strings.TrimSuffix(n.config.NodeID+"; "+n.peersMismatch(), "; ")
	case status.CheckClock:
		return n.clock.Check().Detail
	case status.CheckHistory:
		return "this node is copying the history from other members"
	case status.CheckShutdown:
		return "this node is about to stop"
	case status.CheckDiskSpeed:
		return fmt.Sprintf("its syncs take %v, so other nodes answer sooner; check its disk and its CPU", n.speed.Get().Sync.Round(time.Millisecond))
	}
	return ""
}

// IsReady reports whether the node is ready for reads, as GET /readyz does.
func (n *Node) IsReady() bool { return n.condition().Ready }

// CanServe is like IsReady, but also true for a follower that is only slow.
func (n *Node) CanServe() bool { return n.condition().CanServe }

// IsSick reports whether this node is slow, hung or cut off, so that its clients should move to
// other nodes. It is cheap enough for each request.
func (n *Node) IsSick() bool { return n.cheapFacts().MayBeSick() && n.condition().Sick }

// IsCutOff reports whether this node's condition is cut_off. It is cheap enough for each request.
func (n *Node) IsCutOff() bool { return n.cutOff.Load() && n.condition().Condition == status.CutOff }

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
