package disks_test

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/server"
)

// Large entries are deleted after a snapshot, long before their number reaches TrailingLogs. Small
// entries after them are kept.
func TestLogIsBoundedInBytes(t *testing.T) {
	need.Slow(t)
	bound := func(config *server.Config) { config.LogBytesMax = server.LogBytesMaxMin }
	clustertest.Run(t, clustertest.Options{Configure: bound}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		const batches = 100
		batch, bytes := largeBatch()
		for range batches {
			if reply := leader.Do(http.MethodPost, "/v1/batch", batch); !reply.OK() {
				t.Fatal(reply)
			}
			time.Sleep(100 * time.Millisecond) // virtual, like the interval of the size checks
		}
		c.WaitAgree()
		// The limit applies before a snapshot and after it, and some entries arrive while
		// it is taken.
		most := uint64(3 * server.LogBytesMaxMin / bytes)
		if batches < 2*most {
			t.Fatalf("%d batches of %d bytes show nothing", batches, bytes)
		}
		var firsts []uint64
		for _, n := range c.Nodes() {
			first, last, snapshot := n.Disk().Extent()
			if last-first >= most || snapshot == 0 {
				t.Errorf("the log of %s has %d entries from %d on, its snapshot ends at %d; want fewer than %d", n.ID, last-first+1, first, snapshot, most)
			}
			firsts = append(firsts, first)
		}
		for range 3 * most {
			mustIncrease(t, leader, 1)
		}
		time.Sleep(5 * time.Second) // virtual: five more checks, none of which may truncate the log
		for i, n := range c.Nodes() {
			if first, _, _ := n.Disk().Extent(); first != firsts[i] {
				t.Errorf("%s has cut small entries: its log begins at %d and began at %d", n.ID, first, firsts[i])
			}
			n.Crash()
		}
		for _, n := range c.Nodes() {
			n.Start()
		}
		c.WaitLeader()
		c.WaitAgree()
	})
}

// Only the batches after the last snapshot are applied again after a restart.
func TestLogIsShorterThanTheSnapshot(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		batch, bytes := largeBatch()
		for range 8 << 20 / bytes {
			if reply := leader.Do(http.MethodPost, "/v1/batch", batch); !reply.OK() {
				t.Fatal(reply)
			}
		}
		c.WaitAgree()
		time.Sleep(5 * time.Second) // virtual: several checks
		if first, _, _ := leader.Disk().Extent(); first == 1 {
			t.Error("a node that joins now gets the whole log instead of the snapshot")
		}
		leader.Restart()
		c.WaitAgree()
		if _, applied := leader.Machine().AppliedBytes(); applied > 1<<20 {
			t.Errorf("%s has applied %d bytes of log after its restart", leader.ID, applied)
		}
	})
}

// A node takes a snapshot in each pause between large changes. The limit must hold for these
// snapshots too, even if they are larger than it.
func TestLogIsBoundedAfterPauses(t *testing.T) {
	need.Slow(t)
	const limit = 5 << 20
	bound := func(config *server.Config) { config.LogBytesMax = limit }
	clustertest.Run(t, clustertest.Options{Nodes: 1, Configure: bound}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		batch, bytes := largeBatch()
		for round := range 6 {
			for i := range limit * 9 / 10 / bytes {
				newGroups := strings.ReplaceAll(batch, strings.Repeat("g", 60), fmt.Sprintf("%030d%030d", round, i))
				if reply := leader.Do(http.MethodPost, "/v1/batch", newGroups); !reply.OK() {
					t.Fatal(reply)
				}
			}
			time.Sleep(3 * time.Second) // virtual: several checks
		}
		if first, last, _ := leader.Disk().Extent(); int(last-first)*bytes > 2*limit {
			t.Errorf("the log has %d bytes, and the limit is %d", int(last-first)*bytes, limit)
		}
	})
}

// An operator who sets a long snapshot interval relies on the limit in bytes.
func TestLogIsBoundedAfterAFailedSnapshot(t *testing.T) {
	bound := func(config *server.Config) {
		config.LogBytesMax, config.SnapshotInterval = server.LogBytesMaxMin, time.Hour
	}
	clustertest.Run(t, clustertest.Options{Nodes: 1, Configure: bound}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		leader.Disk().Inject(storage.OpCreateSnapshot, memdisk.Fault{Err: syscall.ENOSPC, Times: 1})
		batch, bytes := largeBatch()
		for range 2 * server.LogBytesMaxMin / bytes {
			if reply := leader.Do(http.MethodPost, "/v1/batch", batch); !reply.OK() {
				t.Fatal(reply)
			}
		}
		c.WaitFor("the log to be truncated", func() bool { first, _, _ := leader.Disk().Extent(); return first > 1 })
	})
}

// With ScaleWithState, the counts of entries neither cause snapshots nor cut the log, but the log
// stays within LogBytesMax.
func TestLogScalesWithState(t *testing.T) {
	const limit, entryBytes = server.LogBytesMaxMin, 100 * 130
	scale := func(config *server.Config) {
		config.ScaleWithState, config.LogBytesMax = true, limit
		config.SnapshotThreshold, config.TrailingLogs, config.SnapshotInterval = 2, 2, time.Second
	}
	operation := fmt.Sprintf(`{"op":"increase","group":"%s","counters":{"%s":1}}`, strings.Repeat("g", 62), strings.Repeat("k", 60))
	batch := `{"operations":[` + strings.Repeat(operation+",", 99) + operation + `]}`
	clustertest.Run(t, clustertest.Options{Nodes: 1, Configure: scale}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		snapshots := map[uint64]bool{}
		for range 2 * limit / entryBytes {
			if reply := leader.Do(http.MethodPost, "/v1/batch", batch); !reply.OK() {
				t.Fatal(reply)
			}
			time.Sleep(time.Second) // virtual: one check
			first, last, snapshot := leader.Disk().Extent()
			if snapshot > 0 {
				snapshots[snapshot] = true
			}
			if bytes := (last - first + 1) * entryBytes; len(snapshots) > 1 && (bytes > limit || bytes < limit*35/100) {
				t.Fatalf("the log has %d bytes, and the limit is %d", bytes, limit)
			}
		}
		if len(snapshots) < 3 || len(snapshots) > 5 {
			t.Errorf("%d snapshots, want about 4", len(snapshots))
		}
	})
}

// The size of new entries says nothing about older ones, such as the batches of an import.
func TestLogIsBoundedAfterEntriesShrink(t *testing.T) {
	const limit, operationBytes = server.LogBytesMaxMin, 130
	scale := func(config *server.Config) {
		config.ScaleWithState, config.LogBytesMax = true, limit
		config.SnapshotThreshold, config.TrailingLogs = 1, 1
	}
	operation := fmt.Sprintf(`{"op":"increase","group":"%s","counters":{"%s":1}}`, strings.Repeat("g", 62), strings.Repeat("k", 60))
	clustertest.Run(t, clustertest.Options{Nodes: 1, Configure: scale}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		sizes := map[uint64]int{} // by index
		write := func(operations int) (logBytes int) {
			batch := `{"operations":[` + strings.Repeat(operation+",", operations-1) + operation + `]}`
			if reply := leader.Do(http.MethodPost, "/v1/batch", batch); !reply.OK() {
				t.Fatal(reply)
			}
			first, last, _ := leader.Disk().Extent()
			sizes[last] = operations * operationBytes
			for index := first; index <= last; index++ {
				logBytes += sizes[index]
			}
			return logBytes
		}
		for range 4 { // half of the limit
			write(1000)
		}
		for range limit / (40 * operationBytes) {
			time.Sleep(time.Second) // virtual: one check
			if bytes := write(40); bytes > limit {
				t.Fatalf("the log has %d bytes, and the limit is %d", bytes, limit)
			}
		}
	})
}

// largeBatch returns a batch with as many operations as are allowed, and its approximate
// size in the log.
func largeBatch() (body string, bytes int) {
	var operations []string
	for i := range 1000 {
		operation := fmt.Sprintf(`{"op":"increase","group":"%s%04d","counters":{"%s":1}}`, strings.Repeat("g", 60), i, strings.Repeat("k", 60))
		operations, bytes = append(operations, operation), bytes+130
	}
	return `{"operations":[` + strings.Join(operations, ",") + `]}`, bytes
}
