package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/cluster/internal/status"
	"tally/counter"
)

// Leader returns the leader that this node knows, or nil.
func (n *Node) Leader() *counter.Leader { return n.leadership.Leader() }

// HasLeader reports whether this node knows a leader. Unlike Leader, it allocates nothing.
func (n *Node) HasLeader() bool { return n.raft.LeaderID() != "" }

// ReloadTLS makes the node reload the certificates that it uses with other nodes.
func (n *Node) ReloadTLS() { n.port.ReloadTLS() }

func (n *Node) reloadFailed() bool {
	return n.port.TLSBroken() || n.config.ReloadFailed != nil && n.config.ReloadFailed()
}

// ClockSkew returns how far this node's wall clock is ahead of the median of the voters'
// clocks, as of the last exchange with them.
func (n *Node) ClockSkew() time.Duration { return n.clock.OwnSkew() }

// Now estimates the cluster's time, by which counters expire.
func (n *Node) Now() time.Time { return time.UnixMilli(n.clock.NowMs(n.machine.TimeMs())) }

// Cluster requests and returns the status of every member. A member that does not answer within
// half a second is shown as unreachable.
func (n *Node) Cluster(ctx context.Context) (counter.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, n.raft.Deadlines.Status())
	defer cancel()
	// Read this node's status first. An unresponsive member delays AskAll, and a status read
	// afterwards would make the other members appear to lag.
	self := n.exchange.Self()
	answers := n.exchange.AskAll(ctx)
	answers[n.config.NodeID] = self

	active, held := n.machine.ActiveLevel()
	cluster := counter.Cluster{
		ClusterID: n.identity.ClusterID(),
		Node:      n.config.NodeID,
		Leader:    n.Leader(),
		Term:      n.raft.CurrentTerm(),
		Level:     int(active),
		LevelHeld: held,
		Members:   []counter.Member{},
		Archive:   archiveOf(answers),
	}
	cluster.Reason, cluster.NotReady = n.notReady()
	if cluster.Reason == counter.ReasonReplaced {
		cluster.Restore = counter.RestoreReplaced
	}
	hashes := comparableHashes(answers)
	for _, server := range n.raft.Servers() {
		id := string(server.ID)
		member := counter.Member{ID: id, URL: n.members.URL(id), PeerAddr: string(server.Address), Voter: server.Suffrage == raft.Voter}
		if answer, ok := answers[id]; ok {
			member.Reachable = true
			member.HighestLevel = int(n.members.Get(id).HighestLevel)
			if id == n.config.NodeID {
				member.HighestLevel = int(n.machine.HighestLevel())
			}
			member.Role = answer.Role
			member.LastIndex, member.CommitIndex, member.AppliedIndex = answer.LastIndex, answer.CommitIndex, answer.AppliedIndex
			member.StateHash = hashes[id]
			member.ReloadFailed = answer.ReloadFailed
			member.LeaderPriority = answer.LeaderPriority
			roundTrip, _ := n.members.RoundTrip(id)
			member.RoundTripSeconds = roundTrip.Round(time.Microsecond).Seconds()
		}
		cluster.Members = append(cluster.Members, member)
	}
	return cluster, nil
}

// Addresses returns what Cluster does, but only the IDs and URLs. It calls no other node.
// While Refuse returns an error, it names no member, so that clients use those of the cluster that serves.
func (n *Node) Addresses() counter.Cluster {
	if n.Refuse() != nil {
		return counter.Cluster{Node: n.config.NodeID}
	}
	cluster := counter.Cluster{ClusterID: n.identity.ClusterID(), Node: n.config.NodeID, Leader: n.Leader()}
	for _, id := range slices.Sorted(slices.Values(n.raft.MemberIDs())) {
		cluster.Members = append(cluster.Members, counter.Member{ID: id, URL: n.members.URL(id)})
	}
	return cluster
}

// MemberURLs returns the URLs at which clients reach the members, as far as this node knows them.
func (n *Node) MemberURLs() []string {
	var urls []string
	for _, server := range n.raft.Servers() {
		if url := n.members.URL(string(server.ID)); url != "" {
			urls = append(urls, url)
		}
	}
	return urls
}

// RedisAddrs returns where Redis clients reach this node, the leader, and each member, with whether
// that member has answered recently. master is "" without a leader, and while this node is hung or cut
// off, or refuses clients after a restore. It is this node if the leader has not advertised an address,
// because every node forwards changes.
func (n *Node) RedisAddrs() (self, master string, reachable map[string]bool) {
	self, leader := n.config.RedisAddr, n.raft.LeaderID()
	reachable = map[string]bool{self: true}
	for _, id := range n.raft.MemberIDs() {
		if member := n.members.Get(id); member.RedisAddr != "" { // the table lacks this node
			reachable[member.RedisAddr] = reachable[member.RedisAddr] || member.Reachable()
		}
	}
	if leader != "" && !n.condition().Condition.IsUnusable() && n.membership.Refuse() == nil {
		master = cmp.Or(n.members.Get(leader).RedisAddr, self)
	}
	return self, master, reachable
}

// Standing reports whether this node leads, and whether it has lost its leader so recently that an
// election is probably running.
func (n *Node) Standing() (leads, electing bool) {
	const electionsMax = 6 // the wait for the old leader, and a few split votes
	return n.raft.Leads(), n.raft.LeaderID() == "" && time.Since(n.raft.LastContact()) < electionsMax*n.config.ElectionTimeout
}

// comparableHashes returns each member's state hash at the newest index for which every member
// reported a hash. It returns nil if there is no such index.
func comparableHashes(answers map[string]message.NodeInfo) map[string]*counter.StateHash {
	byIndex := map[uint64]map[string]*counter.StateHash{}
	for id, answer := range answers {
		for _, hash := range answer.Hashes() {
			if byIndex[hash.Index] == nil {
				byIndex[hash.Index] = map[string]*counter.StateHash{}
			}
			byIndex[hash.Index][id] = &hash
		}
	}
	var common map[string]*counter.StateHash
	newest := uint64(0)
	for index, hashes := range byIndex {
		if len(hashes) == len(answers) && index >= newest {
			newest, common = index, hashes
		}
	}
	return common
}

// ID returns the ID of the cluster, "" before it is known.
func (n *Node) ID() string { return n.identity.ClusterID() }

// Removed reports whether this node was removed from its cluster.
func (n *Node) Removed() bool { return n.members.Removed() }

// Refuse returns a definite error while this node serves no clients, because of another cluster; see
// the package lifecycle. Otherwise it returns nil.
func (n *Node) Refuse() *counter.Error { return n.membership.Refuse() }

// Replaces reports whether this node's cluster replaces another one.
func (n *Node) Replaces(clusterID string) bool { return n.members.Life.Load().Replaces(clusterID) }

// Origin returns the ID of the cluster, and whether the cluster began with the data of another one;
// see BeginCluster. The ID is "" until the node has data of the cluster.
func (n *Node) Origin() (id string, restored bool) {
	if n.raft.LastIndex() == 0 {
		return "", false
	}
	return n.ID(), n.raft.IsRestored()
}

// missingLeader says why this node knows no leader.
func (n *Node) missingLeader() string {
	_, missing := n.members.MissingQuorum()
	reason := cmp.Or(missing, n.unreachableLeader(), "an election is in progress")
	if err := n.lookupError(); err != nil {
		return fmt.Sprintf("a name does not resolve (%v); check DNS: %s", err, reason)
	}
	return reason
}

// unreachableLeader says why this node does not follow the leader of the others, or returns "".
func (n *Node) unreachableLeader() string {
	if n.hang.Lasts() {
		return "this node cannot follow a leader without its disk"
	}
	view := n.exchange.LastView()
	for _, answer := range view.Answers {
		if slices.Contains(answer.Linked, answer.Leader) && answer.Leader != n.config.NodeID && !slices.Contains(view.Self.Linked, answer.Leader) {
			return fmt.Sprintf("%s has no link to the leader %s; check the network between them", n.config.NodeID, answer.Leader)
		}
	}
	return ""
}

// notReady returns the first failed check of readiness, if there is one. Later ones follow from it.
// The detail can contain paths, so it is only for admins.
func (n *Node) notReady() (reason counter.Reason, detail string) {
	life := n.members.Life.Load()
	if life.Refuses() {
		return life.Reason, life.Advice
	}
	for _, check := range n.Ready(false) {
		if !check.OK && check.Name == status.CheckCaughtUp {
			return "", "it is catching up: " + check.Detail
		} else if !check.OK {
			reason, _ = n.members.MissingQuorum()
			check.Detail = strings.Replace(check.Detail, life.Detail, life.Advice, 1)
			if life.Reason == counter.ReasonNoPlace && n.raft.IsMember(n.config.NodeID) && n.raft.LeaderID() == "" {
				return reason, check.Detail // it lacks a leader, and not its place
			}
			return cmp.Or(reason, life.Reason), check.Detail
		}
	}
	return "", ""
}

// lookupError returns a failed lookup that may keep nodes apart: that of a member which does not
// answer, or of this node's own name.
func (n *Node) lookupError() error {
	for _, id := range n.raft.MemberIDs() {
		if addr, _ := n.members.PeerAddr(id); id != n.config.NodeID && !n.members.Get(id).Reachable() {
			if err := n.port.LookupError(addr); err != nil {
				return err
			}
		}
	}
	return n.port.LookupError(n.exchange.PeerAddr)
}

// exclusion returns why this node's state refuses clients, or why its cluster refuses this node, or "".
func (n *Node) exclusion() string {
	if life := n.members.Life.Load(); life.Refuses() {
		return life.Detail
	}
	return n.members.Exclusion()
}

// memberProblem returns why this node is not a member that the other members can find, or "".
func (n *Node) memberProblem() string {
	life := n.members.Life.Load()
	server, isMember := n.raft.Server(n.config.NodeID)
	recorded, current := string(server.Address), n.exchange.PeerAddr
	switch exclusion := n.exclusion(); {
	case exclusion != "":
		return exclusion
	case !isMember:
		return cmp.Or(life.Detail, n.config.NodeID+" is not a member yet")
	case recorded != current: // after a restart, other nodes would look for this node at the recorded address
		return fmt.Sprintf("the cluster still has %s at %s, not at %s; move no other node until it has", n.config.NodeID, recorded, current)
	case life.Reason != "" && life.Reason != counter.ReasonNoPlace, n.membership.Peers != nil && !life.Settled:
		return life.Detail
	case n.membership.Peers != nil || n.config.NonVoter:
		return ""
	}
	return n.membership.Displacing(n.config.NodeID)
}

// peersMismatch returns how --peers differs from the members or from their settings, or "".
func (n *Node) peersMismatch() string {
	if peers := n.membership.Peers; peers != nil {
		return peers.Mismatch()
	}
	return ""
}
