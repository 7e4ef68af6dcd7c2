package cluster_test

import (
	"fmt"
	"net/http"
	"testing"

	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

func deliver(n *clustertest.Node, id, ttl string) clustertest.Reply {
	return n.Do(http.MethodPost, "/v1/batch", fmt.Sprintf(
		`{"operations":[{"op":"once","group":"g","id":%q,"ttl":%q},{"op":"increase","group":"g","counters":{"n":1}}]}`, id, ttl))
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
