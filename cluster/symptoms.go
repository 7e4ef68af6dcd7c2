package cluster

import "tally/counter"

// notReadyRoundsMin is the number of status rounds, one a second, after which a node reports that it
// is not ready. An election or a restart takes fewer.
const notReadyRoundsMin = 10

// usualRestartsMax is the most recent restarts that a node does not report. An upgrade and its
// rollback take two. The alert TallyNodeRestarts has the same limit.
const usualRestartsMax = 2

// addSymptoms adds those that concern the Raft node.
func (n *Node) addSymptoms(symptoms *counter.Symptoms) {
	if n.notReadyRounds.Load() >= notReadyRoundsMin {
		_, symptoms.NotReady = n.notReady()
	}
	if n.raft.Leads() {
		symptoms.DiskRefusal = n.disk.RefusalText(true)
	}
	symptoms.PeersMismatch = n.peersMismatch()
	life := n.members.Life.Load()
	symptoms.OtherCluster, symptoms.UnknownAddresses = life.Conflict, life.UnknownAddresses
	symptoms.StepDowns = n.exchange.StepDowns.Count()
	symptoms.BrokenLink = n.links.Voter()
	symptoms.SlowSyncs = n.speed.Get().IsStillNoticeable()
	symptoms.RepeatedStalls = n.speed.Get().Stalls
	if stall, _ := n.config.Storage.Stall(); stall >= n.raft.Deadlines.Disk() {
		symptoms.DiskStallSeconds = stall.Seconds()
	}
	symptoms.Lagging = n.lag.Lasts()
	if restarts := len(n.exchange.Restarts.Times()[n.config.NodeID]); restarts > usualRestartsMax {
		symptoms.Restarts = restarts
	}
}
