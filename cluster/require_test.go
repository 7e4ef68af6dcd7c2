package cluster_test

import (
	"net/http"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/testkit/clustertest"
)

func TestRequireNeedsLevel7(t *testing.T) {
	clustertest.Run(t, stopped, func(t *testing.T, c *clustertest.Cluster) {
		create := func(n *clustertest.Node) clustertest.Reply {
			const batch = `{"operations":[{"op":"require","group":"$","counters":{"n":0}},{"op":"increase","group":"$","counters":{"n":5}}]}`
			return n.Do(http.MethodPost, "/v1/batch", strings.ReplaceAll(batch, "$", n.ID))
		}
		newClusterOf(c, 7, 7, 6)
		for _, n := range c.Nodes() {
			wantOutcome(t, create(n), counter.UpgradeNeeded)
		}
		runBuild(c.Node("n3"), 7)
		c.WaitFor("level 7", func() bool { return c.WaitLeader().Do(http.MethodPost, "/v1/cluster/level", "").OK() })
		for _, n := range c.Nodes() {
			wantOutcome(t, create(n), "")
			if again := create(n); !strings.Contains(string(again.Body), `"code":"condition_failed","definite":true,"key":"n","value":5`) {
				t.Errorf("through %s: %s", n.ID, again.Body)
			}
		}
		c.WaitAgree()
	})
}
