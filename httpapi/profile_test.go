package httpapi_test

import (
	"strings"
	"testing"

	"tally/internal/testkit/clustertest"
)

func TestProfiles(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		for path, want := range map[string]int{
			"heap": 200, "allocs": 200, "goroutine": 200,
			"heap?seconds=1": 400, "profile?seconds=0": 400, "profile?seconds=301": 400, "cmdline": 404,
		} {
			const gzipMagic = "\x1f\x8b"
			reply := n.Do("GET", "/debug/pprof/"+path, "")
			if reply.Status != want || want == 200 && !strings.HasPrefix(string(reply.Body), gzipMagic) {
				t.Errorf("%s: got %d %.100q, want %d", path, reply.Status, reply.Body, want)
			}
		}
	})
}
