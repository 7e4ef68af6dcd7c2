package members

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/internal/replication/peer"
	"tally/internal/replication/storage"
)

const (
	// oldClusterSilence is how long a restored node waits after its start, so that old nodes can call it,
	// and after it has last heard of an old node. The end of the wait is final, so one lost connection
	// must not cause it.
	oldClusterSilence = 3 * time.Second
	// oldNodesMax bounds oldNodes: without TLS, anybody can call under any ID.
	oldNodesMax = 16
)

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

// awaitOldCluster returns once no node of another cluster calls this one, or answers at an address in its
// settings. A restored node is a quorum by itself, so both clusters would acknowledge writes otherwise.
// Any other cluster counts, because the backup may be from an earlier one than the one that runs.
func (m *Membership) awaitOldCluster(ctx context.Context) {
	started, silence := time.Now(), m.Raft.Deadlines.Scale(oldClusterSilence)
	for {
		for address, hello := range m.otherClustersAt(ctx, m.listed(), peer.Claim{}) {
			m.oldNodes.add(hello.NodeID, address)
		}
		if ctx.Err() != nil {
			return // a node that is closing hears no answers, but may still have requests to refuse
		}
		if running := m.oldNodes.heardWithin(silence); len(running) > 0 {
			m.refuseClients(fmt.Sprintf(`%s was restored or recovered, and serves no clients while another cluster runs; stop the old nodes (%s), and run "tally set-aside" for each; `+
				`to keep their data, stop %[1]s and set its data aside instead`, m.Raft.ID, strings.Join(running, ", ")))
		} else if time.Since(started) >= silence {
			break
		}
		if !raftnode.Sleep(ctx, status.ExchangeInterval) {
			return
		}
	}
	if err := m.saveRestoredAlone(len(m.listed()) == 0); err != nil {
		m.Fatal(fmt.Errorf("cannot record the end of the wait for the old cluster: %w", err))
		return
	}
	m.serveClients()
}

// restoredAloneKey is 1 in the stable store if the settings named no other node when the wait ended, as on
// a machine that tests a backup. Settings that name a cluster later mean that the node is to join that
// cluster, and was not emptied first. Nothing else distinguishes it from a node that has replaced that cluster.
var restoredAloneKey = []byte("RestoredAlone")

func (m *Membership) loadRestoredAlone() {
	value, err := m.Stable.GetUint64(restoredAloneKey)
	if err != nil && !errors.Is(err, storage.ErrKeyNotFound) {
		m.Fatal(fmt.Errorf("cannot read how this node was restored: %w", err))
	}
	m.restoredAlone.Store(value == 1)
}

func (m *Membership) saveRestoredAlone(alone bool) error {
	if m.restoredAlone.Swap(alone) == alone {
		return nil
	}
	if alone {
		return m.Stable.SetUint64(restoredAloneKey, 1)
	}
	return m.Stable.SetUint64(restoredAloneKey, 0)
}

// oldNodes records when a restored node has last heard of each node of another cluster.
type oldNodes struct {
	mu    sync.Mutex
	heard map[string]time.Time // by "ID at address"
}

func (o *oldNodes) add(id, address string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.heard == nil {
		o.heard = map[string]time.Time{}
	}
	name := id + " at " + address
	if _, known := o.heard[name]; known || len(o.heard) < oldNodesMax {
		o.heard[name] = time.Now()
	}
}

// heardWithin returns the sorted names of the nodes that were added within d, and forgets the others.
func (o *oldNodes) heardWithin(d time.Duration) []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.heard, func(_ string, at time.Time) bool { return time.Since(at) >= d })
	return slices.Sorted(maps.Keys(o.heard))
}
