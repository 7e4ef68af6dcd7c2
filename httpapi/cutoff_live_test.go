package httpapi_test

import (
	"testing"
	"time"

	"tally/counter"
	"tally/internal/testkit/clustertest"
)

// A proxy without health checks sends every third retry to this node.
func TestCutOffNodeRefusesNewViewersAtOnce(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Others(c.WaitLeader())[0]
		c.WaitAgree()
		c.Isolate(node)
		time.Sleep(7 * time.Second) // virtual
		a, began := apiOf(t, node), time.Now()
		a.get("/v1/groups/g/counters?wait=8s").problem(counter.NoLeader)
		a.get("/v1/groups/g/counters", "Accept", "text/event-stream").problem(counter.NoLeader)
		a.get("/v1/groups/g/counters?wait=0s&consistency=stale").ok()
		if took := time.Since(began); took > time.Second {
			t.Errorf("the refusals took %v", took)
		}
	})
}
