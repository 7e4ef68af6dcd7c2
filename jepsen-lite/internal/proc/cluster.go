//go:build linux

package proc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tally/internal/system/certs"
	"tally/internal/testkit/slowdisk"
	"tally/jepsen-lite/internal/proxy"
)

// Config describes a cluster.
type Config struct {
	// Dir is the folder of the run, with logs, journals, clocks and, during the run, disks.
	Dir string
	// Binary is the nodes' program. Flags are added to every command line.
	Binary string
	Flags  []string
	// ClientURLs, if set, has the URL that each machine advertises to clients in place of its own.
	ClientURLs []string
	// Token is an admin's token, for nodes that require one.
	Token string
	// TLS gives each node a certificate, so the nodes authenticate each other.
	TLS bool
	// Peers starts the nodes with --peers. Machine.Node is then only the name in their IDs.
	Peers bool
	// Archive gives the nodes a bucket for their continuous backup.
	Archive bool
	// ArchiveDirectory gives them a directory in place of the bucket.
	ArchiveDirectory bool
	// Machines is the number of machines, 1 to 9.
	Machines int
	// RoundTrip is a steady delay between the nodes, beneath all faults.
	RoundTrip time.Duration
	// DiskBytes is the size of each machine's file system.
	DiskBytes int64
	// SlowSyncs lets faults delay the syncs of the nodes.
	SlowSyncs bool
	// Can has the capabilities of this system.
	Can Capabilities
}

// Cluster has the machines of a run. Open creates it and Close removes everything.
type Cluster struct {
	config   Config
	network  network
	client   *client
	machines []*Machine
	archive  *Archive               // nil without Config.Archive
	initial  string                 // for --initial-cluster
	peers    atomic.Pointer[string] // for --peers

	mu     sync.Mutex
	nodes  int      // number of node IDs assigned
	starts []uint64 // the first revisions of the new clusters, ascending
}

// StartOf returns the revision with which the cluster of a revision began.
func (c *Cluster) StartOf(revision uint64) (start uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.starts {
		if s <= revision {
			start = s
		}
	}
	return start
}

func (c *Cluster) tlsDir() string { return filepath.Join(c.config.Dir, "tls") }

// Open creates the machines with empty disks. It starts no node.
func Open(config Config) (c *Cluster, err error) {
	c = &Cluster{config: config, client: newClient(config.Token)}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	for _, sub := range []string{"logs", "journals", "clocks", "disks"} {
		if err := os.MkdirAll(filepath.Join(config.Dir, sub), 0o755); err != nil {
			return c, err
		}
	}
	if config.TLS {
		if _, err := certs.OpenAuthority(c.tlsDir()); err != nil {
			return c, err
		}
	}
	if Isolated() {
		if err := raiseLoopback(); err != nil {
			return c, fmt.Errorf("turn on the loopback interface: %w", err)
		}
	}
	c.network = openLoopback()
	if config.Can.Namespaces() {
		if c.network, err = openNamespaces(); err != nil {
			return c, err
		}
	}
	var initial []string
	for i := 1; i <= config.Machines; i++ {
		m, err := c.newMachine(i)
		if err != nil {
			return c, err
		}
		initial = append(initial, m.node+"="+m.peer)
	}
	c.initial = strings.Join(initial, ",")
	c.ListPeers(config.Machines)
	if config.Archive {
		return c, c.openArchive()
	}
	return c, nil
}

// ListPeers makes later starts name the first count machines in --peers.
func (c *Cluster) ListPeers(count int) {
	var addresses []string
	for _, m := range c.machines[:count] {
		addresses = append(addresses, m.peer)
	}
	list := strings.Join(addresses, ",")
	c.peers.Store(&list)
}

func (c *Cluster) newMachine(number int) (m *Machine, err error) {
	m = &Machine{Name: fmt.Sprintf("m%d", number), node: c.nextNode(), cluster: c}
	bytes := c.config.DiskBytes
	if !c.config.Can.Disks() {
		bytes = 0
	}
	if m.Disk, err = openDisk(filepath.Join(c.config.Dir, "disks"), m.Name, bytes); err != nil {
		return nil, err
	}
	c.machines = append(c.machines, m)
	if c.config.SlowSyncs {
		if m.Syncs, err = slowdisk.New(filepath.Join(c.config.Dir, "disks", m.Name+".syncs")); err != nil {
			return nil, err
		}
	}
	if err := c.network.attach(m, number); err != nil {
		return nil, fmt.Errorf("network of %s: %w", m.Name, err)
	}
	return m, m.SetClock(0)
}

// nextNode returns a new node ID.
func (c *Cluster) nextNode() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes++
	return fmt.Sprintf("n%d", c.nodes)
}

// Machines returns all machines, sorted by name.
func (c *Cluster) Machines() []*Machine { return c.machines }

// Start starts every node and waits until all are ready.
func (c *Cluster) Start(ctx context.Context) error {
	for _, m := range c.machines {
		if err := m.Start(); err != nil {
			return err
		}
	}
	return c.AwaitReady(ctx)
}

// AwaitReady waits until the nodes of all machines are ready.
func (c *Cluster) AwaitReady(ctx context.Context) error {
	for _, m := range c.machines {
		if err := m.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Leader identifies the cluster's leader. If several nodes claim leadership, the newest term wins.
type Leader struct {
	Machine *Machine
	Term    uint64
}

// FindLeader asks all nodes concurrently for the leader.
func (c *Cluster) FindLeader(ctx context.Context) (leader Leader, found bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var mu sync.Mutex
	var group sync.WaitGroup
	for _, m := range c.machines {
		if s := m.State(); s == 0 || s == 'T' || s == 'Z' {
			continue
		}
		group.Go(func() {
			view, err := c.client.view(ctx, m)
			if err != nil || view.Leader == nil || view.Leader.ID != view.Node {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if !found || view.Term > leader.Term {
				leader, found = Leader{m, view.Term}, true
			}
		})
	}
	group.Wait()
	return leader, found
}

// AwaitLeader waits for a leader that ok accepts. nil accepts any.
func (c *Cluster) AwaitLeader(ctx context.Context, ok func(Leader) bool) (Leader, error) {
	for {
		if leader, found := c.FindLeader(ctx); found && (ok == nil || ok(leader)) {
			return leader, nil
		}
		if !Sleep(ctx, 20*time.Millisecond) {
			return Leader{}, fmt.Errorf("no such leader: %w", ctx.Err())
		}
	}
}

// Links returns the links from each machine in from to each in to.
func Links(from, to []*Machine) []Link {
	var links []Link
	for _, a := range from {
		for _, b := range to {
			if a != b {
				links = append(links, Link{a, b})
			}
		}
	}
	return links
}

// Drop drops a percentage of the packets on links. 100 cuts them.
func (c *Cluster) Drop(links []Link, percent int) (Disturbance, error) {
	return c.network.drop(links, percent)
}

// DropClients drops every packet from clients to the machines.
func (c *Cluster) DropClients(machines []*Machine) (Disturbance, error) {
	return c.network.dropClients(machines)
}

// Disturb routes connections on links through proxies with the given conditions.
func (c *Cluster) Disturb(links []Link, conditions proxy.Conditions) (Disturbance, error) {
	return c.network.disturb(links, conditions)
}

func (c *Cluster) stallPath() string { return filepath.Join(c.config.Dir, "stall") }

// StallAudience makes the group watches of users wait on all nodes, even on nodes that start later.
func (c *Cluster) StallAudience() error { return os.WriteFile(c.stallPath(), nil, 0o644) }

// ResumeAudience ends the stall, if there is one.
func (c *Cluster) ResumeAudience() error { return os.RemoveAll(c.stallPath()) }

// UnexpectedExits returns the processes that exited although no fault was meant to end them. Each
// is a bug in the product.
func (c *Cluster) UnexpectedExits() []Exit {
	var exits []Exit
	for _, m := range c.machines {
		m.mu.Lock()
		for _, p := range append(slices.Clone(m.earlier), m.current) {
			if p == nil || p.expected {
				continue
			}
			if exit, ok := p.Exit(); ok {
				exits = append(exits, Exit{p.node, exit})
			}
		}
		m.mu.Unlock()
	}
	return exits
}

// Stop stops every node, and kills those that do not end in time.
func (c *Cluster) Stop() error {
	errs := make([]error, len(c.machines))
	var group sync.WaitGroup
	for i, m := range c.machines {
		group.Go(func() { errs[i] = m.shutDown() })
	}
	group.Wait()
	return errors.Join(errs...)
}

func (m *Machine) shutDown() error {
	if !m.Running() {
		return nil
	}
	if m.State() == 'T' {
		if err := m.Resume(); err != nil {
			return err
		}
	}
	exit, err := m.Stop()
	if err != nil {
		_, killErr := m.Kill()
		return errors.Join(err, killErr)
	}
	if exit.Code != 0 {
		return fmt.Errorf("a clean stop failed: %v: %s", exit, exit.Output)
	}
	return nil
}

// Close kills every process and removes disks and network. The files in the run's folder stay.
func (c *Cluster) Close() error {
	var errs []error
	for _, m := range c.machines {
		if m.Disk != nil {
			m.Disk.thaw() // otherwise the process cannot end
		}
		if m.Running() {
			_, err := m.Kill()
			errs = append(errs, err)
		}
	}
	if c.archive != nil {
		errs = append(errs, c.archive.Close())
	}
	if c.network != nil {
		errs = append(errs, c.network.close())
	}
	for _, m := range c.machines {
		if m.thread != nil {
			m.thread.close()
		}
		if m.Disk != nil {
			errs = append(errs, m.Disk.close())
		}
	}
	return errors.Join(append(errs, os.RemoveAll(filepath.Join(c.config.Dir, "disks")))...)
}
