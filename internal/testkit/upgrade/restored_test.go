//go:build upgrade

package upgrade

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"tally/client"
)

// TestRestored opens a cluster that a release has restored. From 0.21.0 on, a restore renumbers the
// revisions of counters, and the data directory can keep the previous data in its subdirectory "old".
func TestRestored(t *testing.T) {
	each(t, fullyTested(t), func(t *testing.T, release string) {
		t.Parallel()
		dir, nodes := t.TempDir(), newNodes(t)[:1]
		n, backup := nodes[0], filepath.Join(dir, "backup")
		c := &cluster{t: t, nodes: nodes}
		c.serve(release, nodes)
		c.client = c.connect("writer", []string{n.URL()}, client.WithoutDiscovery())
		c.tally(release, "cluster", "level", "hold")
		changes := c.write(c.client, "snapshot")
		c.tally(release, "backup", backup)
		c.stop(n)

		previous := n.DataDir
		n.DataDir = filepath.Join(dir, "restored")
		c.tally(release, "restore", backup, "--node-id", n.ID, "--data-dir", n.DataDir)
		if err := os.Rename(previous, filepath.Join(n.DataDir, "old")); err != nil {
			t.Fatal(err)
		}
		c.serve(release, nodes)
		c.client = c.connect("writer", []string{n.URL()}, client.WithoutDiscovery()) // of the new cluster
		c.tally(release, "cluster", "level", "hold")
		changes = append(changes, c.write(c.client, "log")...)
		data := c.read()
		c.kill(n)

		c.serve(*checkout, nodes)
		c.retry(c.client, changes)
		c.wantIDs(changes)
		if got := c.read(); !reflect.DeepEqual(got, data) {
			t.Errorf("the data is\n%+v, want\n%+v", got, data)
		}
		if _, err := os.Stat(filepath.Join(n.DataDir, "old", "node.json")); err != nil {
			t.Errorf("the data that was set aside is gone: %v", err)
		}
	})
}

// TestSetAside goes back to data that a release has set aside.
func TestSetAside(t *testing.T) {
	t.Parallel()
	release := newestRelease(t)
	nodes := newNodes(t)[:1]
	n, c := nodes[0], &cluster{t: t, nodes: nodes}
	c.serve(release, nodes)
	c.client = c.connect("writer", []string{n.URL()}, client.WithoutDiscovery())
	c.tally(release, "cluster", "level", "hold")
	changes := c.write(c.client, "log")
	data := c.read()
	c.kill(n)
	c.tally(release, "set-aside", "--data-dir", n.DataDir)
	files, _ := filepath.Glob(filepath.Join(n.DataDir, "old", "*", "*"))

	c.tally(*checkout, "set-aside", "--check", "--data-dir", n.DataDir)
	for _, file := range files {
		if err := os.Rename(file, filepath.Join(n.DataDir, filepath.Base(file))); err != nil {
			t.Fatal(err)
		}
	}
	c.serve(*checkout, nodes)
	c.retry(c.client, changes)
	if got := c.read(); !reflect.DeepEqual(got, data) {
		t.Errorf("the data is\n%+v, want\n%+v", got, data)
	}
}
