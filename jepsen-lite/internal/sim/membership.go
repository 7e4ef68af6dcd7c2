package sim

import (
	"cmp"
	"fmt"
	"slices"

	"tally/internal/testkit/clustertest"
	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/workload"
	"tally/server"
)

// endpoints returns the members with the addresses for clients.
func (w *world) endpoints() []workload.Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	var nodes []workload.Node
	for _, id := range w.members {
		nodes = append(nodes, endpoint(id))
	}
	return nodes
}

func endpoint(id string) workload.Node { return workload.Node{ID: id, URL: "http://" + id + ":8101"} }

// nodes returns the members, running or not.
func (w *world) nodes() nodes {
	w.mu.Lock()
	ids := slices.Clone(w.members)
	w.mu.Unlock()
	var nodes nodes
	for _, id := range ids {
		nodes = append(nodes, w.cluster.Node(id))
	}
	return nodes
}

// isMember reports whether operators want the node in the cluster.
func (w *world) isMember(id string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Contains(w.members, id)
}

// setMember records whether operators want the node in the cluster.
func (w *world) setMember(id string, wanted bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.members = slices.DeleteFunc(w.members, func(member string) bool { return member == id })
	if wanted {
		w.members = append(w.members, id)
	}
}

// newMember creates a machine that joins. At each start it gets the addresses of the members.
func (w *world) newMember() *clustertest.Node {
	w.mu.Lock()
	w.created++
	id := fmt.Sprintf("n%d", w.created)
	n := w.cluster.Add(id) // must exist before it is listed in w.members
	w.members = append(w.members, id)
	w.mu.Unlock()
	n.Configure(func(config *server.Config) { config.Join = w.peers(id) })
	w.connect(n)
	return n
}

// move changes the peer port of a node from its next start on.
func (w *world) move(n *clustertest.Node, port int) {
	w.mu.Lock()
	w.ports[n.ID] = port
	w.mu.Unlock()
	n.Move(port)
}

// peerAddress returns the address where a node listens for other nodes.
func (w *world) peerAddress(id string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return fmt.Sprintf("%s:%d", id, cmp.Or(w.ports[id], 9101))
}

// peers returns the peer addresses of all members except for one.
func (w *world) peers(except string) (addresses []string) {
	for _, n := range w.nodes() {
		if n.ID != except {
			addresses = append(addresses, w.peerAddress(n.ID))
		}
	}
	return addresses
}

// withAddresses returns members with their current addresses. An operator who moves a node also
// changes the settings of the others.
func (w *world) withAddresses(members []server.Member) []server.Member {
	members = slices.Clone(members)
	for i := range members {
		members[i].PeerAddr = w.peerAddress(members[i].ID)
	}
	return members
}

// requestRemoval asks a node once to remove another, and records the reply.
func (w *world) requestRemoval(through, n *clustertest.Node) history.Type {
	reply := through.RemoveMember(n.ID)
	outcome := history.TypeInfo
	switch {
	case reply.OK():
		outcome = history.TypeOK
		w.mu.Lock()
		w.removed[n.ID] = true
		w.mu.Unlock()
	case reply.Definite:
		outcome = history.TypeFail
	}
	w.recorder.Removal(history.Removal{Member: n.ID, Node: through.ID, Outcome: outcome, Error: reply.Detail})
	return outcome
}

// mismatch describes how the members of the cluster differ from those that operators want, "" if
// they do not. It repeats removals that were not acknowledged.
func (w *world) mismatch() string {
	if w.plan.Peers {
		return w.peersMismatch()
	}
	members := w.nodes()
	listed := map[string]bool{} // IDs that any member lists
	for _, n := range members {
		own := map[string]bool{}
		for _, member := range n.Status().Members {
			own[member.ID], listed[member.ID] = true, true
		}
		for _, wanted := range members {
			if !own[wanted.ID] {
				return fmt.Sprintf("%s does not list %s as a member", n.ID, wanted.ID)
			}
		}
	}
	for _, n := range w.cluster.Nodes() {
		if w.isMember(n.ID) {
			continue
		}
		w.mu.Lock()
		removed := w.removed[n.ID]
		w.mu.Unlock()
		switch {
		case !listed[n.ID] && n.Running() && w.unreadyNode(n) == "":
			return n.ID + " is not a member, but reports that it is ready"
		case !listed[n.ID]:
			n.Crash()
		case removed:
			return n.ID + " was removed, and is still listed as a member"
		default:
			w.requestRemoval(members[0], n)
			return "the removal of " + n.ID + " was not acknowledged yet"
		}
	}
	return ""
}
