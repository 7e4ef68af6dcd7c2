package cluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

func delivery(id, ttl string) string {
	return fmt.Sprintf(`{"operations":[{"op":"once","group":"g","id":%q,"ttl":%q},{"op":"increase","group":"g","counters":{"n":1}}]}`, id, ttl)
}

func deliver(n *clustertest.Node, id, ttl string) clustertest.Reply {
	return n.Do(http.MethodPost, "/v1/batch", delivery(id, ttl))
}

func TestOnceNeedsLevel6(t *testing.T) {
	clustertest.Run(t, stopped, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 6, 6, 5)
		for _, n := range c.Nodes() {
			wantOutcome(t, deliver(n, "a", "1h"), counter.UpgradeNeeded)
		}
		runBuild(c.Node("n3"), 6)
		c.WaitFor("level 6", func() bool { return c.WaitLeader().Do(http.MethodPost, "/v1/cluster/level", "").OK() })
		for _, first := range c.Nodes() {
			wantOutcome(t, deliver(first, first.ID, "1h"), "")
			for _, n := range c.Nodes() {
				wantOutcome(t, deliver(n, first.ID, "1h"), counter.AlreadyApplied)
			}
		}
		c.WaitAgree()
	})
}

// TestFullStateForgetsNoID: new IDs are refused until the leader has removed expired ones.
func TestFullStateForgetsNoID(t *testing.T) {
	const bytesMax = 4 << 10
	small := func(config *server.Config) { config.StateBytesMax = bytesMax }
	clustertest.Run(t, clustertest.Options{Configure: small}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Others(c.WaitLeader())[0]
		wantOutcome(t, deliver(n, "lasting", "1h"), "")
		added := 0
		for added < bytesMax && deliver(n, fmt.Sprint(added), "20s").OK() {
			added++
		}
		wantOutcome(t, deliver(n, "new", "1h"), counter.StateFull)
		for i := range added {
			wantOutcome(t, deliver(n, fmt.Sprint(i), "20s"), counter.AlreadyApplied)
		}
		c.WaitFor("the IDs to expire", func() bool { return n.Machine().Contents().IDs == 1 })
		wantOutcome(t, deliver(n, "new", "1h"), "")
		wantOutcome(t, deliver(n, "lasting", "1h"), counter.AlreadyApplied)
		c.WaitAgree()
	})
}

// TestIDOutlastsKeysAndNodes repeats a request when its idempotency key is gone, and all nodes have crashed.
func TestIDOutlastsKeysAndNodes(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		ms := time.Now().UnixMilli()
		send := func(key string) clustertest.Reply {
			return c.Others(c.WaitLeader())[0].DoWith(map[string]string{"Idempotency-Key": key}, http.MethodPost, "/v1/batch", delivery(key, "72h"))
		}
		keys := []string{"bare", fmt.Sprintf("%08x-%04x-7000-8000-000000000000", ms>>16, ms&0xffff)}
		for _, key := range keys {
			wantOutcome(t, send(key), "")
			wantOutcome(t, send(key), "") // the first reply again
		}
		for _, n := range c.Nodes() {
			n.Crash()
		}
		time.Sleep(48 * time.Hour) // virtual
		for _, n := range c.Nodes() {
			n.Start()
		}
		c.WaitAgree()
		if kept := c.WaitLeader().Machine().Contents().Keys; kept != 0 {
			t.Fatalf("%d idempotency keys are left", kept)
		}
		for _, key := range keys {
			wantOutcome(t, send(key), counter.AlreadyApplied)
		}
		if got := c.WaitLeader().Machine().Read("g", nil).Counters; got[0].Value != 2 {
			t.Errorf("the counters are %v, want one increase for each ID", got)
		}
	})
}

// TestOnceInABulk: of two changes with one ID, one is applied. The other does not affect the rest.
func TestOnceInABulk(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		changes := []string{delivery("a", "1h"), delivery("a", "1h"), delivery("b", "1h")}
		for i, n := range []*clustertest.Node{c.Others(leader)[0], leader} {
			reply := n.Do(http.MethodPost, "/v1/bulk", `{"changes":[`+strings.Join(changes, ",")+`]}`)
			if got, want := strings.Count(string(reply.Body), `"code":"already_applied"`), []int{1, 3}[i]; got != want {
				t.Errorf("%s: %d changes were refused, want %d: %s", n.ID, got, want, reply.Body)
			}
		}
		if got := leader.Machine().Read("g", nil).Counters; got[0].Value != 2 {
			t.Errorf("the counters are %v, want one increase for each ID", got)
		}
	})
}
