package archive_test

import (
	"sync/atomic"
	"testing"
	"time"

	"tally/internal/backup/archive"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// fastClocks lets days pass for a cluster in seconds of virtual time.
type fastClocks struct{ wallAhead, monotonicAhead atomic.Int64 }

func (f *fastClocks) configure(scales bool) func(*server.Config) {
	return func(c *server.Config) {
		started := time.Now()
		c.ScaleWithState, c.AppendEntriesMax = scales, 16
		c.Clock = func() time.Time { return time.Now().Add(time.Duration(f.wallAhead.Load())) }
		c.Monotonic = func() time.Duration { return time.Since(started) + time.Duration(f.monotonicAhead.Load()) }
	}
}

func (f *fastClocks) pass(hours int) {
	const step = 4
	for range hours / step {
		f.wallAhead.Add(int64(step * time.Hour))
		time.Sleep(2 * time.Second) // the nodes exchange their wall clocks once per second
		f.monotonicAhead.Add(int64(step * time.Hour))
		time.Sleep(3 * time.Second)
	}
}

// The log's age limit waits for the archive, also if the log has a fixed number of entries.
func TestOldEntriesStayUntilTheyAreArchived(t *testing.T) {
	for _, scales := range []bool{true, false} {
		store, clocks := newMemory(), new(fastClocks)
		clustertest.Run(t, options(3, store, clocks.configure(scales)), func(t *testing.T, c *clustertest.Cluster) {
			settle(c)
			store.inject(away)
			late := like(t, c.WaitLeader())
			like(t, c.WaitLeader())
			clocks.pass(48)
			c.WaitLeader().Restart() // it loses its backlog
			c.WaitLeader()
			store.inject(nil)
			settle(c)
			if report := check(t, store); len(report.Ranges) != 1 {
				t.Errorf("got %+v", report)
			}
			if got := likesOf(restore(t, store, archive.Until{Revision: late})); got != 1 {
				t.Errorf("revision %d has %d likes, want 1", late, got)
			}
			clocks.pass(32)
			for _, n := range c.Nodes() {
				if first, _, _ := n.Disk().Extent(); first <= late {
					t.Errorf("the log of %s begins at %d, although the archive has caught up", n.ID, first)
				}
			}
		})
	}
}

// The follower needs a snapshot, which must not include entries that the archive lacks.
func TestFollowerThatReturnsDuringAnOutageLeavesNoGap(t *testing.T) {
	store, clocks := newMemory(), new(fastClocks)
	clustertest.Run(t, options(3, store, clocks.configure(true)), func(t *testing.T, c *clustertest.Cluster) {
		settle(c)
		follower := c.Others(c.WaitLeader())[0]
		follower.Crash()
		missed := like(t, c.WaitLeader())
		clocks.pass(48)
		settle(c)
		if first, _, _ := c.WaitLeader().Disk().Extent(); first <= missed {
			t.Fatalf("the test shows nothing: the leader's log begins at %d", first)
		}
		store.inject(away)
		like(t, c.WaitLeader())
		clocks.pass(16)
		follower.Start()
		c.WaitAgree()
		if reply := c.WaitLeader().TransferLeadership(follower.ID); !reply.OK() {
			t.Fatal(reply)
		}
		c.WaitAgree()
		store.inject(nil)
		settle(c)
		if report := check(t, store); len(report.Ranges) != 1 {
			t.Errorf("the archive has a gap: %+v", report)
		}
	})
}
