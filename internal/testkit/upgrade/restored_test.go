//go:build upgrade

package upgrade

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/await"
)

// restoreCopy restores a backup into a node's data directory, as a cluster that replaces no other.
func restoreCopy(t *testing.T, build, backup string, n *launch.Node, flags ...string) {
	t.Helper()
	if strings.Contains(output(t, build, "restore", "--help"), "--copy") { // from 0.25.0 on
		flags = append(flags, "--copy")
	}
	output(t, build, append([]string{"restore", backup, "--node-id", n.ID, "--data-dir", n.DataDir}, flags...)...)
}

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
		restoreCopy(t, release, backup, n)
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

// TestDeclaredReplacement opens the declaration that a release has stored, and the stop that it has caused.
func TestDeclaredReplacement(t *testing.T) {
	t.Parallel()
	release := newestRelease(t)
	c := startCluster(t, newNodes(t, release, "serve"))
	recovered, stopped, absent := c.nodes[0], c.nodes[1], c.nodes[2]
	wantReplaced := func(old *client.Client) {
		await.True(t, "an old node to stop serving", func() bool {
			status, err := old.Cluster(t.Context())
			return err == nil && status.Reason == counter.ReasonReplaced
		})
	}
	for _, n := range c.nodes {
		c.kill(n)
	}
	output(t, release, "recover", "--replace", "--data-dir", recovered.DataDir)
	c.start(recovered, release)
	c.awaitReady(recovered)
	c.start(stopped, release)
	wantReplaced(c.direct[1])
	c.kill(recovered)
	c.kill(stopped)

	c.start(stopped, *checkout)
	wantReplaced(c.direct[1])
	c.kill(stopped)

	c.start(recovered, *checkout)
	c.awaitReady(recovered)
	c.start(absent, *checkout)
	wantReplaced(c.direct[2])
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
