package server_test

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/memdisk"
	"tally/internal/testkit/need"
	"tally/server"
)

// sendBatches sends large batches at once. wait fails the test unless all succeed.
func sendBatches(t *testing.T, n *clustertest.Node, count int, timeout string) (wait func()) {
	operations := slices.Repeat([]string{`{"op":"increase","group":"g","counters":{"a":1}}`}, 24)
	body := `{"operations":[` + strings.Join(operations, ",") + `]}`
	var calls sync.WaitGroup
	var failed atomic.Int64
	for range count {
		calls.Go(func() {
			if !n.DoWith(map[string]string{"X-Tally-Timeout": timeout}, "POST", "/v1/batch", body).OK() {
				failed.Add(1)
			}
		})
	}
	return func() {
		calls.Wait()
		if failed.Load() > 0 {
			t.Errorf("%d of %d batches failed", failed.Load(), count)
		}
	}
}

func TestDistantNodesAnswerABurst(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const oneWay = 50 * time.Millisecond
		leader := c.WaitLeader()
		c.WaitAgree()
		followers := c.Others(leader)
		for _, follower := range followers {
			c.Delay(leader, follower, oneWay)
			c.Delay(follower, leader, oneWay)
		}
		wait := sendBatches(t, followers[0], 1600, "1s")
		wait()
	})
}

func TestReadPassesChangesThatWaitForTheDisk(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		leader.Increase("other", "n", 1)
		c.WaitAgree()
		leader.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Hang: true})
		wait := sendBatches(t, leader, 300, "5s")
		time.Sleep(300 * time.Millisecond) // virtual; a burst has more places at first
		if r := leader.DoWith(map[string]string{"X-Tally-Timeout": "100ms"}, "GET", "/v1/groups/other/counters", ""); !r.OK() {
			t.Errorf("the read got %v", r)
		}
		leader.Disk().Heal()
		wait()
	})
}

// countBesideJob stalls the log, sends bulk requests to each target, and then a change to each node.
// It fails the test unless all are counted.
func countBesideJob(t *testing.T, c *clustertest.Cluster, targets ...*clustertest.Node) {
	const requestsEach, bulkSize = 23, 1000
	changes := slices.Repeat([]string{`{"operations":[{"op":"increase","group":"g","counters":{"job":1}}]}`}, bulkSize)
	body := `{"changes":[` + strings.Join(changes, ",") + `]}`
	leader := c.WaitLeader()
	c.WaitAgree()
	leader.Disk().Inject(storage.OpStoreLogs, memdisk.Fault{Hang: true})
	var calls sync.WaitGroup
	for _, n := range slices.Repeat(targets, requestsEach) {
		calls.Go(func() { n.Do("POST", "/v1/bulk", body) })
	}
	time.Sleep(100 * time.Millisecond) // virtual
	for _, n := range c.Nodes() {
		calls.Go(func() { n.Increase("g", "others", 1) })
	}
	time.Sleep(100 * time.Millisecond)
	leader.Disk().Heal()
	calls.Wait()
	want := map[string]int64{"job": int64(len(targets) * requestsEach * bulkSize), "others": int64(len(c.Nodes()))}
	if got := leader.Read("g").Counters; !maps.Equal(got, want) {
		t.Errorf("counted %v, want %v", got, want)
	}
}

func TestBulkJobWaitsAtTheLeader(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		countBesideJob(t, c, c.WaitLeader())
	})
}

func TestBulkJobWaitsAtAFollower(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		countBesideJob(t, c, c.Others(c.WaitLeader())[0])
	})
}

func TestBulkJobWaitsAtAllNodes(t *testing.T) {
	need.Slow(t)
	asInTallyServe := func(config *server.Config) { config.ProposalsMax = 65536 }
	clustertest.Run(t, clustertest.Options{Configure: asInTallyServe}, func(t *testing.T, c *clustertest.Cluster) {
		countBesideJob(t, c, append(c.Nodes(), c.WaitLeader())...) // the leader gets twice as much
	})
}
