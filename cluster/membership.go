package cluster

import (
	"context"
	"encoding/json"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"tally/counter"
	"tally/peer"
)

// AddMember adds a running node to the cluster: as a non-voter first and, once it has
// caught up with the log, as a voter. Repeating it is harmless and continues where the
// last attempt stopped.
func (n *Node) AddMember(ctx context.Context, m counter.NewMember) (counter.Cluster, error) {
	return n.changeMembership(ctx, membershipRequest{Action: actionAdd, ID: m.ID, PeerAddr: m.PeerAddr, Voter: m.Voter, FromClient: true})
}

// RemoveMember removes a member permanently: neither its data directory nor its ID can be used to
// rejoin. Repeating it is harmless.
func (n *Node) RemoveMember(ctx context.Context, id string) (counter.Cluster, error) {
	view, err := n.changeMembership(ctx, membershipRequest{Action: actionRemove, ID: id})
	// If this node was removed, it may never receive the new configuration.
	view.Members = slices.DeleteFunc(view.Members, func(m counter.Member) bool { return m.ID == id })
	return view, err
}

// TransferLeadership makes the voter with the given ID the leader, or any voter that
// has caught up if id is "".
func (n *Node) TransferLeadership(ctx context.Context, id string) (counter.Cluster, error) {
	return n.changeMembership(ctx, membershipRequest{Action: actionTransfer, ID: id})
}

func (n *Node) changeMembership(ctx context.Context, request membershipRequest) (counter.Cluster, error) {
	m := n.membership
	// All actions except transfers may be repeated after an attempt with unknown outcome.
	// A later refusal says nothing about the outcome of that attempt.
	repeatable := request.Action != actionTransfer
	isFinal := func(*counter.Error) bool { return false }
	if err := m.leadership.retry(ctx, repeatable, isFinal, func() *counter.Error { return m.route(ctx, request) }); err != nil {
		return counter.Cluster{}, err
	}
	// Wait until this node has the new configuration, which a follower may receive after
	// the leader's answer. The change was made, so an error of this read does not matter.
	_, _ = n.waitLinearizable(ctx, counter.Caller{})
	return n.Cluster(ctx)
}

// membershipRequest asks the leader to change the members or the level, or to transfer leadership.
type membershipRequest struct {
	Action   string `json:"action"`
	ID       string `json:"id"`
	PeerAddr string `json:"peerAddr,omitempty"`
	Voter    bool   `json:"voter,omitempty"`
	// FromClient is false if the new node itself asks to be added.
	FromClient bool `json:"fromClient,omitempty"`
	// Forwarded requests are not forwarded again.
	Forwarded bool `json:"forwarded,omitempty"`
}

const (
	actionAdd      = "add"
	actionRemove   = "remove"
	actionTransfer = "transfer"

	actionRaiseLevel       = "raise-level"
	actionRaiseUnheldLevel = "raise-unheld-level"
	actionHoldLevel        = "hold-level"
)

// membership changes the members and the level of the cluster, and transfers leadership. Every node
// accepts requests; the leader serves them.
type membership struct {
	config     *Config
	logger     hclog.Logger
	raft       *raftNode
	port       *peer.Port
	exchange   *exchange
	leadership *leadership
	proposer   *proposer
	guard      *transferGuard
	serving    chan struct{} // semaphore of capacity 1; see exclusively

	// unreachableRounds counts the consecutive status exchanges in which this node was an
	// unreachable leader. Only resignIfUnreachable uses it.
	unreachableRounds int
	// failedSuccessors is the set of voter IDs whose last transfer is not known to have helped.
	// successor prefers other voters.
	failedSuccessors sync.Map
}

// route serves the request if this node leads. Otherwise it sends the request to the leader, once.
func (m *membership) route(ctx context.Context, request membershipRequest) *counter.Error {
	leader := m.raft.leaderID()
	switch {
	case leader == m.config.NodeID:
		return m.serve(ctx, request)
	case leader == "":
		return counter.Errorf(counter.NoLeader, "no leader is known")
	case request.Forwarded:
		return counter.Errorf(counter.NotLeader, "%s is not the leader", m.config.NodeID)
	}
	request.Forwarded = true
	_, refusal := callLeader(ctx, m.port, leader, methodMembership, toJSON(request))
	return refusal
}

// handle answers a request of another node, which may be one that wants to join.
func (m *membership) handle(call *peer.Call) {
	m.raft.tasks.start(func() {
		ctx, cancel := context.WithDeadline(m.raft.tasks.ctx, call.Deadline)
		defer cancel()
		var request membershipRequest
		if err := json.Unmarshal(call.Payload, &request); err != nil {
			replyEmpty(call, counter.Errorf(counter.InvalidRequest, "the membership request cannot be decoded: %v", err))
			return
		}
		replyEmpty(call, m.route(ctx, request))
	})
}

// serve handles a request on the leader. It does not block other requests while a new voter catches
// up.
func (m *membership) serve(ctx context.Context, request membershipRequest) *counter.Error {
	err := m.exclusively(ctx, func() *counter.Error { return m.dispatch(ctx, request) })
	if err == nil && request.Action == actionAdd && request.Voter {
		return m.promote(ctx, request.ID)
	}
	return err
}

// exclusively runs changes on the leader, one at a time. Each takes several steps, and the
// library accepts no change of the configuration before the previous one is committed.
func (m *membership) exclusively(ctx context.Context, change func() *counter.Error) *counter.Error {
	select {
	case m.serving <- struct{}{}:
		defer func() { <-m.serving }()
	case <-ctx.Done():
		return counter.Errorf(counter.Overloaded, "another membership change is in progress; try again later")
	}
	if !m.raft.ready() {
		return counter.Errorf(counter.NotLeader, "%s is not ready to lead", m.config.NodeID)
	}
	return change()
}

func (m *membership) dispatch(ctx context.Context, request membershipRequest) *counter.Error {
	switch request.Action {
	case actionAdd:
		return m.add(ctx, request)
	case actionRemove:
		return m.remove(ctx, request.ID)
	case actionTransfer:
		return m.transfer(ctx, request.ID)
	case actionRaiseLevel:
		return m.raiseLevel(ctx)
	case actionRaiseUnheldLevel:
		if _, held := m.raft.machine.ActiveLevel(); held {
			return nil
		}
		return m.raiseLevel(ctx)
	case actionHoldLevel:
		return m.holdLevel(ctx)
	}
	return counter.Errorf(counter.InvalidRequest, "the membership action %q is unknown", request.Action)
}
