package status

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"tally/cluster/internal/message"
	"tally/cluster/internal/raftnode"
	"tally/fsm"
	"tally/internal/replication/peer"
)

// startRaft returns a raftnode.Node that knows the given members and talks to none of them.
func startRaft(t *testing.T, id string, members ...string) *raftnode.Node {
	t.Helper()
	store := raft.NewInmemStore()
	_, transport := raft.NewInmemTransport("")
	options := raft.DefaultConfig()
	options.LocalID = raft.ServerID(id)
	options.LogLevel = "OFF"
	library, err := raft.NewRaft(options, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), transport)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = library.Shutdown().Error() })
	var configuration raft.Configuration
	for _, member := range members {
		configuration.Servers = append(configuration.Servers, raft.Server{ID: raft.ServerID(member), Address: raft.ServerAddress(member)})
	}
	if err := library.BootstrapCluster(configuration).Error(); err != nil {
		t.Fatal(err)
	}
	node := raftnode.New(id, fsm.NewMachine(fsm.Config{}))
	node.Raft = library
	return node
}

// Without TLS, anybody can connect under any number of IDs, or send them through another
// node.
func TestMembersStayInAFullTable(t *testing.T) {
	m := NewMembers(startRaft(t, "n1", "n1", "n2"), "")
	m.Connected(peer.Hello{NodeID: "n2", PeerAddr: "n2:9101"})
	for i := range 2 * membersMax {
		m.Connected(peer.Hello{NodeID: fmt.Sprint("connected", i), PeerAddr: "x:1"})
		m.refusedBy(fmt.Sprint("refused", i), &peer.RefusedError{Reason: "no"})
		m.learn(map[string]message.Address{fmt.Sprint("learned", i): {PeerAddr: "x:1"}})
	}
	if n := len(m.byID); n != membersMax {
		t.Errorf("the table has %d nodes, want %d", n, membersMax)
	}
	if m.Get("n2").PeerAddr != "n2:9101" {
		t.Error("a member was removed from the table")
	}
}

// The age of an address excludes the time on the network, so an old address can appear to be new.
func TestMessageOfAMemberCorrectsItsAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMembers(&raftnode.Node{ID: "n1"}, "")
		m.Connected(peer.Hello{NodeID: "n2", PeerAddr: "new:9101"})
		time.Sleep(time.Second)
		m.learn(map[string]message.Address{"n2": {PeerAddr: "old:9101"}})
		m.sawMessage(message.NodeInfo{ID: "n2"})
		if got := m.Get("n2").PeerAddr; got != "new:9101" {
			t.Errorf("n2 has the address %s", got)
		}
	})
}
