package cluster_test

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"tally/internal/clustertest"
	"tally/peer"
	"tally/server"
)

// stallingNetwork holds back the first snapshot that is sent, as if its packets were lost for a while.
type stallingNetwork struct {
	peer.Network
	stalled *atomic.Pointer[stallingConn]
}

func (n stallingNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &stallingConn{Conn: conn, stalled: n.stalled, unsent: make(chan []byte, 2)}, nil
}

type stallingConn struct {
	net.Conn
	stalled *atomic.Pointer[stallingConn]
	unsent  chan []byte // the request and the snapshot
}

func (c *stallingConn) Write(data []byte) (int, error) {
	if bytes.Contains(data, []byte("SnapshotVersion")) { // a field of the request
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
		config.Network = stallingNetwork{config.Network, &stalled}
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
