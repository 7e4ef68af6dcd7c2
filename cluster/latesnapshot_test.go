package cluster_test

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"tally/internal/replication/peer"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

// stallingNetwork holds back the first request that contains marker, as if its packets were lost
// for a while.
type stallingNetwork struct {
	peer.Network
	marker  string
	stalled *atomic.Pointer[stallingConn]
}

func (n stallingNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &stallingConn{Conn: conn, marker: n.marker, stalled: n.stalled, unsent: make(chan []byte, 2)}, nil
}

type stallingConn struct {
	net.Conn
	marker  string
	stalled *atomic.Pointer[stallingConn]
	unsent  chan []byte // the request and the snapshot
}

func (c *stallingConn) Write(data []byte) (int, error) {
	if bytes.Contains(data, []byte(c.marker)) {
		c.stalled.CompareAndSwap(nil, c)
	}
	if c.stalled.Load() != c {
		return c.Conn.Write(data)
	}
	c.unsent <- bytes.Clone(data)
	return len(data), nil
}

// Close leaves the stalled connection open, because TCP continues to send after a close.
func (c *stallingConn) Close() error {
	if c.stalled.Load() == c {
		return nil
	}
	return c.Conn.Close()
}

// A leader sends a snapshot again after a timeout. The first copy arrives when the follower has
// applied later entries.
func TestSnapshotArrivesTwice(t *testing.T) {
	var stalled atomic.Pointer[stallingConn]
	configure := func(config *server.Config) {
		withSmallLog(config)
		config.Network = stallingNetwork{config.Network, "SnapshotVersion", &stalled} // a field of the request
	}
	clustertest.Run(t, clustertest.Options{Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away := c.Others(leader)[0]
		away.Kill()
		for range 30 {
			mustIncrease(t, leader, 1)
		}
		c.WaitFor("a short log", func() bool {
			first, last, _ := leader.Disk().Extent()
			return last-first < 10
		})
		away.Start()
		c.WaitFor("the first copy", func() bool { return stalled.Load() != nil })
		time.Sleep(30 * time.Second) // the leader's timeout
		mustIncrease(t, leader, 1)
		c.WaitAgree()
		applied := away.Machine().AppliedIndex()

		conn, unsent := stalled.Load().Conn, stalled.Load().unsent
		defer func() { _ = conn.Close() }()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		if _, err := conn.Write(append(<-unsent, <-unsent...)); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		if now := away.Machine().AppliedIndex(); now < applied {
			t.Errorf("%s went back from entry %d to %d", away.ID, applied, now)
		}
		if reply := away.Read("g"); !reply.OK() {
			t.Error(reply)
		}
	})
}

// A follower is writing entries when its connection breaks. The leader has compacted its log
// meanwhile, and sends a snapshot that covers only some of these entries.
func TestSnapshotArrivesWhileEntriesAreWritten(t *testing.T) {
	configure := func(config *server.Config) { config.TrailingLogs = 5 }
	clustertest.Run(t, clustertest.Options{Nodes: 5, Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		leader := c.WaitLeader()
		slow, removed := c.Others(leader)[0], c.Others(leader)[1]
		slow.Disk().Inject(storage.OpStoreLogs, hangs)
		for range 30 {
			mustIncrease(t, leader, 1)
		}
		leader.Disk().Inject(storage.OpCloseSnapshot, hangs)
		snapshot := leader.Process().Cluster().Raft().Snapshot()
		c.WaitFor("the snapshot", func() bool { return leader.Disk().Calls(storage.OpCloseSnapshot) > 0 })
		if reply := leader.RemoveMember(removed.ID); !reply.OK() {
			t.Fatal(reply)
		}
		removed.Kill()

		var writing atomic.Bool
		c.Cut(slow, leader) // delay the next request until the fault is in place
		slow.Disk().Heal()
		slow.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Delay: time.Second, Call: func() { writing.Store(true) }})
		c.Heal()
		c.WaitFor("a write", writing.Load)
		leader.Disk().Heal()
		if err := snapshot.Error(); err != nil {
			t.Fatal(err)
		}
		c.Reset(leader, slow)
		c.WaitFor("the snapshot to be sent", func() bool { return leader.Disk().Calls(storage.OpOpenSnapshot) > 0 })
		mustIncrease(t, leader, 1)
		c.WaitAgree()
		if isMember(slow, removed.ID) {
			t.Errorf("%s has forgotten the removal of %s", slow.ID, removed.ID)
		}
	})
}

// The first entries for a new member are delayed until it has installed a snapshot.
func TestFirstEntriesArriveAfterASnapshot(t *testing.T) {
	var stalled atomic.Pointer[stallingConn]
	stalled.Store(&stallingConn{}) // nothing stalls yet
	configure := func(config *server.Config) {
		config.TrailingLogs = 5
		config.Network = stallingNetwork{config.Network, group, &stalled}
	}
	clustertest.Run(t, clustertest.Options{Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		removed := c.Others(leader)[0]
		mustIncrease(t, leader, 1)
		c.WaitAgree()
		stalled.Store(nil)
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) { config.Join, config.NonVoter = []string{leader.ID + ":9101"}, true })
		n4.Start()
		c.WaitFor("the first entries", func() bool { return stalled.Load() != nil })
		conn, unsent := stalled.Load().Conn, stalled.Load().unsent
		defer func() { _ = conn.Close() }()
		if reply := leader.RemoveMember(removed.ID); !reply.OK() {
			t.Fatal(reply)
		}
		removed.Kill()
		if err := leader.Process().Cluster().Raft().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		c.WaitAgree()

		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		if _, err := conn.Write(<-unsent); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		mustIncrease(t, leader, 1)
		c.WaitAgree()
		if isMember(n4, removed.ID) {
			t.Errorf("n4 has forgotten the removal of %s", removed.ID)
		}
	})
}

// A snapshot is the last message of a leader, and arrives when the follower is already a candidate.
// The third node has the longer log, and needs the candidate's vote.
func TestSnapshotArrivesDuringAnElection(t *testing.T) {
	var stalled atomic.Pointer[stallingConn]
	configure := func(config *server.Config) {
		config.TrailingLogs = 5
		config.Network = stallingNetwork{config.Network, "SnapshotVersion", &stalled}
	}
	clustertest.Run(t, clustertest.Options{Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		leader := c.WaitLeader()
		away, third := c.Others(leader)[0], c.Others(leader)[1]
		away.Kill()
		for range 30 {
			mustIncrease(t, leader, 1)
		}
		if err := leader.Process().Cluster().Raft().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		mustIncrease(t, leader, 1)
		away.Start()
		c.WaitFor("the snapshot", func() bool { return stalled.Load() != nil })
		conn, unsent := stalled.Load().Conn, stalled.Load().unsent
		defer func() { _ = conn.Close() }()

		c.Isolate(third)
		c.Cut(away, leader)
		c.WaitFor("an election", func() bool { return away.Process().Cluster().Raft().State() == raft.Candidate })
		leader.Process().Cluster().Raft().Shutdown()
		if _, err := conn.Write(append(<-unsent, <-unsent...)); err != nil {
			t.Fatal(err)
		}
		c.WaitFor("the installation", func() bool { return away.Disk().Calls(storage.OpCloseSnapshot) > 0 })
		leader.Kill()
		c.Heal()
		mustIncrease(t, c.WaitLeader(), 1)
	})
}

// The leader repeats requests that lie far before the follower's snapshot.
func TestFollowerCompactsAPipelineWhoseRepliesWereLost(t *testing.T) {
	small := func(config *server.Config) { config.TrailingLogs, config.AppendEntriesMax = 2, 4 }
	clustertest.Run(t, clustertest.Options{Configure: small}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		follower := c.Others(leader)[0]
		mustIncrease(t, leader, 1)
		c.WaitAgree()
		time.Sleep(time.Second) // the pipeline has begun
		c.Cut(follower, leader)
		proposeTogether(t, leader, 40)
		time.Sleep(200 * time.Millisecond)
		if err := follower.Process().Cluster().Raft().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		c.Reset(leader, follower)
		c.Delay(leader, follower, 20*time.Millisecond)
		c.Heal()
		mustIncrease(t, leader, 1)
		c.WaitAgree()
	})
}
