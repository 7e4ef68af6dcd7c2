package disks_test

import (
	"errors"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/server"
)

// When a node starts, it does not read the entries that its snapshot covers. If one of them is
// damaged, it must not send that entry to a node that lacks it. It sends a snapshot instead.
func TestDamageIsNotSentOn(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSnapshotsNow(1000)}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away := c.Others(leader)[0]
		other := c.Others(leader, away)[0]
		mustIncrease(t, leader, 1)
		c.WaitAgree()
		away.Crash()
		_, last, _ := away.Disk().Extent()
		increaseUntil(c, leader, last+10)
		want := leader.Read(group).Counters[key]

		other.Crash()
		leader.Crash() // so that it has no entries in memory
		if !leader.Disk().CorruptLog(last + 2) {
			t.Fatal("there is no entry to damage")
		}
		leader.Start()
		away.Start()
		c.WaitAgree(leader, away)
		c.WaitFor("the damage to be deleted", func() bool {
			first, _, _ := leader.Disk().Extent()
			return first > last+2
		})
		if got := away.Read(group).Counters[key]; got != want {
			t.Errorf("the counter is %d, want %d", got, want)
		}
	})
}

// The configuration says whose votes count, so a node must not use a damaged one.
func TestDamagedConfiguration(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Others(c.WaitLeader())[0]
		n.Crash()
		if !n.Disk().CorruptLog(1) {
			t.Fatal("the log does not begin with a configuration")
		}
		if err := n.TryStart(); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("it started with a damaged configuration: %v", err)
		}
	})
}

// A node whose newest snapshot is damaged uses an older one if its log continues that.
// Otherwise it must not start.
func TestDamagedSnapshot(t *testing.T) {
	for _, tt := range []struct {
		name     string
		trailing uint64
		starts   bool
	}{
		{"the log follows the older one", 1000, true},
		{"entries are missing in between", 5, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Configure: withSnapshotsNow(tt.trailing)}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				n := c.Others(leader)[0]
				increaseUntil(c, n, 30)
				_, _, older := n.Disk().Extent()
				increaseUntil(c, n, older+30)
				c.WaitAgree()
				want := leader.Read(group).Counters[key]
				n.Crash()
				first, _, snapshot := n.Disk().Extent()
				if !n.Disk().CorruptSnapshot() {
					t.Fatal("there is no snapshot to damage")
				}
				t.Logf("snapshots are at %d and about %d, the log begins at %d", snapshot, older, first)
				err := n.TryStart()
				if tt.starts {
					if err != nil {
						t.Fatal(err)
					}
					c.WaitFor("it to catch up", func() bool { return n.ReadStale(group).Counters[key] == want })
					return
				}
				if err == nil {
					c.WaitFor("it to end itself", func() bool { return n.Failure() != nil })
					err = n.Failure()
				}
				if !errors.Is(err, storage.ErrDamaged) {
					t.Errorf("it did not start because of %v", err)
				}
			})
		})
	}
}

// A node has received its newest snapshot from the leader, and no entry follows it. If that
// snapshot is damaged, the node must not continue from an older one.
func TestDamagedSnapshotWithoutALog(t *testing.T) {
	always := func(c *server.Config) {
		c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs = 50*time.Millisecond, 1, 1
	}
	clustertest.Run(t, clustertest.Options{Configure: always}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		n := c.Others(leader)[0]
		increaseUntil(c, n, 10)
		n.Crash()
		_, last, _ := n.Disk().Extent()
		increaseUntil(c, leader, last+10)
		time.Sleep(time.Second) // the leader's snapshot covers all of its log
		n.Start()
		c.WaitAgree()
		n.Crash()
		_, last, snapshot := n.Disk().Extent()
		if last > snapshot || !n.Disk().CorruptSnapshot() {
			t.Fatalf("the log ends at %d, the newest snapshot at %d", last, snapshot)
		}
		c.Isolate(n)
		err := n.TryStart()
		if err == nil && n.Machine().AppliedIndex() == snapshot {
			return // the node has made a second snapshot of the same entries
		}
		if !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("it started without its newest snapshot: %v", err)
		}
	})
}

// The leader's snapshot is damaged, and the only other voter that runs needs it. Nothing can be
// committed, so the length of the log never causes another snapshot.
func TestLeaderReplacesItsDamagedSnapshot(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSnapshotsNow(5)}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away, other := c.Others(leader)[0], c.Others(leader)[1]
		c.WaitAgree()
		away.Crash()
		increaseUntil(c, leader, 50)
		other.Crash()
		time.Sleep(time.Second)
		disk := leader.Disk()
		disk.Inject(storage.OpOpenSnapshot, memdisk.Fault{Err: errors.New("CRC mismatch")})
		disk.Inject(storage.OpCloseSnapshot, memdisk.Fault{Call: func() { disk.Heal(storage.OpOpenSnapshot) }})
		away.Start()
		c.WaitAgree()
		mustIncrease(t, away, 1)
	})
}

// A node has started from its older snapshot, because the newest is damaged. As the leader, it must
// send the older one. It cannot take another, because nothing is committed without the follower.
func TestLeaderSendsTheSnapshotThatItStartedFrom(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: withSnapshotsNow(60)}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away, other := c.Others(leader)[0], c.Others(leader)[1]
		c.WaitAgree()
		away.Crash()
		increaseUntil(c, leader, 150)
		other.Crash()
		leader.Crash()
		if !leader.Disk().CorruptSnapshot() {
			t.Fatal("there is no snapshot to damage")
		}
		leader.Start()
		away.Start()
		c.WaitAgree()
		mustIncrease(t, away, 1)
	})
}
