package members

import (
	"context"
	"iter"
	"slices"
	"sync"

	"tally/counter"
	"tally/internal/replication/peer"
)

// After a restore, only one cluster may serve clients. The restored node first waits for the old cluster
// to stop (oldcluster.go). If old nodes return after that, they stop serving (replaced.go). This file has
// what both share. See docs/decisions/0002-one-node-bootstraps.md.

// WatchOtherClusters keeps Refusal current until the node closes. It returns at once, and must be called
// before any request can arrive.
func (m *Membership) WatchOtherClusters() {
	ctx, waits := m.Raft.Tasks.Ctx, m.isNewlyRestored()
	m.awaitsOldCluster.Store(waits)
	m.RefusalChanged()
	m.loadRestoredAlone()
	firstLook, endFirstLook := context.WithTimeout(ctx, m.Raft.Deadlines.Scale(firstLookMax))
	m.firstLook = firstLook.Done()
	m.Raft.Tasks.Start(func() {
		defer endFirstLook()
		if waits {
			endFirstLook()
			m.awaitOldCluster(ctx)
		}
		m.watchForSuccessor(ctx, endFirstLook)
	})
}

// Refusal returns why this node serves no clients around a restore. The state is "" if it does serve.
// The reason says what has happened, and after the first semicolon what to do.
func (m *Membership) Refusal() (state counter.RestoreState, reason string) {
	waits := m.awaitsOldCluster.Load() // first, because serveClients clears it last
	switch problem := m.Members.TwoClusters.Load(); {
	case waits && problem == nil:
		return counter.RestoreWaiting, m.Raft.ID + " was restored or recovered, and is checking that the old nodes have stopped; try again in a few seconds"
	case waits:
		return counter.RestoreWaiting, *problem
	case problem != nil:
		return counter.RestoreReplaced, *problem
	}
	return "", ""
}

// Refuse returns Refusal as a definite error, or nil.
func (m *Membership) Refuse() *counter.Error {
	if state, reason := m.Refusal(); state != "" {
		return counter.Errorf(counter.NoLeader, "%s", reason)
	}
	return nil
}

func (m *Membership) refuseClients(reason string) {
	previous := m.Members.TwoClusters.Swap(&reason)
	if previous == nil || *previous != reason {
		m.Logger.Warn("this node serves no clients, because two clusters run after a restore", "node", m.Raft.ID, "reason", reason)
		m.RefusalChanged()
	}
}

func (m *Membership) serveClients() {
	m.Members.TwoClusters.Store(nil)
	m.awaitsOldCluster.Store(false)
	m.RefusalChanged()
	m.Logger.Info("no other cluster answers, so this node now serves clients", "node", m.Raft.ID)
}

// CalledByOtherCluster is peer.Config.OnOtherCluster. Old nodes keep calling their former member, even
// if its settings do not name them.
func (m *Membership) CalledByOtherCluster(caller peer.Hello) {
	m.oldNodes.add(caller.NodeID, caller.PeerAddr)
}

// HasReplacedOtherCluster reports whether a node of an older cluster has looked for its successor here
// since this node's start, and has received a claim. That explains why this node's settings name nodes of
// another cluster, and those nodes must not make it unready. Other calls prove nothing, because nodes
// call every address in their settings.
func (m *Membership) HasReplacedOtherCluster() bool { return m.hasReplaced.Load() }

// listed returns the addresses of the other nodes in this node's settings.
func (m *Membership) listed() []string {
	addresses := m.Exchange.Listed()
	if m.Peers != nil {
		addresses = slices.Clone(m.Peers.List.Addresses)
	}
	slices.Sort(addresses)
	return slices.DeleteFunc(slices.Compact(addresses), func(address string) bool { return address == m.Exchange.PeerAddr })
}

// otherClustersAt asks all addresses at once. It yields those at which a node of another cluster answers,
// each as soon as its hello arrives.
func (m *Membership) otherClustersAt(ctx context.Context, addresses []string, own peer.Claim) iter.Seq2[string, peer.Hello] {
	return func(yield func(string, peer.Hello) bool) {
		var asked sync.WaitGroup
		defer asked.Wait()
		ctx, cancel := context.WithTimeout(ctx, m.Raft.Deadlines.Dial())
		defer cancel()
		hellos, answered := make([]peer.Hello, len(addresses)), make(chan int, len(addresses))
		for i, address := range addresses {
			asked.Go(func() {
				hellos[i], _ = m.Port.IdentifyWith(ctx, address, own) // without an answer, the hello is empty
				answered <- i
			})
		}
		for range addresses {
			i := <-answered
			if id := hellos[i].ClusterID; id != "" && id != m.Exchange.ClusterID() && !yield(addresses[i], hellos[i]) {
				return
			}
		}
	}
}
