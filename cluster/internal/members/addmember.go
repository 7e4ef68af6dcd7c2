package members

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/lifecycle"
	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/cluster/internal/status"
	"tally/counter"
	"tally/fsm"
	"tally/internal/replication/peer"
)

// add makes a node a member. It records the node's incarnation and adds the node as a non-voter.
// If the request asks for a voter, Serve then calls promote.
func (m *Membership) add(ctx context.Context, request Request) *counter.Error {
	if err := counter.CheckNodeID(request.ID); err != nil {
		return err
	}
	server, isMember := m.Raft.Server(request.ID)
	if isMember && string(server.Address) == request.PeerAddr && (server.Suffrage == raft.Voter || !request.Voter) {
		// The node is already a member, but that configuration may be uncommitted.
		return m.commitEarlierEntries(ctx)
	}
	if request.ID == m.Raft.ID {
		return counter.Errorf(counter.InvalidRequest, "%s leads this cluster and cannot be added to it", request.ID).WithParam("id")
	}
	if reason := m.Displacing(request.ID); reason != "" && request.Voter && string(server.Address) == request.PeerAddr {
		// A joining node repeats its request until an operator acts. That must not fill the log.
		return counter.Errorf(counter.OutcomeUnknown, "%s", reason)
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
	if reason := m.Displacing(id); reason != "" {
		return counter.Errorf(counter.OutcomeUnknown, "%s", reason)
	}
	if _, err := m.waitCaughtUp(ctx, id, 0); err != nil {
		return partlyAdded(id, errors.New("it is still catching up"))
	}
	err := m.exclusively(ctx, func() *counter.Error {
		// The member may have stopped while another request was served.
		if _, err := m.Exchange.AskMember(ctx, id); err != nil {
			return counter.Errorf(counter.OutcomeUnknown, "it does not answer")
		}
		return m.makeVoter(ctx, id)
	})
	if err != nil {
		return partlyAdded(id, err)
	}
	return nil
}

// Displacing returns why a non-voter gets no vote yet, or "". It gets none while the member whose
// address it has taken is a voter. That one is probably gone, so another voter would raise the
// majority without adding a machine.
func (m *Membership) Displacing(id string) string {
	server, isMember := m.Raft.Server(id)
	if !isMember || server.Suffrage == raft.Voter {
		return ""
	}
	for _, other := range m.Raft.Servers() {
		old := string(other.ID)
		if other.Suffrage != raft.Voter || string(other.Address) != old || old == m.Raft.LeaderID() { // see freeAddress
			continue
		}
		// After a restart, this node may not know which address the member has lost.
		if last := m.Members.Get(old).PeerAddr; last == "" || last == string(server.Address) {
			return fmt.Sprintf("%s has taken the address of %s, and gets no vote while that is a voter; run \"tally remove %[2]s\", or start %[2]s at another address", id, old)
		}
	}
	return ""
}

// checkNewMember contacts the node at request.PeerAddr and returns its hello, or an error if the
// node cannot join.
func (m *Membership) checkNewMember(ctx context.Context, request Request) (peer.Hello, *counter.Error) {
	ctx, cancel := context.WithTimeout(ctx, m.Raft.Deadlines.Exchange())
	defer cancel()
	hello, answer, err := m.Exchange.Identify(ctx, request.PeerAddr)
	if err != nil && request.FromClient {
		// Clients must not learn whether a port is open at this address, neither from the text of
		// the error nor from the response time.
		<-ctx.Done()
		m.Logger.Warn("the new node cannot join, because the leader cannot connect to its peer address; check that the new node was started with --join, and check the address, the firewall and the certificates", "node", request.ID, "address", request.PeerAddr, "error", err)
		return hello, counter.Errorf(counter.InvalidRequest, "no node that could join answers at %s; start it with --join, or find the reason in the log of %s", request.PeerAddr, m.Raft.ID).WithParam(lifecycle.ParamPeerAddr)
	}
	// A non-member can legitimately have this cluster's log: an earlier leader may have added it
	// and died before the change was committed. In that case its incarnation is already recorded.
	_, recorded := m.Raft.Machine.Member(request.ID)
	var refusal *counter.Error
	switch {
	case errors.As(err, new(*peer.RefusedError)):
		refusal = counter.Errorf(counter.InvalidRequest, "the node at %s cannot join (%v)", request.PeerAddr, err).WithParam("id")
	case err != nil:
		refusal = counter.Errorf(counter.InvalidRequest, "no node that could join answers at %s (%v); start it with --join", request.PeerAddr, err).WithParam(lifecycle.ParamPeerAddr)
	case hello.NodeID != request.ID:
		refusal = counter.Errorf(counter.InvalidRequest, "the node at %s is %s, not %s", request.PeerAddr, hello.NodeID, request.ID).WithParam("id")
	case len(answer.Members) > 0 && !recorded:
		refusal = counter.Errorf(counter.InvalidRequest, "%s has a log of its own; empty its data directory before it joins", request.ID).WithParam("id")
	case request.Action == actionPlace && !recorded && !m.Peers.admits(answer.Peers):
		refusal = counter.Errorf(counter.InvalidRequest, "%s; %s", m.Peers.List.Difference(m.Raft.ID, request.ID, answer.Peers), message.MisfitAdvice).WithParam("id")
	}
	return hello, refusal
}

// waitCaughtUp waits until the member has applied all entries that are committed now, and its log
// reaches lastIndex. A voter that lags behind counts for the majority, and would delay every commit.
func (m *Membership) waitCaughtUp(ctx context.Context, id string, lastIndex uint64) (message.NodeInfo, error) {
	target := m.Raft.CommitIndex()
	for {
		if answer, err := m.Exchange.AskMember(ctx, id); err == nil && answer.AppliedIndex >= target && answer.LastIndex >= lastIndex {
			return answer, nil
		}
		if !raftnode.Sleep(ctx, status.LeaderRetry) {
			return message.NodeInfo{}, ctx.Err()
		}
	}
}
