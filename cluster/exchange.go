package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/peer"
)

const (
	// exchangeInterval is how often a node requests the status of all other members.
	exchangeInterval = time.Second
	// exchangeTimeout is the timeout for one status request.
	exchangeTimeout = 800 * time.Millisecond
	// statusTimeout is how long GET /v1/cluster waits for the members to report their status.
	statusTimeout = 500 * time.Millisecond
)

// nodeInfo is a node's status. Both a status request and its reply carry the sender's nodeInfo. It
// is encoded as JSON, because it is sent rarely and should be readable in a packet capture.
type nodeInfo struct {
	ID           string              `json:"id"`
	ClusterID    string              `json:"clusterId"`
	Role         counter.Role        `json:"role"`
	Leader       string              `json:"leader"`
	Term         uint64              `json:"term"`
	LastIndex    uint64              `json:"lastIndex"`
	CommitIndex  uint64              `json:"commitIndex"`
	AppliedIndex uint64              `json:"appliedIndex"`
	Hash         counter.StateHash   `json:"hash"`        // at AppliedIndex
	Checkpoints  []counter.StateHash `json:"checkpoints"` // at multiples of 1,000, ascending
	Addresses    map[string]address  `json:"addresses"`   // of other nodes, by ID
	ClockMs      int64               `json:"clockMs"`     // the node's wall clock, Unix milliseconds
	Members      []string            `json:"members"`     // IDs in its Raft configuration, if any
	// InitialCluster is the list that the node was started with, as listOf returns it.
	InitialCluster []string `json:"initialCluster"`
	// DiskFull means that the node's free disk space is below its reserve.
	DiskFull bool `json:"diskFull,omitempty"`
	// RefusesWrites, if set, explains why this leader refuses changes for lack of disk space.
	RefusesWrites string `json:"refusesWrites,omitempty"`
	// Progress holds the sender's start count, term and applied index.
	Progress peer.Progress `json:"progress"`
	// KnownProgress, set only in replies, is the progress that the sender has on record for the
	// requesting node.
	KnownProgress peer.Progress `json:"knownProgress"`
	// Refusal, if set, is the reason why the sender would refuse a new connection from the
	// requesting node. Existing connections stay open.
	Refusal string `json:"refusal,omitempty"`
}

// exchange trades status (nodeInfo) with other nodes. With each request, the two nodes also share
// the member addresses that they know.
type exchange struct {
	config   *Config
	logger   hclog.Logger
	raft     *raftNode
	port     *peer.Port
	peerAddr string // this node's peer address
	identity *identity
	members  *members
	clock    *clock
	disk     *diskSpace
	data     *dataCheck
	admit    func(peer.Hello) error
}

// hashes returns the node's current state hash, followed by its checkpoints.
func (i *nodeInfo) hashes() []counter.StateHash {
	return append([]counter.StateHash{i.Hash}, i.Checkpoints...)
}

// self describes this node as it is now. It reads the term, the role and the last index in this
// order, as dataCheck.checkLeader requires.
func (e *exchange) self() nodeInfo {
	machine := e.raft.machine
	hash := machine.StateHash()
	var members []string
	for _, server := range e.raft.configuration() {
		members = append(members, string(server.ID))
	}
	info := nodeInfo{
		ID:           e.config.NodeID,
		ClusterID:    e.identity.clusterID(),
		Term:         e.raft.CurrentTerm(),
		Role:         e.raft.role(),
		Leader:       e.raft.leaderID(),
		LastIndex:    e.raft.LastIndex(),
		CommitIndex:  e.raft.CommitIndex(),
		AppliedIndex: hash.Index,
		Hash:         hash,
		Checkpoints:  machine.Checkpoints(),
		Addresses:    e.members.addresses(),
		ClockMs:      e.config.Clock().UnixMilli(),
		Members:      members,
		DiskFull:     e.disk.full.Load(),
		Progress:     e.data.applied(),

		InitialCluster: listOf(e.config.InitialCluster),
	}
	if info.Role == counter.RoleLeader {
		info.RefusesWrites = e.disk.refusalText(true)
	}
	return info
}

// exchangePeriodically requests the status of the other members once a second until the node
// closes. After each round it updates the identity, clock, disk status, addresses, metrics and
// cluster level. A leader that most voters cannot connect to also resigns.
func (n *Node) exchangePeriodically() {
	level := levelTimer{membership: n.membership}
	ticker := time.NewTicker(exchangeInterval)
	defer ticker.Stop()
	for {
		ctx, cancel := context.WithTimeout(n.tasks.ctx, exchangeTimeout)
		var listed sync.WaitGroup
		if n.raft.leaderID() == "" {
			listed.Go(func() { n.exchange.askListed(ctx) })
		}
		self := n.exchange.self()
		answers := n.exchange.askAll(ctx)
		listed.Wait()
		cancel()
		n.metrics.members.observe(self, answers)
		if err := n.identity.follow(); err != nil {
			n.logger.Warn("cannot save the identities of the members; trying again", "error", err)
		}
		if err := n.data.saveRecords(recordsInterval); err != nil {
			n.config.Fatal(err)
			return
		}
		n.config.Excluded(n.members.exclusion())
		n.clock.update()
		n.disk.observe(n.raft.leaderID(), n.raft.voters(), answers, n.members.running)
		n.membership.recordAddresses(n.tasks.ctx, answers)
		n.membership.resignIfUnreachable(n.tasks.ctx, answers)
		level.check(n.tasks.ctx)
		select {
		case <-n.tasks.ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// askAll requests the status of all other members concurrently, and returns the replies by node ID.
func (e *exchange) askAll(ctx context.Context) map[string]nodeInfo {
	var ids []string
	for _, server := range e.raft.configuration() {
		ids = append(ids, string(server.ID))
	}
	answers := map[string]nodeInfo{}
	for answer := range e.ask(ctx, ids) {
		answers[answer.ID] = answer
	}
	return answers
}

// askListed contacts the addresses in Config.Join and Config.InitialCluster, which updates the
// member table as a side effect. If all members change address at once, this is the only way to
// find them.
func (e *exchange) askListed(ctx context.Context) {
	addresses := slices.Clone(e.config.Join)
	for _, member := range e.config.InitialCluster {
		if member.ID != e.config.NodeID {
			addresses = append(addresses, member.PeerAddr)
		}
	}
	var asked sync.WaitGroup
	for _, address := range addresses {
		asked.Go(func() {
			if _, _, err := e.identify(ctx, address); err != nil {
				e.logger.Debug("no member at a listed address", "address", address, "error", err)
			}
		})
	}
	asked.Wait()
}

// ask requests the status of the given nodes concurrently, skipping this node. Replies are sent on
// the channel as they arrive. The channel is closed when all requests have finished or ctx is done.
func (e *exchange) ask(ctx context.Context, ids []string) <-chan nodeInfo {
	answers := make(chan nodeInfo, len(ids))
	asking := e.raft.tasks.start(func() {
		defer close(answers)
		var asked sync.WaitGroup
		for _, id := range ids {
			if id == e.config.NodeID {
				continue
			}
			asked.Go(func() {
				if answer, err := e.askMember(ctx, id); err == nil {
					answers <- answer
				}
			})
		}
		asked.Wait()
	})
	if !asking {
		close(answers)
	}
	return answers
}

// askMember requests the status of one member and records the reply.
func (e *exchange) askMember(ctx context.Context, id string) (nodeInfo, error) {
	asked := e.clock.elapsed()
	applied := e.data.lastApplied()
	question := e.self()
	reply, err := e.port.Call(ctx, id, methodInfo, toJSON(question))
	var refused *peer.RefusedError
	if errors.As(err, &refused) && refused.ByRemote {
		e.data.refused(refused)
		if e.refusalCounts(ctx, id) {
			e.members.refusedBy(id, refused.Reason)
		}
	}
	if err != nil {
		return nodeInfo{}, err
	}
	answer, err := decodeInfo(reply, id)
	switch {
	case err != nil:
		return nodeInfo{}, err
	case answer.ClusterID != "" && question.ClusterID != "" && answer.ClusterID != question.ClusterID:
		// The connection was made before the node knew its cluster.
		return nodeInfo{}, fmt.Errorf("%s has joined cluster %s", id, answer.ClusterID)
	case answer.Refusal != "":
		e.members.refusedBy(id, answer.Refusal)
		return nodeInfo{}, &peer.RefusedError{NodeID: id, ByRemote: true, Reason: answer.Refusal}
	}
	e.data.checkSelf(answer.KnownProgress)
	e.data.checkLeader(applied, question.Term, answer)
	e.data.records.raise(id, record{Progress: answer.Progress})
	e.clock.observe(id, answer.ClockMs, asked, e.clock.elapsed())
	e.learn(answer)
	return answer, nil
}

// refusalCounts reports whether a refusal at a member's address may mean that the cluster continues
// without this node. If this node is the only voter, it cannot have been removed, so it ignores
// refusals from other clusters. A refusal from its own cluster counts, because this node may be a
// copy of the real voter.
func (e *exchange) refusalCounts(ctx context.Context, id string) bool {
	if !slices.Equal(e.raft.voters(), []string{e.config.NodeID}) {
		return true
	}
	address, _ := e.members.peerAddr(id)
	hello, err := e.port.Identify(ctx, address)
	return err == nil && hello.ClusterID == e.identity.clusterID()
}

// checkSnapshot requests the leader's status before Raft installs a snapshot that is older than
// this node's state. If the leader has lost changes, checkLeader stops this node before the
// snapshot overwrites them.
func (e *exchange) checkSnapshot(leader string, index uint64) error {
	if index >= e.data.lastApplied() {
		return nil
	}
	ctx, cancel := context.WithTimeout(e.raft.tasks.ctx, exchangeTimeout)
	defer cancel()
	_, err := e.askMember(ctx, leader)
	return err
}

// identify asks the node at an address for its identity.
func (e *exchange) identify(ctx context.Context, address string) (peer.Hello, nodeInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	asked := e.clock.elapsed()
	reply, from, err := e.port.CallAddr(ctx, address, methodInfo, toJSON(e.self()))
	if err != nil {
		return peer.Hello{}, nodeInfo{}, err
	}
	answer, err := decodeInfo(reply, from.NodeID)
	if err == nil {
		e.clock.observe(from.NodeID, answer.ClockMs, asked, e.clock.elapsed())
	}
	return from, answer, err
}

// learn records a message from another node, and the addresses in it. A node without a cluster ID
// may have addresses of another cluster with the same node IDs, so its addresses are ignored.
func (e *exchange) learn(other nodeInfo) {
	e.members.sawMessage(other.ID)
	if other.ClusterID != "" {
		e.members.learn(other.Addresses)
	}
}

// handle serves a status request from another node.
func (e *exchange) handle(call *peer.Call) {
	answer := e.self()
	if err := e.admit(call.From); err != nil {
		answer.Refusal = err.Error()
	} else if question, err := decodeInfo(call.Payload, call.From.NodeID); err == nil {
		if e.raft.isMember(question.ID) {
			answer.KnownProgress = e.data.records.get(question.ID).Progress
			e.data.records.raise(question.ID, record{Progress: question.Progress})
		}
		e.learn(question)
		e.members.askedBy(question.ID)
	}
	call.Reply(toJSON(answer))
}

// decodeInfo decodes a nodeInfo and checks that it describes the node with the given ID.
func decodeInfo(data []byte, id string) (nodeInfo, error) {
	var info nodeInfo
	if err := json.Unmarshal(data, &info); err != nil {
		return nodeInfo{}, fmt.Errorf("information about %s: %w", id, err)
	}
	if info.ID != id {
		return nodeInfo{}, fmt.Errorf("information about %s came from %q", id, info.ID)
	}
	return info, nil
}
