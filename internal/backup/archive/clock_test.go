package archive_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"tally/internal/backup/archive"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

func TestClockThatWasAhead(t *testing.T) {
	store := newMemory()
	var ahead atomic.Int64
	wrongClock := func(c *server.Config) {
		c.Clock = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	}
	clustertest.Run(t, options(1, store, shortKeep, wrongClock), func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		settle(c)
		oldest := like(t, n)
		likeFor(t, n, 3*time.Second)
		ahead.Store(int64(time.Hour))
		likeFor(t, n, 3*time.Second)
		ahead.Store(0)
		wanted := like(t, n)
		settle(c)
		until := archive.Until{Time: time.Now()}
		time.Sleep(interval)
		likeFor(t, n, 3*time.Second)
		must(t, n.Close())
		restore(t, store, archive.Until{Revision: oldest}) // it was not pruned

		state, err := archive.Read(t.Context(), store, until, nil)
		if err != nil || state.Reached.Revision != wanted || !strings.Contains(state.Warning, "time was ahead") {
			t.Errorf("got %+v, %v; want revision %d", state, err, wanted)
		}
		// Later, nothing shows whether the cluster or the store had the wrong time.
		time.Sleep(2 * time.Hour)
		if state, err = archive.Read(t.Context(), store, until, nil); err != nil || !strings.Contains(state.Warning, fmt.Sprintf("--until %d is right", wanted)) {
			t.Errorf("got %+v, %v", state, err)
		}
	})
}
