package members

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/counter"
	"tally/fsm"
	"tally/peer"
)

// Only this file changes the Raft configuration. Each change names the index of the
// configuration that it is based on, and the library refuses it if there is a newer one.
// Otherwise a leader that was cut off could bring back a removed member, even if it only
// records an address.

// paramPeerAddr is the Error.Param that marks a failure of the leader to reach a new node. The
// failure may be temporary, so a joining node retries when it sees this value.
const paramPeerAddr = "peerAddr"

// add makes a node a member. It records the node's incarnation and adds the node as a non-voter.
// If the request asks for a voter, Serve then calls promote.
func (m *Membership) add(ctx context.Context, request Request) *counter.Error {
	if err := counter.CheckNodeID(request.ID); err != nil {
		return err
	}
	if server, ok := m.Raft.Server(request.ID); ok && string(server.Address) == request.PeerAddr && (server.Suffrage == raft.Voter || !request.Voter) {
		// The node is already a member, but that configuration may be uncommitted. Committing a later
		// entry commits it too. So propose the leader's own record again, which changes nothing.
		self, _ := m.Raft.Machine.Member(m.Raft.ID)
		return m.Proposer.ProposeCommand(ctx, &fsm.Command{Type: fsm.TypeMember, Member: self}, false)
	}
	if request.ID == m.Raft.ID {
		return counter.Errorf(counter.InvalidRequest, "%s leads this cluster and cannot be added to it", request.ID).WithParam("id")
	}
	hello, err := m.checkNewMember(ctx, request)
	if err != nil {
		return err
	}
	record := fsm.Command{Type: fsm.TypeMember, Member: fsm.Member{ID: hello.NodeID, Incarnation: hello.Incarnation}}
	if err := m.Proposer.ProposeCommand(ctx, &record, false); err != nil {
		return err
	}
	if err := m.addRecorded(ctx, request); err != nil {
		return partlyAdded(request.ID, err)
	}
	return nil
}

// partlyAdded returns the error for a request that failed after it had changed the cluster.
func partlyAdded(id string, reason error) *counter.Error {
	return counter.Errorf(counter.OutcomeUnknown, "%s may be a non-voter now (%v); repeat the request to finish adding it", id, reason)
}

// addRecorded adds a node whose incarnation has been recorded in the log. That record has already
// changed the cluster, so the caller must not report any error as definite.
func (m *Membership) addRecorded(ctx context.Context, request Request) *counter.Error {
	if err := m.freeAddress(ctx, request.PeerAddr, request.ID); err != nil {
		return err
	}
	return m.addNonVoter(ctx, request.ID, request.PeerAddr)
}

// promote makes a member a voter once it has caught up. It may never catch up, so other requests
// are served meanwhile.
func (m *Membership) promote(ctx context.Context, id string) *counter.Error {
	if server, ok := m.Raft.Server(id); ok && server.Suffrage == raft.Voter {
		return nil
	}
	if m.waitCaughtUp(ctx, id, 0) != nil {
		return partlyAdded(id, errors.New("it is still catching up"))
	}
	err := m.exclusively(ctx, func() *counter.Error {
		// The member may have stopped while another request was served.
		askCtx, cancel := context.WithTimeout(ctx, message.ExchangeTimeout)
		defer cancel()
		if _, err := m.Exchange.AskMember(askCtx, id); err != nil {
			return counter.Errorf(counter.OutcomeUnknown, "it does not answer")
		}
		return m.changeServer(ctx, id, func(s *raft.Server) { s.Suffrage = raft.Voter })
	})
	if err != nil {
		return partlyAdded(id, err)
	}
	return nil
}

// checkNewMember contacts the node at request.PeerAddr and returns its hello, or an error if the
// node cannot join.
func (m *Membership) checkNewMember(ctx context.Context, request Request) (peer.Hello, *counter.Error) {
	ctx, cancel := context.WithTimeout(ctx, message.ExchangeTimeout)
	defer cancel()
	hello, answer, err := m.Exchange.Identify(ctx, request.PeerAddr)
	if err != nil && request.FromClient {
		// Clients must not learn whether a port is open at this address, neither from the text of
		// the error nor from the response time.
		<-ctx.Done()
		m.Logger.Warn("the new node cannot join", "node", request.ID, "address", request.PeerAddr, "error", err)
		return hello, counter.Errorf(counter.InvalidRequest, "no node that could join answers at %s; start it with --join, or find the reason in the log of %s", request.PeerAddr, m.Raft.ID).WithParam(paramPeerAddr)
	}
	// A non-member can legitimately have this cluster's log: an earlier leader may have added it
	// and died before the change was committed. In that case its incarnation is already recorded.
	_, recorded := m.Raft.Machine.Member(request.ID)
	var refused *peer.RefusedError
	var refusal *counter.Error
	switch {
	case errors.As(err, &refused):
		refusal = counter.Errorf(counter.InvalidRequest, "the node at %s cannot join (%v)", request.PeerAddr, err).WithParam("id")
	case err != nil:
		refusal = counter.Errorf(counter.InvalidRequest, "no node that could join answers at %s (%v); start it with --join", request.PeerAddr, err).WithParam(paramPeerAddr)
	case hello.NodeID != request.ID:
		refusal = counter.Errorf(counter.InvalidRequest, "the node at %s is %s, not %s", request.PeerAddr, hello.NodeID, request.ID).WithParam("id")
	case len(answer.Members) > 0 && !recorded:
		refusal = counter.Errorf(counter.InvalidRequest, "%s has a log of its own; empty its data directory before it joins", request.ID).WithParam("id")
	}
	return hello, refusal
}

// waitCaughtUp waits until the member has applied all entries that are committed now, and its log
// reaches lastIndex. A voter that lags behind counts for the majority, and would delay every commit.
func (m *Membership) waitCaughtUp(ctx context.Context, id string, lastIndex uint64) error {
	target := m.Raft.CommitIndex()
	for {
		if answer, err := m.Exchange.AskMember(ctx, id); err == nil && answer.AppliedIndex >= target && answer.LastIndex >= lastIndex {
			return nil
		}
		if !raftnode.Sleep(ctx, status.LeaderRetry) {
			return ctx.Err()
		}
	}
}

// remove takes a member out of the Raft configuration and then records that its ID must never be
// reused.
func (m *Membership) remove(ctx context.Context, id string) *counter.Error {
	// The result of checkRemoval holds only for the current configuration, which an earlier request
	// may still change after its timeout.
	prevIndex := m.ConfigurationIndex()
	server, isMember := m.Raft.Server(id)
	if isMember {
		if err := m.checkRemoval(ctx, server); err != nil {
			return err
		}
		if id == m.Raft.ID {
			// The next leader removes this node. If a leader removed itself, the cluster
			// would have no leader until the next election.
			if err := m.Transfer(ctx, ""); err != nil {
				return err
			}
			return counter.Errorf(counter.NotLeader, "%s has transferred leadership before its removal", id)
		}
		if err := raftnode.Outcome(m.Raft.Wait(ctx, m.Raft.RemoveServer(raft.ServerID(id), prevIndex, m.RequestTimeout))); err != nil {
			return err
		}
	}
	record, recorded := m.Raft.Machine.Member(id)
	switch {
	case record.Removed:
		return nil
	case !recorded && !isMember:
		return counter.Errorf(counter.InvalidRequest, "%q is not a member; to list the members, use \"tally members\" or GET /v1/cluster", id).WithParam("id")
	}
	removal := fsm.Member{ID: id, Incarnation: record.Incarnation, Removed: true}
	err := m.Proposer.ProposeCommand(ctx, &fsm.Command{Type: fsm.TypeMember, Member: removal}, false)
	if err != nil && isMember {
		return counter.Errorf(counter.OutcomeUnknown, "%s is out of the cluster, but could join again (%v); repeat the removal", id, err)
	}
	if err == nil && m.Raft.IsMember(id) {
		// An addition had timed out, and Raft was still writing it. The caller retries.
		return counter.Errorf(counter.OutcomeUnknown, "%s was added during its removal; repeat the removal", id)
	}
	return err
}

// checkRemoval refuses to remove a voter unless a majority of the remaining voters answers and has
// caught up. Otherwise the cluster would stop, and nobody could undo the removal. It asks the
// voters now, because one that answered a second ago may be down.
func (m *Membership) checkRemoval(ctx context.Context, server raft.Server) *counter.Error {
	if server.Suffrage != raft.Voter {
		return nil
	}
	remaining := slices.DeleteFunc(m.Raft.Voters(), func(id string) bool { return id == string(server.ID) })
	if len(remaining) == 0 {
		return counter.Errorf(counter.InvalidRequest, "%s is the last voter; a cluster needs one", server.ID).WithParam("id")
	}
	ctx, cancel := context.WithTimeout(ctx, message.ExchangeTimeout)
	defer cancel()
	caughtUp := make(chan struct{}, len(remaining))
	for _, id := range remaining {
		m.Raft.Tasks.Start(func() {
			if id == m.Raft.ID || m.waitCaughtUp(ctx, id, 0) == nil {
				caughtUp <- struct{}{}
			}
		})
	}
	for count := range len(remaining)/2 + 1 {
		select {
		case <-caughtUp:
		case <-ctx.Done():
			return counter.Errorf(counter.InvalidRequest, "without %s only %d of %d voters would be up to date and the cluster would stop; start the others first, and wait until they are ready", server.ID, count, len(remaining)).WithParam("id")
		}
	}
	return nil
}

// addNonVoter adds a member without a vote. If the node already is a member, only its
// address changes.
func (m *Membership) addNonVoter(ctx context.Context, id, address string) *counter.Error {
	prevIndex := m.ConfigurationIndex()
	return raftnode.Outcome(m.Raft.Wait(ctx, m.Raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), prevIndex, m.RequestTimeout)))
}

// changeServer changes the address or the suffrage of a member.
func (m *Membership) changeServer(ctx context.Context, id string, change func(*raft.Server)) *counter.Error {
	prevIndex := m.ConfigurationIndex()
	server, ok := m.Raft.Server(id)
	if !ok {
		return counter.Errorf(counter.InvalidRequest, "%s is no longer a member", id).WithParam("id")
	}
	change(&server)
	add := m.Raft.AddNonvoter
	if server.Suffrage == raft.Voter {
		add = m.Raft.AddVoter
	}
	return raftnode.Outcome(m.Raft.Wait(ctx, add(server.ID, server.Address, prevIndex, m.RequestTimeout)))
}

// recordAddresses writes new addresses of members into the Raft configuration, so that
// every node finds them after its next start. Only the leader does this, and only for
// itself and for members that have just answered.
func (m *Membership) recordAddresses(ctx context.Context, answers map[string]message.NodeInfo) {
	if !m.Raft.Ready() {
		return
	}
	for _, server := range m.Raft.Servers() {
		id, address := string(server.ID), m.Exchange.PeerAddr
		if id != m.Raft.ID {
			if _, answered := answers[id]; !answered {
				continue
			}
			address = m.Members.Get(id).PeerAddr
		}
		if address == string(server.Address) {
			continue
		}
		if err := m.recordAddress(ctx, id, address); err != nil {
			m.Logger.Warn("cannot record the member's new address", "node", id, "address", address, "error", err)
		}
	}
}

// recordAddress records a member's new address if the member answers there. Otherwise two nodes
// that advertise the same address by mistake would keep displacing each other in the configuration.
func (m *Membership) recordAddress(ctx context.Context, id, address string) *counter.Error {
	hello, _, err := m.Exchange.Identify(ctx, address)
	switch {
	case err != nil:
		return counter.Errorf(counter.InvalidRequest, "%s does not answer at %s: %v", id, address, err)
	case hello.NodeID != id:
		return counter.Errorf(counter.InvalidRequest, "the node at %s is %s, not %s", address, hello.NodeID, id)
	}
	m.Logger.Info("member has moved", "node", id, "address", address)
	if err := m.freeAddress(ctx, address, id); err != nil {
		return err
	}
	return m.changeServer(ctx, id, func(s *raft.Server) { s.Address = raft.ServerAddress(address) })
}

// freeAddress removes address from any member other than except, because Raft requires unique
// addresses. That member's ID serves as a placeholder address until the leader learns the real one.
func (m *Membership) freeAddress(ctx context.Context, address, except string) *counter.Error {
	for _, server := range m.Raft.Servers() {
		if id := string(server.ID); string(server.Address) == address && id != except {
			return m.changeServer(ctx, id, func(s *raft.Server) { s.Address = raft.ServerAddress(id) })
		}
	}
	return nil
}

// ConfigurationIndex returns the index of the latest committed Raft configuration that this node
// knows. The library does not report it: GetConfiguration().Index() is always 0 in v1.7.3. The
// index is therefore taken from the applied log or from the restored snapshot, whichever is later.
func (m *Membership) ConfigurationIndex() uint64 {
	index := m.Raft.Machine.ConfigurationIndex()
	if snapshot := m.Restored(); snapshot != nil {
		index = max(index, snapshot.ConfigurationIndex)
	}
	return index
}
