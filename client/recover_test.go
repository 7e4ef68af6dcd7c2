package client_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/server"
)

// A consumer is away while its cluster is recovered twice. The first survivor has the changes only in
// its log, and the second only in files of its history.
func TestConsumerContinuesAfterARecovery(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dir := t.TempDir()
	purpose := server.Purpose{Replace: true} // lists each cluster that has run
	// run starts the node, adds ten changes, and passes a client to use.
	run := func(use func(*client.Client)) {
		url, stop := startNode(func(c *server.Config) { c.DataDir, c.History = dir, time.Hour })
		defer stop()
		c, err := client.New([]string{url}, client.WithTimeout(time.Minute))
		must(err)
		defer func() { must(c.Close()) }()
		for range 10 {
			_, err := c.Increase(ctx, "use:a", map[string]int64{"n": 1})
			must(err)
		}
		cluster, err := c.Cluster(ctx)
		must(err)
		purpose.IDs = append(purpose.IDs, cluster.ClusterID)
		use(c)
	}
	var cursor string
	run(func(c *client.Client) {
		page, err := firstPage(c.Changes(ctx, "use:", client.After(0)))
		must(err)
		cursor = page.Events[0].Cursor
	})
	files, _ := filepath.Glob(filepath.Join(dir, "history", "*"))
	for _, file := range files { // as if the node had been killed before its first file
		must(os.Remove(file))
	}
	for _, total := range []int64{20, 30} {
		if r, err := server.Recover(ctx, dir, purpose, false); err != nil || !strings.HasPrefix(r.History, "kept; cursors up to") {
			t.Fatalf("the history is %q: %v", r.History, err)
		}
		run(func(c *client.Client) {
			value := int64(1)
			for page, err := range c.Changes(ctx, "use:", client.From(cursor)) {
				if err != nil {
					t.Fatal(err)
				}
				for _, e := range page.Events {
					if value++; e.Value != value {
						t.Fatalf("got change %d instead of %d", e.Value, value)
					}
				}
				if value == total {
					return
				}
			}
		})
	}
}
