package httpapi_test

import (
	"runtime"
	"strings"
	"testing"

	"tally/internal/testkit/clustertest"
)

func TestProfiles(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		for path, want := range map[string]int{
			"heap": 200, "allocs": 200, "goroutine": 200, "heap?gc=1": 200, "allocs?gc=0&debug=0": 200,
			"goroutine?debug=-1": 400, "heap?gc=yes": 400,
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

func TestProfilesAsText(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		for path, want := range map[string]string{
			"goroutine?debug=1": "goroutine profile: total ",
			"goroutine?debug=2": " [running",
			"heap?debug=1&gc=1": "heap profile: ",
			"allocs?debug=1":    "heap profile: ",
		} {
			reply := n.Do("GET", "/debug/pprof/"+path, "")
			if !strings.HasPrefix(reply.Header.Get("Content-Type"), "text/plain") || !strings.Contains(string(reply.Body), want) {
				t.Errorf("%s: got %v %.100q, want text with %q", path, reply.Header, reply.Body, want)
			}
		}
	})
}

func TestHeapProfileCollectsGarbage(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		n.Do("GET", "/debug/pprof/heap?gc=1", "")
		runtime.ReadMemStats(&after)
		if after.NumForcedGC == before.NumForcedGC {
			t.Error("gc=1 forced no garbage collection")
		}
	})
}
