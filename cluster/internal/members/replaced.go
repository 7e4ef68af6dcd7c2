package members

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/fsm"
	"tally/internal/replication/peer"
)

const (
	// successorSilence is how long a replaced node keeps refusing clients after it has last heard of the new
	// cluster. It outlasts an election or a quick restart there.
	successorSilence = 10 * time.Second
	// firstLookMax is how long after its start a node may delay its first term, to hear of a new cluster. It
	// is hardly longer than the first election, because a machine that is off never answers.
	firstLookMax = 500 * time.Millisecond
)

// AwaitFirstLook waits until this node has asked once, since its start, whether its cluster was replaced.
// A leader calls it before it opens its term, so that old nodes that return acknowledge no write.
func (m *Membership) AwaitFirstLook() { <-m.firstLook }

// watchForSuccessor refuses clients for as long as a cluster serves that has replaced this node's. It calls
// looked after each round.
func (m *Membership) watchForSuccessor(ctx context.Context, looked func()) {
	var heard time.Time // zero unless this node is replaced
	for {
		voters := m.silentVoters()
		addresses := slices.Clone(voters)
		if m.Raft.IsRestored() && len(m.Raft.Servers()) == 1 {
			addresses = m.listed() // another node may have been restored while this one was down
		}
		for address, hello := range m.otherClustersAt(ctx, addresses, peer.Claim{Index: m.Raft.LastIndex()}) {
			if !m.isSuccessor(hello, address, slices.Contains(voters, address)) {
				continue
			}
			if heard.IsZero() {
				m.refuseClients(fmt.Sprintf(`%s serves no clients, because a restore or recovery has replaced its cluster with that of %s at %s; `+
					`to keep the new cluster, stop %[1]s and the other old nodes, and run "tally set-aside" for each; `+
					`to keep the old cluster, stop all nodes, set the new ones aside, and use "tally recover" on the old ones, or revisions go back for clients; `+
					`either way, the writes that only the other cluster has are lost`, m.Raft.ID, hello.NodeID, address))
			}
			heard = time.Now()
		}
		looked()
		if !heard.IsZero() && time.Since(heard) >= m.Raft.Deadlines.Scale(successorSilence) {
			heard = time.Time{}
			m.serveClients()
		}
		pause := status.ExchangeInterval
		if m.Raft.LeaderID() == "" { // if the network has just returned, ask before an election ends
			pause = joinRetry
		}
		if !raftnode.Sleep(ctx, pause) {
			return
		}
	}
}

// silentVoters returns the addresses of the other voters from which this node has not heard recently.
func (m *Membership) silentVoters() (addresses []string) {
	for _, id := range m.Raft.Voters() {
		// An ID in place of an address is a placeholder; see freeAddress.
		if address, _ := m.Members.PeerAddr(id); id != m.Raft.ID && address != id && !m.Members.Get(id).Reachable() {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// isSuccessor reports whether the node of another cluster that has answered at an address serves in a
// cluster that has replaced this node's.
//
// A restored log begins at the time of the restore, so the newer cluster has the higher index, and two
// clusters never stop each other. But an address may also have passed to a stranger. So the other node
// must name this one in its settings, or be at a voter's address with data from the same source.
func (m *Membership) isSuccessor(other peer.Hello, address string, isVoter bool) bool {
	claim := other.Claim
	if claim.Index <= m.Raft.LastIndex() || other.PeerAddr != address {
		return false
	}
	_, hasEpoch := m.Raft.Machine.EpochEnd(claim.Source)
	// A node without a snapshot has no epochs until it has a leader.
	sharesSource := hasEpoch || claim.Source == fsm.ClusterTag(m.Exchange.ClusterID())
	return claim.Listed || isVoter && sharesSource
}

// Claim is peer.Config.Claim. A node that waits, or that is left without a quorum, claims nothing, because
// no cluster would serve otherwise. The only voter need not wait for its election.
func (m *Membership) Claim(asker peer.Hello) peer.Claim {
	m.oldNodes.add(asker.NodeID, asker.PeerAddr)
	hasQuorum := m.Raft.LeaderID() != "" || slices.Equal(m.Raft.Voters(), []string{m.Raft.ID})
	if !m.Raft.IsRestored() || m.awaitsOldCluster.Load() || !hasQuorum {
		return peer.Claim{}
	}
	listed, index := m.listed(), m.Raft.LastIndex()
	if m.restoredAlone.Load() && len(listed) > 0 && len(m.Raft.Servers()) == 1 {
		return peer.Claim{} // see restoredAloneKey
	}
	if seeksSuccessor := asker.Claim.Index > 0; seeksSuccessor && asker.Claim.Index < index {
		m.hasReplaced.Store(true)
	}
	return peer.Claim{Index: index, Source: m.Raft.Machine.EpochOf(0), Listed: slices.Contains(listed, asker.PeerAddr)}
}
