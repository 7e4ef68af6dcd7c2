// Package scenario has the steps and checks that the tests of the package cluster share. Those tests are
// several packages, so that they run side by side.
package scenario

import (
	"errors"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

// The counter that most scenarios use.
const (
	Group = "live:1"
	Key   = "likes"
)

// MustIncrease increases the counter, and ends the test if that fails.
func MustIncrease(t *testing.T, n *clustertest.Node, by int64) {
	t.Helper()
	if reply := n.Increase(Group, Key, by); !reply.OK() {
		t.Fatalf("increase on %s: %v", n.ID, reply)
	}
}

// WantRefusal waits until the node ends itself because the others refuse it.
func WantRefusal(t *testing.T, n *clustertest.Node, remedy string) {
	t.Helper()
	err := n.WaitFailure()
	if !errors.Is(err, server.ErrNotAdmitted) || !strings.Contains(err.Error(), remedy) {
		t.Errorf("%s ended itself with %q, want %q", n.ID, err, remedy)
	}
}

// Joining starts a node that asks the node at the given address to add it.
func Joining(c *clustertest.Cluster, id, address string) *clustertest.Node {
	n := c.Add(id)
	n.Configure(func(config *server.Config) { config.Join = []string{address} })
	n.Start()
	return n
}

// WaitVoter waits until a node finds itself among the voters.
func WaitVoter(t *testing.T, c *clustertest.Cluster, id string) {
	t.Helper()
	c.WaitFor(id+" to be a voter", func() bool {
		m, ok := c.Node(id).Member(id)
		return ok && m.Voter
	})
}

// ErrNoSpace is the error of a full disk.
var ErrNoSpace error = syscall.ENOSPC

// Hangs makes a call block until the disk is repaired.
var Hangs = memdisk.Fault{Hang: true}

// SkipLibraryRace is called by tests in which members move. When a leader records a new
// address, the library replaces the follower's entry under a lock but reads its ID without
// one (replication.go, updateLastAppended; hashicorp/raft#471). The ID is the same before
// and after, so the race is harmless.
func SkipLibraryRace(t *testing.T) {
	t.Helper()
	if raceDetector {
		t.Skip("the library has a harmless race here")
	}
}

// Noticed is long enough for a node to tell the others how far its data has come, and for
// the others to save that.
const Noticed = 10 * time.Second

// WithSnapshotsNow makes nodes take snapshots continuously and keep the given number of
// entries before them.
func WithSnapshotsNow(trailing uint64) func(*server.Config) {
	return func(c *server.Config) {
		c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs = 50*time.Millisecond, 20, trailing
	}
}

// IncreaseUntil increases until the newest snapshot of a node has reached an index.
func IncreaseUntil(c *clustertest.Cluster, n *clustertest.Node, snapshotAt uint64) {
	c.WaitFor("a snapshot of "+n.ID, func() bool {
		n.Increase(Group, Key, 1)
		_, _, snapshot := n.Disk().Extent()
		return snapshot >= snapshotAt
	})
}

// WithSmallLog makes nodes take snapshots continuously and delete their log.
func WithSmallLog(config *server.Config) {
	config.SnapshotInterval = 50 * time.Millisecond
	config.SnapshotThreshold = 10
	config.TrailingLogs = 5
}

// WaitSnapshot waits until each of the nodes has taken a snapshot.
func WaitSnapshot(c *clustertest.Cluster, nodes ...*clustertest.Node) {
	for _, n := range nodes {
		before := n.Disk().Calls(storage.OpCloseSnapshot)
		c.WaitFor("a snapshot on "+n.ID, func() bool { return before > 0 || n.Disk().Calls(storage.OpCloseSnapshot) > before })
	}
}

// WantCount checks the final counter on all nodes.
func WantCount(t *testing.T, c *clustertest.Cluster, least, most int64) {
	t.Helper()
	for _, n := range c.Running() {
		if reply := n.Read(Group); !reply.OK() || reply.Counters[Key] < least || reply.Counters[Key] > most {
			t.Errorf("%s reads %v, want %d to %d", n.ID, reply, least, most)
		}
	}
}

// WantReady checks what load balancers see.
func WantReady(t *testing.T, n *clustertest.Node, reads, writes bool) {
	t.Helper()
	for path, want := range map[string]bool{"/readyz": reads, "/readyz/writes": writes} {
		if reply := n.Do(http.MethodGet, path, ""); (reply.Status == http.StatusOK) != want {
			t.Errorf("%s of %s replies %d, want it to be ready: %v\n%s", path, n.ID, reply.Status, want, reply.Body)
		}
	}
}

// IsMember reports whether a node lists the member id.
func IsMember(n *clustertest.Node, id string) bool {
	_, ok := n.Member(id)
	return ok
}

// JoinThrough makes a node join a cluster from its next start on.
func JoinThrough(n *clustertest.Node, addresses ...string) {
	n.Configure(func(config *server.Config) { config.InitialCluster, config.Join = nil, addresses })
}

// StartAll starts all nodes, and waits for a leader.
func StartAll(c *clustertest.Cluster) {
	for _, n := range c.Nodes() {
		n.Start()
	}
	c.WaitLeader()
}

// PowerOff crashes all nodes.
func PowerOff(c *clustertest.Cluster) {
	for _, n := range c.Nodes() {
		n.Crash()
	}
}

// WaitReady waits until a node is ready for reads.
func WaitReady(t *testing.T, c *clustertest.Cluster, n *clustertest.Node) {
	t.Helper()
	c.WaitFor(n.ID+" to be ready", func() bool { return n.Do(http.MethodGet, "/readyz", "").OK() })
}
