package rafttransport_test

import (
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"tally/internal/testkit/peertest"
	"tally/peer"
	"tally/rafttransport"
)

// cluster has some transports on one network in memory.
type cluster struct {
	*peertest.Cluster
	t *testing.T
}

func newCluster(t *testing.T) *cluster { return &cluster{peertest.New(t), t} }

// open opens a port with a transport. change may alter the configurations.
func (c *cluster) open(id string, change func(*peer.Config, *rafttransport.Config)) *rafttransport.Transport {
	portConfig, config := c.Config(id), transportConfig(id)
	if change != nil {
		change(&portConfig, &config)
	}
	var transport *rafttransport.Transport
	c.Open(id, portConfig, func(port *peer.Port) {
		config.Port = port
		transport = rafttransport.New(config)
	})
	return transport
}

func transportConfig(id string) rafttransport.Config {
	return rafttransport.Config{
		LocalAddr:     peertest.Address(id),
		CurrentTerm:   func() uint64 { return 0 },
		CommitIndex:   func() uint64 { return 0 },
		SnapshotEnd:   func() (index, term uint64) { return 0, 0 },
		Voters:        func() []string { return nil },
		HasEntry:      func(index, term uint64) bool { return false },
		CheckSnapshot: func(string, uint64) error { return nil },
		SendSnapshot:  func(uint64) func() { return func() {} },
		ReplicatesTo:  func(string, uint64) bool { return false },
		Logger:        hclog.NewNullLogger(),

		CandidateHasLeader: func() bool { return false },
	}
}

func header(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(peertest.Address(id))}
}

// addresses has the current addresses of nodes that have moved.
type addresses struct{ byID sync.Map }

func (a *addresses) set(id, addr string) { a.byID.Store(id, addr) }

func (a *addresses) get(id string) (string, bool) {
	addr, ok := a.byID.Load(id)
	if !ok {
		return "", false
	}
	return addr.(string), true
}
