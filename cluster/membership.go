package cluster

import (
	"context"
	"slices"

	"tally/cluster/internal/members"
	"tally/counter"
)

// AddMember adds a running node to the cluster: as a non-voter first and, once it has
// caught up with the log, as a voter. Repeating it is harmless and continues where the
// last attempt stopped.
func (n *Node) AddMember(ctx context.Context, m counter.NewMember) (counter.Cluster, error) {
	return n.changeMembership(ctx, members.Request{Action: members.ActionAdd, ID: m.ID, PeerAddr: m.PeerAddr, Voter: m.Voter, FromClient: true})
}

// RemoveMember removes a member permanently: neither its data directory nor its ID can be used to
// rejoin. Repeating it is harmless.
func (n *Node) RemoveMember(ctx context.Context, id string) (counter.Cluster, error) {
	view, err := n.changeMembership(ctx, members.Request{Action: members.ActionRemove, ID: id})
	// If this node was removed, it may never receive the new configuration.
	view.Members = slices.DeleteFunc(view.Members, func(m counter.Member) bool { return m.ID == id })
	return view, err
}

// TransferLeadership makes the voter with the given ID the leader, or any voter that
// has caught up if id is "".
func (n *Node) TransferLeadership(ctx context.Context, id string) (counter.Cluster, error) {
	return n.changeMembership(ctx, members.Request{Action: members.ActionTransfer, ID: id})
}

// ChangeLevel raises the cluster level to the highest that all members support, without the usual
// delay. If hold is true, it instead freezes the level until it is called with hold false.
func (n *Node) ChangeLevel(ctx context.Context, hold bool) (counter.Cluster, error) {
	action := members.ActionRaiseLevel
	if hold {
		action = members.ActionHoldLevel
	}
	return n.changeMembership(ctx, members.Request{Action: action})
}

func (n *Node) changeMembership(ctx context.Context, request members.Request) (counter.Cluster, error) {
	// All actions except transfers may be repeated after an attempt with unknown outcome.
	// A later refusal says nothing about the outcome of that attempt.
	repeatable := request.Action != members.ActionTransfer
	isFinal := func(*counter.Error) bool { return false }
	if err := n.leadership.Retry(ctx, repeatable, isFinal, func() *counter.Error { return n.membership.Route(ctx, request) }); err != nil {
		return counter.Cluster{}, err
	}
	// Wait until this node has the new configuration, which a follower may receive after
	// the leader's answer. The change was made, so an error of this read does not matter.
	_, _ = n.readIndexes.WaitLinearizable(ctx, counter.Caller{})
	return n.Cluster(ctx)
}
