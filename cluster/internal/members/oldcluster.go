package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/counter"
	"tally/peer"
)

// oldClusterSilence is how long a restored node waits after an old node has answered, and after its start
// if an address is silent. The end of the wait is final, so one lost connection must not cause it.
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

// RefuseWrite returns OldCluster as a definite error, or nil.
func (m *Membership) RefuseWrite() *counter.Error {
	if problem := m.OldCluster(); problem != "" {
		return counter.Errorf(counter.NoLeader, "%s", problem)
	}
	return nil
}

// AwaitOldCluster makes a newly restored node refuse writes for as long as another cluster answers at
// an address in its settings. The node is a quorum by itself, so both clusters would acknowledge
// writes otherwise. AwaitOldCluster returns at once, and must be called before any write can arrive.
func (m *Membership) AwaitOldCluster() {
	addresses := m.Exchange.Listed()
	if m.Peers != nil {
		addresses = slices.Clone(m.Peers.List.Addresses)
	}
	slices.Sort(addresses)
	addresses = slices.DeleteFunc(slices.Compact(addresses), func(address string) bool { return address == m.Exchange.PeerAddr })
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
	quietSince := time.Now()
	for {
		running, silent := m.lookForOldNodes(ctx, addresses)
		if ctx.Err() != nil {
			return // a node that is closing hears no answers, but may still have writes to refuse
		}
		if !m.isNewlyRestored() {
			m.Logger.Warn("another node has joined, so this node now accepts writes; stop any old node that still runs", "node", m.Raft.ID, "running", running)
			break
		}
		isCertain := len(silent) == 0 && m.oldNodes.Load() == 0
		if len(running) > 0 {
			quietSince = time.Now()
			m.refuseBeside(running)
		} else if isCertain || time.Since(quietSince) >= oldClusterSilence {
			m.Logger.Info("no node of the old cluster answers, so this node now accepts writes", "node", m.Raft.ID, "unreachable", silent)
			break
		}
		if !raftnode.Sleep(ctx, status.ExchangeInterval) {
			return
		}
	}
	m.Members.OldCluster.Store(nil)
	m.awaitsOldCluster.Store(false)
}

// refuseBeside reports that the old nodes are running.
func (m *Membership) refuseBeside(running []string) {
	problem := fmt.Sprintf(`%s was restored or recovered, and refuses writes while another cluster answers; stop the old nodes (%s), and run "tally set-aside" for each; `+
		`if you have restored those nodes too and want to keep their data, stop %[1]s and set its data aside instead`, m.Raft.ID, strings.Join(running, ", "))
	if problem != m.OldCluster() {
		m.Logger.Warn("the old cluster is still running", "node", m.Raft.ID, "reason", problem)
	}
	m.Members.OldCluster.Store(&problem)
	m.oldNodes.Store(int32(len(running)))
}

// refuseNewMember returns why a restored node admits no member yet, or nil. A second member would end
// its wait. That is allowed beside a single old node, which is no quorum, because earlier releases let
// the others join while that node still ran.
func (m *Membership) refuseNewMember() *counter.Error {
	if m.oldNodes.Load() == 1 {
		return nil
	}
	return m.RefuseWrite()
}

// lookForOldNodes describes the nodes at the addresses that belong to another cluster than this node. Any
// other cluster counts, because the backup may be from an earlier one than the one that runs. silent has
// the addresses that neither answered nor refused the connection, so that a node may run there.
func (m *Membership) lookForOldNodes(ctx context.Context, addresses []string) (running, silent []string) {
	ctx, cancel := context.WithTimeout(ctx, m.Raft.Deadlines.Dial()+m.Raft.Deadlines.Exchange())
	defer cancel()
	hellos, errs := make([]peer.Hello, len(addresses)), make([]error, len(addresses))
	var asked sync.WaitGroup
	for i, address := range addresses {
		asked.Go(func() { hellos[i], errs[i] = m.Port.Identify(ctx, address) })
	}
	asked.Wait()
	for i, address := range addresses {
		if id := hellos[i].ClusterID; id != "" && id != m.Exchange.ClusterID() {
			running = append(running, hellos[i].NodeID+" at "+address)
		} else if errs[i] != nil && !errors.Is(errs[i], syscall.ECONNREFUSED) {
			silent = append(silent, address)
		}
	}
	return running, silent
}
