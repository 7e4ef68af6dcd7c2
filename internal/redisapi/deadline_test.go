package redisapi_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
)

// Each transaction arrives at the deadline of a hold, before the leader has undone it.
func TestTransactionsAtADeadline(t *testing.T) {
	runCluster(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		leader := cluster.WaitLeader()
		c := connect(t, cluster, leader)
		hold := func() (deadline time.Time) {
			deadline = time.Now().Add(2 * time.Second).Truncate(time.Millisecond)
			body := fmt.Sprintf(`{"value":5,"hold":"h","ttl":%q}`, deadline.UTC().Format(time.RFC3339Nano))
			if reply := leader.Do(http.MethodPost, "/v1/groups/g/counters/a/increase", body); !reply.OK() {
				t.Fatal(reply)
			}
			return deadline
		}
		time.Sleep(time.Until(hold()))
		before := leader.Machine().AppliedIndex()
		c.expect("MULTI\nHGET g a\nHINCRBY g a 7\nEXEC", `OK | QUEUED | QUEUED | ["0" 7]`)
		if entries := leader.Machine().AppliedIndex() - before; entries > 2 {
			t.Errorf("%d entries: the first run has seen the hold", entries)
		}

		deadline := hold()
		c.expect("WATCH g", "OK")
		time.Sleep(time.Until(deadline))
		c.expect("MULTI\nHSET other a 1\nEXEC\nHGET g a", `OK | QUEUED | null | "7"`)
	})
}
