package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"tally/internal/launch"
	"tally/internal/load"
)

// Conditions make the disks, the network and the CPUs of all systems as slow as those of a cloud.
type Conditions struct {
	SyncDelay       time.Duration // added to each sync
	RoundTrip       time.Duration // added between nodes
	ClientRoundTrip time.Duration // added between clients and Tally's HTTP port
	Core            string        // the only core of all nodes; empty means any

	peers, clients link
}

func (c *Conditions) prepare() error {
	if min(c.SyncDelay, c.RoundTrip, c.ClientRoundTrip) < 0 {
		return errors.New("--sync-delay and round trips must not be negative")
	}
	c.peers = link{c.RoundTrip, load.NewLatencies()}
	c.clients = link{c.ClientRoundTrip, load.NewLatencies()}
	return nil
}

// Launch starts a node with the command, on its core and with slow syncs.
func (c *Conditions) Launch(n *launch.Node, command ...string) error {
	if c.SyncDelay > 0 {
		// With -D, the program keeps the process ID, and strace ends when the program is killed.
		command = append([]string{
			"strace", "-D", "-f", "--seccomp-bpf", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
			"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_exit=%d", c.SyncDelay.Microseconds()),
		}, command...)
	}
	if c.Core != "" {
		command = append([]string{"taskset", "-c", c.Core}, command...)
	}
	n.Command = command
	return n.Start()
}

// peerAddrs returns the addresses at which the nodes must call each other.
func (c *Conditions) peerAddrs(ctx context.Context, nodes []*launch.Node) (addrs []string, err error) {
	for _, n := range nodes {
		addr, err := c.peers.relay(ctx, n.PeerAddr)
		if err != nil {
			return nil, err
		}
		addrs = append(addrs, addr)
	}
	return addrs, nil
}

// print says under which conditions the tables were measured.
func (c *Conditions) print() {
	if c.SyncDelay > 0 {
		fmt.Printf("\nEach sync took %v longer.\n", c.SyncDelay)
	}
	c.peers.print("nodes")
	c.clients.print("the client and a node")
}
