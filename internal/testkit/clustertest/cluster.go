package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"tally/fsm"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/pipenet"
	"tally/server"
)

// Options describe the cluster of a test. The zero value is three nodes.
type Options struct {
	// Nodes is the number of initial members, named n1, n2 and so on. 0 means 3.
	Nodes int
	// Stopped means that the test starts the initial members itself.
	Stopped bool
	// MonotonicLogs makes logs accept consecutive indexes only, as the log store "wal" does.
	MonotonicLogs bool
	// TLS gives each node a certificate, so the nodes authenticate each other.
	TLS bool
	// Configure changes the configuration of every node at every start.
	Configure func(*server.Config)
	// Observe returns the state machine that Raft uses in a new process, usually a wrapper around
	// machine. The wrapper should ignore calls once alive returns false. nil means machine itself.
	Observe func(id string, machine *fsm.Machine, alive func() bool) raft.FSM
	// Ended is called with the reason when a process has ended itself.
	Ended func(id string, failure error)
	// Header has the default header fields of all requests, for example an admin's token.
	Header map[string]string
}

// Cluster is a set of nodes, their network, and their log output.
type Cluster struct {
	// CommandClockError is the error of the clock that restores and recoveries read.
	CommandClockError time.Duration

	t       *testing.T
	options Options
	network *pipenet.Network
	log     *logTail
	initial []server.Member
	tlsDir  string         // certificates of the nodes, if Options.TLS
	ended   sync.WaitGroup // counts processes that still have goroutines

	mu    sync.Mutex
	nodes map[string]*Node
}

// Run runs a scenario in its own synctest bubble. The cluster has a leader, unless Options.Stopped
// is set.
func Run(t *testing.T, o Options, scenario func(t *testing.T, c *Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := New(t, o)
		if !o.Stopped {
			c.WaitLeader()
		}
		scenario(t, c)
	})
}

// newDisk returns an empty disk for a node.
func (o Options) newDisk() *memdisk.Disk {
	if o.MonotonicLogs {
		return memdisk.NewMonotonic()
	}
	return memdisk.New()
}

// New creates a cluster. Call it in a synctest bubble. The nodes end with the test.
func New(t *testing.T, o Options) *Cluster {
	t.Helper()
	if o.Nodes == 0 {
		o.Nodes = 3
	}
	c := &Cluster{t: t, options: o, network: pipenet.New(), log: &logTail{}, nodes: map[string]*Node{}}
	if o.TLS {
		c.tlsDir = t.TempDir()
	}
	t.Cleanup(c.close)
	for i := range o.Nodes {
		id := fmt.Sprintf("n%d", i+1)
		c.initial = append(c.initial, server.Member{ID: id, PeerAddr: id + ":9101"})
	}
	for _, member := range c.initial {
		n := c.Add(member.ID)
		n.Configure(func(config *server.Config) { config.InitialCluster = c.initial })
		if !o.Stopped {
			n.Start()
		}
	}
	return c
}

// close ends all nodes at once and waits until their goroutines have ended.
func (c *Cluster) close() {
	if c.t.Failed() {
		c.t.Logf("the network: %s\nthe nodes:\n%s\nthe end of their log:\n%s", c.network, c.state(), c.log)
	}
	for _, n := range c.Nodes() {
		n.Crash()
		n.disk.Heal()
	}
	c.ended.Wait()
}

// Add creates a node that is not a member yet and does not run.
func (c *Cluster) Add(id string) *Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := newNode(c, id)
	c.nodes[id] = n
	return n
}

// Node returns the node with the given ID.
func (c *Cluster) Node(id string) *Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[id]
	if n == nil {
		panic("clustertest: there is no node " + id)
	}
	return n
}

// Nodes returns all nodes, running or not, sorted by ID.
func (c *Cluster) Nodes() []*Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	nodes := make([]*Node, 0, len(c.nodes))
	for _, n := range c.nodes {
		nodes = append(nodes, n)
	}
	slices.SortFunc(nodes, func(a, b *Node) int { return strings.Compare(a.ID, b.ID) })
	return nodes
}

// Running returns the nodes that run, sorted by ID.
func (c *Cluster) Running() []*Node {
	return slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return !n.Running() })
}

// Others returns the nodes that run, except for those given.
func (c *Cluster) Others(without ...*Node) []*Node {
	return slices.DeleteFunc(c.Running(), func(n *Node) bool { return slices.Contains(without, n) })
}

// Leader returns the node that claims leadership and is recognized by a majority of the given
// nodes, or nil. Without arguments it asks all running nodes.
func (c *Cluster) Leader(among ...*Node) *Node {
	if len(among) == 0 {
		among = c.Running()
	}
	votes := map[string]int{}
	for _, n := range among {
		votes[n.LeaderID()]++
	}
	for _, n := range among {
		if n.LeaderID() == n.ID && votes[n.ID] > len(among)/2 {
			return n
		}
	}
	return nil
}

// WaitLeader waits until the given nodes have a leader that serves linearizable reads, and returns
// it. Without arguments it uses all running nodes.
func (c *Cluster) WaitLeader(among ...*Node) *Node {
	c.t.Helper()
	var leader *Node
	c.WaitFor("a leader", func() bool {
		leader = c.Leader(among...)
		return leader != nil && leader.Read("none").OK()
	})
	return leader
}

// WaitAgree waits until the given nodes have applied the same entries, including everything that
// was committed before the call. Without arguments it uses all running nodes. The test fails as
// soon as two nodes have different states at the same index.
func (c *Cluster) WaitAgree(among ...*Node) {
	c.t.Helper()
	leader := c.WaitLeader(among...)
	committed := leader.Read("none").Revision
	if len(among) == 0 {
		among = c.Running()
	}
	c.WaitFor("agreement", func() bool {
		first := among[0].Machine().StateHash()
		same := first.Index >= committed
		for _, n := range among[1:] {
			hash := n.Machine().StateHash()
			if hash.Index == first.Index && hash != first {
				c.t.Fatalf("%s and %s differ at index %d: %s and %s", among[0].ID, n.ID, hash.Index, first.Hash, hash.Hash)
			}
			same = same && hash == first
		}
		return same
	})
}

const (
	// waitTimeout is how long, in virtual time, WaitFor waits.
	waitTimeout = time.Minute
	// step is the time between two checks of a condition.
	step = 5 * time.Millisecond
)

// WaitFor waits until the condition holds. After waitTimeout the test fails.
func (c *Cluster) WaitFor(what string, condition func() bool) {
	c.t.Helper()
	for start := time.Now(); !condition(); time.Sleep(step) {
		if time.Since(start) > waitTimeout {
			c.t.Fatalf("waited %v for %s", waitTimeout, what)
		}
	}
}

// Cut drops all data from one node to another. The other direction still works.
func (c *Cluster) Cut(from, to *Node) { c.network.Cut(from.ID, to.ID) }

// Delay sets the latency from one node to another.
func (c *Cluster) Delay(from, to *Node, d time.Duration) { c.network.Delay(from.ID, to.ID, d) }

// Reset breaks the connections between two nodes.
func (c *Cluster) Reset(a, b *Node) { c.network.Reset(a.ID, b.ID) }

// Isolate cuts the given nodes from all others, in both directions.
func (c *Cluster) Isolate(nodes ...*Node) {
	var here, there []string
	for _, n := range c.Nodes() {
		if slices.Contains(nodes, n) {
			here = append(here, n.ID)
		} else {
			there = append(there, n.ID)
		}
	}
	c.network.Partition(here, there)
}

// Heal ends all cuts.
func (c *Cluster) Heal() { c.network.HealAll() }

// Network returns the network of the nodes, for clients that send real HTTP. A node's host is its
// ID, and it serves clients at ID:8101. Clients dial from a host of their own, so the test can also
// break their connections.
func (c *Cluster) Network() *pipenet.Network { return c.network }

// Traffic returns what was sent from one node to another. Tests use it to check that a fault had an
// effect.
func (c *Cluster) Traffic(from, to *Node) pipenet.Traffic {
	return c.network.Traffic(from.ID, to.ID)
}

// Log returns the last lines of the nodes' log output.
func (c *Cluster) Log() string { return c.log.String() }

// state describes the nodes, for the message of a failed test.
func (c *Cluster) state() string {
	var b strings.Builder
	for _, n := range c.Nodes() {
		if !n.Running() {
			fmt.Fprintf(&b, "%s does not run; it ended itself because of: %v\n", n.ID, n.Failure())
			continue
		}
		hash := n.Machine().StateHash()
		fmt.Fprintf(&b, "%s: leader %q, applied %d, hash %s", n.ID, n.LeaderID(), hash.Index, hash.Hash)
		for _, check := range n.Process().Cluster().Ready(true) {
			fmt.Fprintf(&b, "; %s %v: %s", check.Name, check.OK, check.Detail)
		}
		b.WriteByte('\n')
	}
	return b.String()
}
