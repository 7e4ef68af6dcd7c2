// Package peertest opens ports between nodes on a network in memory. Tests run them in virtual
// time, in a bubble of testing/synctest.
package peertest

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/internal/replication/peer"
	"tally/internal/testkit/pipenet"
)

// Echo is a method of every port. It replies with the payload of the call.
const Echo peer.Method = 1

// Cluster has some ports on one network.
type Cluster struct {
	Network *pipenet.Network
	Ports   map[string]*peer.Port // by node ID
	t       *testing.T
}

// New returns a cluster without ports. The ports are closed at the end of the test.
func New(t *testing.T) *Cluster {
	c := &Cluster{t: t, Network: pipenet.New(), Ports: map[string]*peer.Port{}}
	t.Cleanup(func() {
		for _, port := range c.Ports {
			Close(t, port)
		}
	})
	return c
}

// Address returns the address of a node's port.
func Address(id string) string { return id + ":9101" }

// Hello returns a node's handshake message.
func Hello(id string) peer.Hello {
	return peer.Hello{
		NodeID: id, Incarnation: "inc-" + id, StartID: "start-" + id, ClusterID: "c1",
		PeerAddr: Address(id), HTTPURL: "http://" + id + ":8101", HighestLevel: 1,
	}
}

// Config returns the configuration of a node's port.
func (c *Cluster) Config(id string) peer.Config {
	return peer.Config{
		Network:    c.Network.Host(id),
		ListenAddr: Address(id),
		Self:       func() peer.Hello { return Hello(id) },
		Resolve:    func(nodeID string) (string, bool) { return Address(nodeID), true },
		Logger:     hclog.NewNullLogger(),
	}
}

// Open opens a port. prepare can register more handlers before the port accepts connections.
func (c *Cluster) Open(id string, config peer.Config, prepare func(*peer.Port)) *peer.Port {
	c.t.Helper()
	port, err := peer.Open(config)
	if err != nil {
		c.t.Fatal(err)
	}
	port.Handle(Echo, func(call *peer.Call) { call.Reply(call.Payload) })
	prepare(port)
	port.Serve()
	c.Ports[id] = port
	return port
}

// Close closes a port.
func Close(t *testing.T, port *peer.Port) {
	t.Helper()
	if err := port.Close(); err != nil {
		t.Error(err)
	}
}

// Within returns a context that ends after d.
func Within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	context.AfterFunc(ctx, cancel)
	return ctx
}

// SendSlowly sends a byte every half second until the connection ends. It returns how long that
// took.
func SendSlowly(conn net.Conn) time.Duration {
	start := time.Now()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			time.Sleep(500 * time.Millisecond)
			if _, err := conn.Write([]byte{0}); err != nil {
				return
			}
		}
	}()
	_, _ = io.Copy(io.Discard, conn) // ends with the connection, however it ends
	took := time.Since(start)
	<-ended
	return took
}
