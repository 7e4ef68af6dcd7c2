package members

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
)

// oldClusterSilence is how long old nodes that have answered must stay silent to count as stopped. The
// decision is final, so one lost connection must not be enough.
const oldClusterSilence = 3 * time.Second

// OldCluster returns why this restored node refuses writes, or "". See AwaitOldCluster.
func (m *Membership) OldCluster() string {
	if !m.awaitsOldCluster.Load() {
		return ""
	}
	if problem := m.Members.OldCluster.Load(); problem != nil {
		return *problem
	}
	return m.Raft.ID + " was restored or recovered, and is checking that the old nodes have stopped"
}

// AwaitOldCluster makes a newly restored node refuse writes for as long as another cluster answers at
// an address in its settings. The node is a quorum by itself, so both clusters would acknowledge
// writes otherwise. AwaitOldCluster returns at once, and must be called before any write can arrive.
func (m *Membership) AwaitOldCluster() {
	addresses := m.Exchange.Listed()
	if m.Peers != nil {
		addresses = slices.Clone(m.Peers.List.Addresses)
	}
	addresses = slices.DeleteFunc(addresses, func(address string) bool { return address == m.Exchange.PeerAddr })
	if len(addresses) == 0 || !m.isNewlyRestored() {
		return
	}
	m.awaitsOldCluster.Store(true)
	m.Raft.Tasks.Start(func() { m.watchOldCluster(m.Raft.Tasks.Ctx, addresses) })
}

// isNewlyRestored reports whether this node is the only member of a restored cluster, and has never
// found the old cluster stopped.
//
// A restore leaves the node's ID as a placeholder for its address, and recordAddresses keeps that until
// the wait is over. So the wait continues after a restart, but old nodes that return later cannot begin
// it again.
func (m *Membership) isNewlyRestored() bool {
	servers := m.Raft.Servers()
	return m.Raft.IsRestored() && len(servers) == 1 && string(servers[0].Address) == m.Raft.ID
}

func (m *Membership) watchOldCluster(ctx context.Context, addresses []string) {
	var answered time.Time
	for m.isNewlyRestored() {
		running := m.otherClustersAt(ctx, addresses)
		if ctx.Err() != nil {
			return // a node that is closing hears no answers, but may still have writes to refuse
		}
		if len(running) > 0 {
			answered = time.Now()
			m.refuseBeside(running)
		} else if time.Since(answered) >= oldClusterSilence {
			break
		}
		if !raftnode.Sleep(ctx, status.ExchangeInterval) {
			return
		}
	}
	m.Members.OldCluster.Store(nil)
	m.awaitsOldCluster.Store(false)
	if !answered.IsZero() {
		m.Logger.Info("this node now accepts writes", "node", m.Raft.ID)
	}
}

// refuseBeside reports that the old nodes are running.
func (m *Membership) refuseBeside(running []string) {
	problem := fmt.Sprintf(`%s was restored or recovered, and refuses writes while another cluster answers; stop the old nodes (%s), and run "tally set-aside" for each; if they are the new cluster, do that for this node instead`,
		m.Raft.ID, strings.Join(running, ", "))
	if problem != m.OldCluster() {
		m.Logger.Warn("the old cluster is still running", "node", m.Raft.ID, "reason", problem)
	}
	m.Members.OldCluster.Store(&problem)
}

// otherClustersAt describes the nodes at the addresses that belong to another cluster than this node.
// Any other cluster counts, because the backup may be from an earlier one than the one that runs.
func (m *Membership) otherClustersAt(ctx context.Context, addresses []string) []string {
	ctx, cancel := context.WithTimeout(ctx, m.Raft.Deadlines.Dial()+m.Raft.Deadlines.Exchange())
	defer cancel()
	found := make([]string, len(addresses))
	var asked sync.WaitGroup
	for i, address := range addresses {
		asked.Go(func() {
			hello, err := m.Port.Identify(ctx, address)
			if err == nil && hello.ClusterID != "" && hello.ClusterID != m.Exchange.ClusterID() {
				found[i] = hello.NodeID + " at " + address
			}
		})
	}
	asked.Wait()
	return slices.DeleteFunc(found, func(node string) bool { return node == "" })
}
