package archive_test

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/server"
)

func TestRestoreFromAnOlderBackup(t *testing.T) {
	for _, history := range []time.Duration{0, time.Hour} {
		file := filepath.Join(t.TempDir(), "old.backup")
		run(t, options(3, newMemory(), func(c *server.Config) { c.History = history }), true, func(t *testing.T, c *clustertest.Cluster) {
			watch := func(query, pattern string) string {
				t.Helper()
				reply := c.WaitLeader().Do("GET", "/v1/watch?prefix=post&wait=0s"+query, "")
				found := regexp.MustCompile(pattern).FindSubmatch(reply.Body)
				if found == nil {
					t.Fatalf("history %v, %q: got %v, want %s", history, query, reply, pattern)
				}
				return string(found[1])
			}
			like(t, c.WaitLeader())
			var backup bytes.Buffer
			must(t, c.WaitLeader().Machine().Backup(&backup))
			must(t, os.WriteFile(file, backup.Bytes(), 0o600))
			like(t, c.WaitLeader())
			lost := watch("", `"cursor":"([^"]+)"`)
			settle(c)
			for _, n := range c.Nodes() {
				n.Wipe()
				n.Configure(func(c *server.Config) { c.RestoreFrom = file })
			}
			for _, n := range c.Nodes() {
				n.Start()
			}
			c.WaitLeader().Increase("post", "likes", 100)
			if !strings.Contains(c.Log(), "restoring an older state than the archive has") {
				t.Error("no node has warned of the newer archive")
			}
			advised := watch("&cursor="+lost, `watch with cursor=(\d+)`)
			watch("&cursor="+advised, `"value":(101)\b`)
		})
	}
}
