package server_test

import (
	"net/http"
	"testing"

	"tally/internal/testkit/clustertest"
)

// An empty backup could replace the last good one just when the disks are lost.
func TestNodeWithoutDataSendsNoBackup(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		c.Isolate(n)
		n.Crash()
		n.Wipe()
		n.Start()
		if got := n.Do(http.MethodHead, "/v1/backup?consistency=stale", ""); got.Status != http.StatusServiceUnavailable {
			t.Errorf("got %v, want status 503", got)
		}
	})
}
