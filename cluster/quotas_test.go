package cluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

func withQuotas(t *testing.T, scenario func(*testing.T, *clustertest.Cluster)) {
	t.Helper()
	configure := func(config *server.Config) { config.PrefixBytesMax = map[string]uint64{"tenant:*:": 2048} }
	clustertest.Run(t, clustertest.Options{Configure: configure}, scenario)
}

// overfill fills the quota of the tenant acme with a single batch.
func overfill(t *testing.T, n *clustertest.Node, header map[string]string) clustertest.Reply {
	t.Helper()
	var operations []string
	for i := range 100 {
		operations = append(operations, fmt.Sprintf(`{"op":"increase","group":"tenant:acme:%d","counters":{"n":1}}`, i))
	}
	reply := n.DoWith(header, http.MethodPost, "/v1/batch", batchOf(operations))
	if !reply.OK() {
		t.Fatal(reply)
	}
	return reply
}

func wantQuotaHolds(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	for _, n := range c.Running() {
		reply := n.Set("tenant:acme:new", "n", 1)
		if reply.Code != counter.StateFull || !reply.Definite || !strings.Contains(reply.Detail, `"tenant:acme:"`) || !strings.Contains(reply.Detail, "--prefix-bytes-max") {
			t.Errorf("a new group through %s: %v", n.ID, reply)
		}
		for _, group := range []string{"tenant:acme:0", "tenant:bolt:" + n.ID} {
			if reply := n.Increase(group, "n", 1); !reply.OK() {
				t.Errorf("%s through %s: %v", group, n.ID, reply)
			}
		}
	}
}

func TestQuotaHoldsAfterFailoverAndRestart(t *testing.T) {
	withQuotas(t, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		overfill(t, leader, nil)
		wantQuotaHolds(t, c)

		leader.Crash()
		c.WaitLeader(c.Running()...)
		wantQuotaHolds(t, c)

		for _, n := range c.Running() {
			n.Crash()
		}
		for _, n := range c.Nodes() {
			n.Start()
		}
		c.WaitLeader()
		wantQuotaHolds(t, c)
		c.WaitAgree()
	})
}

func TestRetryUnderAFullQuota(t *testing.T) {
	withQuotas(t, func(t *testing.T, c *clustertest.Cluster) {
		header := map[string]string{"Idempotency-Key": newKey(time.Now())}
		overfill(t, c.WaitLeader(), header)
		// Without this group, the batch would add data if it were no retry.
		if reply := c.Node("n1").Do(http.MethodDelete, "/v1/groups/tenant:acme:1/counters?all=true", ""); !reply.OK() {
			t.Fatal(reply)
		}
		for _, n := range c.Nodes() {
			if reply := overfill(t, n, header); !reply.Replayed {
				t.Errorf("through %s: %v", n.ID, reply)
			}
		}
		wantQuotaHolds(t, c)
	})
}

// TestConcurrentReplacementsKeepAFullPrefixFromGrowing sends writes that all delete
// the same group, and each create another one.
func TestConcurrentReplacementsKeepAFullPrefixFromGrowing(t *testing.T) {
	withQuotas(t, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		overfill(t, leader, nil)
		replies := make([]clustertest.Reply, 50)
		var writers sync.WaitGroup
		for i := range replies {
			writers.Go(func() {
				create := fmt.Sprintf(`{"op":"increase","group":"tenant:acme:new-%d","counters":{"n":1}}`, i)
				replies[i] = leader.Do(http.MethodPost, "/v1/batch", batchOf([]string{`{"op":"delete","group":"tenant:acme:7","all":true}`, create}))
			})
		}
		writers.Wait()
		accepted := 0
		for _, reply := range replies {
			if reply.OK() {
				accepted++
			} else if !reply.Definite || reply.Code != counter.StateFull && reply.Code != counter.Overloaded {
				t.Error(reply)
			}
		}
		if accepted != 1 {
			t.Errorf("%d writes replaced the same group", accepted)
		}
	})
}

func TestAnOverfullPrefixSaysWhyItRefusesAPayment(t *testing.T) {
	withQuotas(t, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		batch := func(operations ...string) clustertest.Reply {
			return leader.Do(http.MethodPost, "/v1/batch", batchOf(operations))
		}
		const hold = `{"op":"increase","group":"tenant:acme:show","counters":{"seats":1},"hold":"%s","ttl":"10m"}`
		operations := []string{fmt.Sprintf(hold, "ann"), fmt.Sprintf(hold, "bob")}
		for i := range 150 { // long Redis keys that expire are charged twice, so these exceed 1 MiB
			operations = append(operations, fmt.Sprintf(`{"op":"increase","group":"tenant:acme:%04000d\u001e0","counters":{"n":1},"ttl":"1h"}`, i))
		}
		if reply := batch(operations...); !reply.OK() {
			t.Fatal(reply)
		}
		const release = `{"op":"release","group":"tenant:acme:show","hold":"ann"}`
		reply := batch(release, `{"op":"contribute","group":"tenant:acme:show","user":"ann","counters":{"seats":1}}`)
		if reply.Code != counter.StateFull || !strings.Contains(reply.Detail, "even if it removes others") {
			t.Errorf("a payment: %v", reply)
		}
		if reply := batch(release, `{"op":"confirm","group":"tenant:acme:show","hold":"bob"}`); !reply.OK() {
			t.Errorf("ending holds: %v", reply)
		}
	})
}

func TestAFullStateAcceptsReplacementsUntilItIsOverfull(t *testing.T) {
	need.Slow(t)
	const bytesMax = 64 << 10
	small := func(config *server.Config) { config.StateBytesMax = bytesMax }
	clustertest.Run(t, clustertest.Options{Nodes: 1, Configure: small}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		batch := func(number int, operations func(i int) string) clustertest.Reply {
			var list []string
			for i := range 400 {
				list = append(list, operations(400*number+i))
			}
			return n.Do(http.MethodPost, "/v1/batch", batchOf(list))
		}
		like := func(i int) string {
			return fmt.Sprintf(`{"op":"contribute","group":"post","user":"%d","counters":{"likes":1}}`, i)
		}
		replace := func(i int) string {
			return fmt.Sprintf(`{"op":"withdraw","group":"post","user":"%d","keys":["likes"]},{"op":"set","group":"%0128[1]d","counters":{"%0128[1]d":1}}`, i)
		}
		filled, replaced := 0, 0
		for batch(filled, like).OK() {
			filled++
		}
		reply := batch(0, replace)
		for ; reply.OK(); reply = batch(replaced, replace) {
			replaced++
		}
		if got := n.Machine().Bytes(); reply.Code != counter.StateFull || !strings.Contains(reply.Detail, "even if it removes others") || replaced >= filled || got < bytesMax+1<<20 || got > bytesMax+1300<<10 {
			t.Errorf("after %d of %d batches, the state has %d bytes: %v", replaced, filled, got, reply)
		}
	})
}
