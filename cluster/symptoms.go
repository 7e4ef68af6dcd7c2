package cluster

import (
	"slices"

	"tally/cluster/internal/status"
	"tally/counter"
)

// notReadyRoundsMin is the number of status rounds, one a second, after which a node reports that it
// is not ready. An election or a restart takes fewer.
const notReadyRoundsMin = 10

// usualRestartsMax is the most recent restarts that a node does not report. An upgrade and its
// rollback take two. The alert TallyNodeRestarts has the same limit.
const usualRestartsMax = 2

// cutOffRoundsMin is the number of such rounds after which a node without a link to a leader is cut off.
const cutOffRoundsMin = 5

// observeReadiness counts the status rounds in which this node could not serve.
func (n *Node) observeReadiness(view status.View) {
	if n.CanServe() {
		n.notReadyRounds.Store(0)
	} else {
		n.notReadyRounds.Add(1)
	}
	reachesLeader := view.Leader == view.Self.ID || slices.Contains(view.Self.Linked, view.Leader)
	n.cutOff.Store(!reachesLeader && n.notReadyRounds.Load() >= cutOffRoundsMin)
}

// CanServe is like IsReady, but also true for a follower that is only slow.
func (n *Node) CanServe() bool {
	return !slices.ContainsFunc(n.Ready(false), func(c counter.Check) bool { return !c.OK && c.Name != slowDiskCheck })
}

// IsSick reports whether this node is slow, hung or cut off, so that its clients should move to
// other nodes. It is cheap enough for each request.
func (n *Node) IsSick() bool { return n.cutOff.Load() || n.hang.Lasts() || n.speed.Get().Avoidable }

// addSymptoms adds those that concern the Raft node.
func (n *Node) addSymptoms(symptoms *counter.Symptoms) {
	if n.notReadyRounds.Load() >= notReadyRoundsMin {
		symptoms.NotReady = n.notReady()
	}
	if n.raft.Leads() {
		symptoms.DiskRefusal = n.disk.RefusalText(true)
	}
	symptoms.PeersMismatch = n.peersMismatch()
	symptoms.StepDowns = n.exchange.StepDowns.Count()
	symptoms.BrokenLink = n.links.Voter()
	symptoms.SlowSyncs = n.speed.Get().IsStillNoticeable()
	if stall, _ := n.config.Storage.Stall(); stall >= n.raft.Deadlines.Disk() {
		symptoms.DiskStallSeconds = stall.Seconds()
	}
	symptoms.Lagging = n.lag.Lasts()
	if restarts := len(n.exchange.Restarts.Times()[n.config.NodeID]); restarts > usualRestartsMax {
		symptoms.Restarts = restarts
	}
}
