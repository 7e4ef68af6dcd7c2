package members

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/counter"
	"tally/fsm"
)

// Only this file and withdraw change the Raft configuration. Each change names the index of the
// configuration that it is based on, and the library refuses it if there is a newer one.
// Otherwise a leader that was cut off could bring back a removed member, even if it only
// records an address.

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

// promotionStall is how long a promotion may take before another entry follows it.
const promotionStall = 500 * time.Millisecond

// makeVoter gives a member a vote. The library replicates the entry before it counts the new voter,
// and drops an acknowledgement that arrives in between. Only a later entry brings another one.
func (m *Membership) makeVoter(ctx context.Context, id string) *counter.Error {
	pending, done := context.WithCancel(m.Raft.Tasks.Ctx)
	defer done()
	m.Raft.Tasks.Start(func() {
		if raftnode.Sleep(pending, promotionStall) {
			_ = m.commitEarlierEntries(pending) // the promotion reports a failure
		}
	})
	return m.changeServer(ctx, id, func(s *raft.Server) { s.Suffrage = raft.Voter })
}

// commitEarlierEntries proposes the leader's own record again, which changes nothing.
func (m *Membership) commitEarlierEntries(ctx context.Context) *counter.Error {
	self, _ := m.Raft.Machine.Member(m.Raft.ID)
	return m.Proposer.ProposeCommand(ctx, &fsm.Command{Type: fsm.TypeMember, Member: self}, false)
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
			m.Logger.Warn("cannot record a member's new peer address yet, so the leader will try again; if this repeats, check that the member is reachable at that address", "node", id, "address", address, "error", err)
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
	m.Logger.Info("a member has moved to a new peer address", "node", id, "address", address)
	if err := m.freeAddress(ctx, address, id); err != nil {
		return err
	}
	return m.changeServer(ctx, id, func(s *raft.Server) { s.Address = raft.ServerAddress(address) })
}

// freeAddress removes address from any member other than except, because Raft requires unique
// addresses. That member's ID serves as a placeholder address until the leader learns the real one.
func (m *Membership) freeAddress(ctx context.Context, address, except string) *counter.Error {
	if server, found := m.memberAt(address); found && string(server.ID) != except {
		return m.changeServer(ctx, string(server.ID), func(s *raft.Server) { s.Address = raft.ServerAddress(s.ID) })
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
