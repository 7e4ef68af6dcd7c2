package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/internal/replication/peer"
)

// OtherMembers returns the IDs of the other members. known is false if this node is not a member,
// as far as it knows.
func (n *Node) OtherMembers() (ids []string, known bool) {
	all := n.raft.MemberIDs()
	ids = slices.DeleteFunc(all, func(id string) bool { return id == n.config.NodeID })
	return ids, len(ids) < len(all)
}

// HistoryKeepers returns the other members that had a history when this node last heard of them.
func (n *Node) HistoryKeepers() []string {
	ids, _ := n.OtherMembers()
	return slices.DeleteFunc(ids, func(id string) bool { return !n.members.Get(id).History })
}

// historyWaitMax is how long the copy of the history can delay the readiness of a node.
const historyWaitMax = 15 * time.Minute

// waitsForHistory reports whether the node is not ready because it copies the history. Otherwise a
// supervisor that replaces one node after the other could delete the last copy.
func (n *Node) waitsForHistory() bool {
	return n.config.CopiesHistory != nil && !n.hasHistory.Load() && n.config.CopiesHistory()
}

// awaitHistory ends the effect of waitsForHistory once the node has had the history, or after
// historyWaitMax. A later gap must not take a serving node out of its load balancer.
func (n *Node) awaitHistory(ctx context.Context) {
	defer n.hasHistory.Store(true)
	for waited := time.Duration(0); waited < historyWaitMax; {
		// The pause also lets the history learn of the snapshot with which the node has caught up.
		caughtUp := n.caughtUp.Load()
		if !raftnode.Sleep(ctx, time.Second) || caughtUp && !n.waitsForHistory() {
			return
		}
		if caughtUp {
			waited += time.Second
		}
	}
	n.logger.Warn("this node is ready, but has not copied the whole history from the other nodes yet; do not replace another node until the metric tally_history_fetching is 0", "waited", historyWaitMax)
}

// AskHistory sends a request to the Config.History of a member. The reply is nil if it has none.
func (n *Node) AskHistory(ctx context.Context, id string, request []byte) ([]byte, error) {
	reply, err := n.port.Call(ctx, id, message.MethodHistory, request)
	if errors.Is(err, peer.ErrUnknownMethod) {
		return nil, nil
	}
	return reply, err
}

func (n *Node) handleHistory(call *peer.Call) {
	// The history's disk may hang. The connection's goroutine must not wait for it, because proposals
	// and reads share it. Close must not wait either, so this is not one of the Tasks.
	go func() { call.Reply(n.config.History(call.Payload)) }()
}
