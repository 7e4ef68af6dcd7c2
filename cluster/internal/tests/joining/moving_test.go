package joining_test

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/internal/replication/peer"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// names maps host names to addresses, like DNS.
type names struct {
	mu     sync.Mutex
	stands map[string]string
}

func (d *names) set(name, address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stands[name] = address
}

func (d *names) address(name string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if address, ok := d.stands[name]; ok {
		return address
	}
	return name
}

// named is a network that resolves names.
type named struct {
	peer.Network
	names *names
}

func (n named) Listen(name string) (net.Listener, error) {
	return n.Network.Listen(n.names.address(name))
}

func (n named) Dial(ctx context.Context, name string) (net.Conn, error) {
	return n.Network.Dial(ctx, n.names.address(name))
}

// startNamed bootstraps a cluster whose nodes have the given host names, in their order.
func startNamed(c *clustertest.Cluster, at ...string) *names {
	d := &names{stands: map[string]string{}}
	var members []server.Member
	for i, n := range c.Nodes() {
		d.set(at[i], n.ID+":9101")
		members = append(members, server.Member{ID: n.ID, PeerAddr: at[i]})
	}
	for i, n := range c.Nodes() {
		n.Configure(func(config *server.Config) {
			config.Network = named{config.Network, d}
			config.PeerAddr, config.InitialCluster = at[i], members
		})
	}
	startAll(c)
	return d
}

// Containers keep their names and get new addresses at each start.
func TestNamesAreLookedUpAgainAfterARestart(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		d := startNamed(c, "tally-1:9101", "tally-2:9101", "tally-3:9101")
		mustIncrease(t, c.Node("n1"), 1)
		time.Sleep(5 * time.Second) // until the leader would have recorded other addresses
		powerOff(c)
		for _, name := range []string{"tally-1", "tally-2", "tally-3"} {
			d.set(name+":9101", strings.Replace(name, "tally-", "n", 1)+":9201")
		}
		startAll(c)
		if reply := c.Node("n1").Read(group); reply.Counters[key] != 1 {
			t.Errorf("n1 reads %v, want 1", reply)
		}
	})
}

// Each node gets an address at which the others expect a different node.
func TestNodesThatHaveSwappedAddressesFindEachOther(t *testing.T) {
	skipLibraryRace(t)
	clustertest.Run(t, clustertest.Options{Stopped: true}, func(t *testing.T, c *clustertest.Cluster) {
		d := startNamed(c, "10.0.0.1:9101", "10.0.0.2:9101", "10.0.0.3:9101")
		mustIncrease(t, c.Node("n1"), 1)
		c.WaitAgree()
		powerOff(c)
		moved := map[string]string{"n1": "10.0.0.2:9101", "n2": "10.0.0.3:9101", "n3": "10.0.0.1:9101"}
		for id, address := range moved {
			d.set(address, id+":9101")
			c.Node(id).Configure(func(config *server.Config) { config.PeerAddr = address })
		}
		startAll(c)
		mustIncrease(t, c.Node("n2"), 1)
		c.WaitAgree()
		for id, address := range moved {
			c.WaitFor("the new address of "+id, func() bool {
				m, _ := c.Node(id).Member(id)
				ok, _ := c.Node(id).Ready("member")
				return m.PeerAddr == address && ok
			})
		}
	})
}

// The recorded addresses are all old, and so are those that each node remembers. Only the
// flags of this start are right.
func TestMembersThatMoveAtOnceAreFoundByTheNewList(t *testing.T) {
	skipLibraryRace(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		mustIncrease(t, c.Node("n1"), 1)
		c.WaitAgree()
		powerOff(c)
		var moved []server.Member
		for _, n := range c.Nodes() {
			moved = append(moved, server.Member{ID: n.ID, PeerAddr: n.ID + ":9201"})
		}
		for _, n := range c.Nodes() {
			n.Move(9201)
			n.Configure(func(config *server.Config) { config.InitialCluster = moved })
		}
		startAll(c)
		if reply := c.Node("n1").Read(group); reply.Counters[key] != 1 {
			t.Errorf("n1 reads %v, want 1", reply)
		}
	})
}

// An operator moves one node after the other and waits until each is ready. In the end, no
// node may look for the others at old addresses only.
func TestNodeIsReadyWhenItsNewAddressIsRecorded(t *testing.T) {
	skipLibraryRace(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		mustIncrease(t, c.Node("n1"), 1)
		c.WaitAgree()
		for _, n := range c.Nodes() {
			n.Crash()
			n.Move(9201)
			n.Start()
			c.WaitFor(n.ID+" to be ready", func() bool {
				for _, check := range n.Process().Cluster().Ready(true) {
					if !check.OK {
						return false
					}
				}
				return true
			})
			if m, _ := n.Member(n.ID); m.PeerAddr != n.ID+":9201" {
				t.Fatalf("%s is ready and recorded at %s", n.ID, m.PeerAddr)
			}
		}
		powerOff(c)
		startAll(c)
	})
}

// A leader that was cut off while a member moved must not record the old address again.
func TestOldAddressIsNotWrittenBack(t *testing.T) {
	skipLibraryRace(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
		time.Sleep(3 * time.Second) // every node has asked all others
		recorded := func() string { m, _ := n3.Member("n2"); return m.PeerAddr }
		c.Isolate(n1)
		c.WaitLeader(n2, n3)
		n2.Crash()
		n2.Move(9201)
		n2.Start()
		c.WaitFor("the new address of n2", func() bool { return recorded() == "n2:9201" })
		n2.Crash()
		c.Heal()
		c.WaitLeader(n1, n3)
		c.WaitFor("n1 to lead", func() bool { return n1.TransferLeadership("n1").OK() })
		c.WaitAgree(n1, n3)
		time.Sleep(5 * time.Second) // addresses are recorded several times
		if address := recorded(); address != "n2:9201" {
			t.Errorf("n2 is recorded at %s", address)
		}
		n2.Start()
		c.WaitAgree()
	})
}

// A node that advertises a wrong address can win an election, because it opens the connections for
// that. The other nodes cannot forward requests to it.
func TestLeaderThatCannotBeReachedHandsOver(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		wrong := c.WaitLeader()
		c.WaitAgree()
		others := c.Others(wrong)
		wrong.Crash()
		wrong.Configure(func(config *server.Config) { config.AdvertisePeerAddr = wrong.ID + ":9999" })
		c.Cut(others[0], others[1])
		c.Cut(others[1], others[0])
		wrong.Start()
		c.WaitFor(wrong.ID+" to lead", func() bool { return wrong.Read(group).OK() })
		c.Heal()
		for _, n := range others {
			c.WaitFor(n.ID+" to accept changes", func() bool { return n.Increase(group, key, 1).OK() })
		}
	})
}
