package archive_test

import (
	"sync/atomic"
	"testing"
	"time"

	"tally/internal/backup/archive"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// The log's age limit waits for the archive, also if the log has a fixed number of entries.
func TestOldEntriesStayUntilTheyAreArchived(t *testing.T) {
	for _, scales := range []bool{true, false} {
		store, ahead := newMemory(), new(atomic.Int64)
		pass := func(days int) {
			for range 2 * days {
				ahead.Add(int64(12 * time.Hour))
				time.Sleep(3 * time.Second)
			}
		}
		clocks := func(c *server.Config) {
			c.ScaleWithState, c.AppendEntriesMax = scales, 16
			c.Clock = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		}
		clustertest.Run(t, options(3, store, clocks), func(t *testing.T, c *clustertest.Cluster) {
			settle(c)
			store.inject(away)
			late := like(t, c.WaitLeader())
			like(t, c.WaitLeader())
			pass(3)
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
			pass(1)
			for _, n := range c.Nodes() {
				if first, _, _ := n.Disk().Extent(); first <= late {
					t.Errorf("the log of %s begins at %d, although the archive has caught up", n.ID, first)
				}
			}
		})
	}
}
