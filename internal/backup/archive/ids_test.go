package archive_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/backup/archive"
	"tally/internal/testkit/clustertest"
)

// A restored state knows exactly the IDs of its changes, whether they are in a base or in the log.
func TestRestoreKeepsIDs(t *testing.T) {
	store := newMemory()
	var series *memory
	var states []counter.StateHash
	clustertest.Run(t, options(1, store, shortKeep), func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		settle(c)
		for id := range 12 {
			time.Sleep(interval / 2)
			body := fmt.Sprintf(`{"operations":[{"op":"once","group":"post","id":"%d","ttl":"72h"},{"op":"increase","group":"post","counters":{"likes":1}}]}`, id)
			if reply := n.Do(http.MethodPost, "/v1/batch", body); !reply.OK() {
				t.Fatal(reply)
			}
			states = append(states, n.Machine().StateHash())
		}
		series = store.only(settle(c) + "/")
	})
	if bases := series.names("base-"); len(bases) < 2 {
		t.Fatalf("the bases are %v; want one with IDs", bases)
	}
	for i, want := range states {
		m := restore(t, series, archive.Until{Revision: want.Index})
		if ids := m.Contents().IDs; m.StateHash() != want || ids != i+1 || likesOf(m) != int64(ids) {
			t.Errorf("after %d changes: %d IDs, %d likes, state %v; want %v", i+1, ids, likesOf(m), m.StateHash(), want)
		}
	}
}
