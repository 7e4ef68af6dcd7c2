//go:build upgrade

package upgrade

import (
	"fmt"
	"reflect"
	"testing"

	"tally/client"
)

// TestLogStores lets the release continue with the logs that the checkout has converted and
// written, and the other way round. The only node has no other source for its data than its log.
func TestLogStores(t *testing.T) {
	t.Parallel()
	release := newestRelease(t)
	nodes := newNodes(t)[:1]
	c := &cluster{t: t, nodes: nodes}
	c.client = c.connect("writer", []string{nodes[0].URL()}, client.WithoutDiscovery())
	c.serve(release, nodes)
	c.tally(release, "cluster", "level", "hold")
	changes := c.write(c.client, "first")
	for i, start := range []struct{ build, store string }{
		{*checkout, "wal"}, {release, "wal"}, {*checkout, "wal"}, {*checkout, "boltdb"}, {release, "boltdb"}, {*checkout, "wal"},
	} {
		t.Log(start)
		data := c.read()
		c.kill(nodes[0])
		c.serve(start.build, nodes, "--log-store", start.store)
		c.retry(c.client, changes)
		if got := c.read(); !reflect.DeepEqual(got, data) {
			t.Fatalf("the groups are\n%+v, want\n%+v", got, data)
		}
		changes = append(changes, c.write(c.client, fmt.Sprint("start", i))...)
	}
}
