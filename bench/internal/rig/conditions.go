package rig

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tally/internal/launch"
	"tally/internal/launch/load"
	"tally/internal/testkit/slowdisk"
)

// Conditions make the disks, the network and the CPUs of all systems as slow as those of a cloud.
type Conditions struct {
	SyncDelay       time.Duration // added to each sync
	SlowDisks       bool          // gives each node a Disk, even without SyncDelay
	RoundTrip       time.Duration // added between nodes
	ClientRoundTrip time.Duration // added between clients and Tally's HTTP port
	Core            string        // the only core of all nodes; empty means any

	peers, clients link
	disks          map[*launch.Node]*slowdisk.Disk
}

func (c *Conditions) prepare() error {
	if min(c.SyncDelay, c.RoundTrip, c.ClientRoundTrip) < 0 {
		return errors.New("--sync-delay and round trips must not be negative")
	}
	c.disks = map[*launch.Node]*slowdisk.Disk{}
	c.peers = link{c.RoundTrip, load.NewLatencies()}
	c.clients = link{c.ClientRoundTrip, load.NewLatencies()}
	return nil
}

// Launch starts a node with the command, on its core and with slow syncs.
func (c *Conditions) Launch(n *launch.Node, command ...string) error {
	if c.SyncDelay > 0 || c.SlowDisks {
		disk, err := slowdisk.New(n.DataDir + ".syncs")
		if err != nil {
			return err
		}
		disk.SetDelay(c.SyncDelay)
		c.disks[n] = disk
		command = disk.Command(command...)
	}
	if c.Core != "" {
		command = append([]string{"taskset", "-c", c.Core}, command...)
	}
	n.Command = command
	return n.Start()
}

// Disk returns what delays the syncs of a launched node. It needs SlowDisks.
func (c *Conditions) Disk(n *launch.Node) *slowdisk.Disk { return c.disks[n] }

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
