package cluster_test

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

var errIO error = syscall.EIO

// A leader whose disk fails ends itself, and the others elect another.
func TestLeaderWithoutADiskEndsItself(t *testing.T) {
	for _, test := range []struct {
		name   string
		op     storage.Operation
		fault  memdisk.Fault
		want   error
		within time.Duration // from the first write to the end
	}{
		{"fails", storage.OpStoreLogs, memdisk.Fault{Err: errIO}, errIO, 100 * time.Millisecond},
		{"fails after writing", storage.OpStoreLogs, memdisk.Fault{Err: errIO, Done: true}, errIO, 100 * time.Millisecond},
		{"is full", storage.OpStoreLogs, memdisk.Fault{Err: errNoSpace}, errNoSpace, 100 * time.Millisecond},
		{"cannot compact", storage.OpDeleteRange, memdisk.Fault{Err: errIO}, errIO, 2 * time.Second},
	} {
		t.Run(test.name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				others := c.Others(leader)
				mustIncrease(t, leader, 1)
				leader.Disk().Inject(test.op, test.fault)
				broken := time.Now()
				acknowledged := int64(1)
				for leader.Running() {
					if leader.Increase(group, key, 1).OK() {
						acknowledged++
					}
					time.Sleep(5 * time.Millisecond)
				}
				if lived := time.Since(broken); lived > test.within {
					t.Errorf("the leader lived on for %v, want at most %v", lived, test.within)
				}
				if err := leader.WaitFailure(); !errors.Is(err, test.want) {
					t.Errorf("it ended itself with %v, want %v", err, test.want)
				}
				c.WaitLeader(others...)
				if gone := time.Since(broken); gone > test.within+3*time.Second {
					t.Errorf("the others had no leader for %v", gone)
				}
				reply := others[0].Read(group)
				if got := reply.Counters[key]; got < acknowledged || got > acknowledged+1 {
					t.Errorf("%d changes after %d acknowledged and one open", got, acknowledged)
				}
				leader.Disk().Heal()
				leader.Start()
				c.WaitAgree()
			})
		})
	}
}

// A follower whose disk hangs does not affect the others.
func TestFollowerWithoutADiskEndsItself(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		follower := c.Others(leader)[0]
		follower.Disk().Inject(storage.OpStoreLogs, hangs)
		mustIncrease(t, leader, 1)
		if err := follower.WaitFailure(); !errors.Is(err, storage.ErrTimeout) {
			t.Errorf("it ended itself with %v", err)
		}
		mustIncrease(t, leader, 1)
		if c.WaitLeader() != leader {
			t.Error("leadership moved")
		}
	})
}

// A node that cannot save its vote must not send it, and must end.
func TestNodeThatCannotSaveItsVoteEndsItself(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		for _, n := range c.Others(leader) {
			n.Disk().Inject(storage.OpSet, memdisk.Fault{Err: errIO})
			n.Disk().Inject(storage.OpSetUint64, memdisk.Fault{Err: errIO})
		}
		leader.Crash()
		c.WaitFor("an attempt to vote", func() bool { return len(c.Running()) < 2 })
		for _, n := range c.Nodes() {
			n.Disk().Heal()
			if !n.Running() {
				n.Start()
			}
		}
		c.WaitAgree()
	})
}

// The pipeline to a follower that catches up reads entries that the leader has not cached.
func TestLeaderThatCannotReadForAPipelineEndsItself(t *testing.T) {
	oneByOne := func(config *server.Config) { config.AppendEntriesMax = 1 }
	clustertest.Run(t, clustertest.Options{Configure: oneByOne}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		leader := c.WaitLeader()
		behind := c.Others(leader)[0]
		behind.Crash()
		for range 600 { // more than fit into a pipeline
			mustIncrease(t, leader, 1)
		}
		for _, n := range c.Running() {
			n.Crash()
			n.Start()
		}
		leader = c.WaitLeader()
		mustIncrease(t, leader, 1)

		behind.Disk().SetSyncTime(200 * time.Millisecond)
		behind.Start()
		c.WaitFor("the first entries", func() bool { return behind.Process().Cluster().Raft().LastIndex() > 20 })
		leader.Disk().Inject(storage.OpGetLog, memdisk.Fault{Err: errIO})
		if err := leader.WaitFailure(); !errors.Is(err, errIO) {
			t.Errorf("it ended itself with %v", err)
		}
	})
}
