package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"tally/counter"
)

// Only this file changes the Raft configuration. Each change names the index of the
// configuration that it is based on, and the library refuses it if there is a newer one.
// Otherwise a leader that was cut off could bring back a removed member, even if it only
// records an address.

// addNonVoter adds a member without a vote. If the node already is a member, only its
// address changes.
func (m *membership) addNonVoter(ctx context.Context, id, address string) *counter.Error {
	prevIndex := m.configurationIndex()
	return m.waitCommitted(ctx, m.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), prevIndex, m.config.RequestTimeout))
}

// changeServer changes the address or the suffrage of a member.
func (m *membership) changeServer(ctx context.Context, id string, change func(*raft.Server)) *counter.Error {
	prevIndex := m.configurationIndex()
	server, ok := m.raft.server(id)
	if !ok {
		return counter.Errorf(counter.InvalidRequest, "%s is no longer a member", id).WithParam("id")
	}
	change(&server)
	add := m.raft.AddNonvoter
	if server.Suffrage == raft.Voter {
		add = m.raft.AddVoter
	}
	return m.waitCommitted(ctx, add(server.ID, server.Address, prevIndex, m.config.RequestTimeout))
}

// removeServer removes a member, unless there is a newer configuration than the one at prevIndex.
func (m *membership) removeServer(ctx context.Context, id string, prevIndex uint64) *counter.Error {
	return m.waitCommitted(ctx, m.raft.RemoveServer(raft.ServerID(id), prevIndex, m.config.RequestTimeout))
}

// recordAddresses writes new addresses of members into the Raft configuration, so that
// every node finds them after its next start. Only the leader does this, and only for
// itself and for members that have just answered.
func (m *membership) recordAddresses(ctx context.Context, answers map[string]nodeInfo) {
	if !m.raft.ready() {
		return
	}
	for _, server := range m.raft.servers() {
		id, address := string(server.ID), m.exchange.peerAddr
		if id != m.config.NodeID {
			if _, answered := answers[id]; !answered {
				continue
			}
			address = m.exchange.members.get(id).PeerAddr
		}
		if address == string(server.Address) {
			continue
		}
		if err := m.recordAddress(ctx, id, address); err != nil {
			m.logger.Warn("cannot record the member's new address", "node", id, "address", address, "error", err)
		}
	}
}

// recordAddress records a member's new address if the member answers there. Otherwise two nodes
// that advertise the same address by mistake would keep displacing each other in the configuration.
func (m *membership) recordAddress(ctx context.Context, id, address string) *counter.Error {
	hello, _, err := m.exchange.identify(ctx, address)
	switch {
	case err != nil:
		return counter.Errorf(counter.InvalidRequest, "%s does not answer at %s: %v", id, address, err)
	case hello.NodeID != id:
		return counter.Errorf(counter.InvalidRequest, "the node at %s is %s, not %s", address, hello.NodeID, id)
	}
	m.logger.Info("member has moved", "node", id, "address", address)
	if err := m.freeAddress(ctx, address, id); err != nil {
		return err
	}
	return m.changeServer(ctx, id, func(s *raft.Server) { s.Address = raft.ServerAddress(address) })
}

// freeAddress removes address from any member other than except, because Raft requires unique
// addresses. That member's ID serves as a placeholder address until the leader learns the real one.
func (m *membership) freeAddress(ctx context.Context, address, except string) *counter.Error {
	for _, server := range m.raft.servers() {
		if id := string(server.ID); string(server.Address) == address && id != except {
			return m.changeServer(ctx, id, func(s *raft.Server) { s.Address = raft.ServerAddress(id) })
		}
	}
	return nil
}

// configurationIndex returns the index of the latest committed Raft configuration that this node
// knows. The library does not report it: GetConfiguration().Index() is always 0 in v1.7.3. The
// index is therefore taken from the applied log or from the restored snapshot, whichever is later.
func (m *membership) configurationIndex() uint64 {
	index := m.raft.machine.ConfigurationIndex()
	if snapshot := m.config.Storage.Restored(); snapshot != nil {
		index = max(index, snapshot.ConfigurationIndex)
	}
	return index
}

// waitCommitted waits until a change of the configuration is committed.
func (m *membership) waitCommitted(ctx context.Context, future raft.IndexFuture) *counter.Error {
	if err := m.raft.wait(ctx, future); err != nil {
		return outcome(err)
	}
	return nil
}
