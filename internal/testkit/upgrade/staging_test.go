//go:build upgrade

package upgrade

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/await"
)

// meeting is how long the nodes of two clusters need to ask for each other's hello, and to act on it.
const meeting = 3 * time.Second

// TestUpgradeBesideStaging upgrades production and a staging copy of it node by node, and rolls both back. One
// machine of staging is a removed member of production, whose settings still name it.
func TestUpgradeBesideStaging(t *testing.T) {
	t.Parallel()
	for name, stagingBuild := range map[string]string{"made by the release": newestRelease(t), "made by the checkout": *checkout} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			older, newer := newestRelease(t), *checkout
			production := startCluster(t, newNodes(t, older, "serve"))
			production.tally(older, "cluster", "level", "hold")
			moved, backup := production.nodes[2], filepath.Join(t.TempDir(), "backup")
			production.tally(older, "backup", backup)
			production.stop(moved)
			production.tally(older, "remove", moved.ID)
			production.tally(older, "set-aside", "--data-dir", moved.DataDir)
			production.nodes = production.nodes[:2]

			first := newNodes(t)[0]
			first.ID, moved.ID = "staging1", "staging2"
			staging := &cluster{t: t, nodes: []*launch.Node{first, moved}}
			restoreCopy(t, stagingBuild, backup, first)
			staging.serve(stagingBuild, staging.nodes[:1])
			staging.serve(stagingBuild, staging.nodes[1:], "--join", first.PeerAddr)

			// Production is upgraded first and rolled back last, so that it meets staging in both builds.
			all := slices.Concat(production.nodes, staging.nodes)
			wantServing(production, all)
			for _, n := range all {
				production.restart(n, newer)
				wantServing(production, all)
			}
			for _, n := range slices.Backward(all) {
				production.restart(n, older)
				wantServing(production, all)
			}
		})
	}
}

// TestUpgradeOfTwoReplacements upgrades two clusters that the release has made to replace the same one, and that
// both serve. The release may have added that ID by itself, so the later cluster must not stop the earlier.
func TestUpgradeOfTwoReplacements(t *testing.T) {
	t.Parallel()
	older := newestRelease(t)
	c := startCluster(t, newNodes(t, older, "serve"))
	for _, n := range c.nodes {
		c.kill(n)
	}
	both := c.nodes[:2]
	for _, n := range both {
		output(t, older, "recover", "--replace", "--force", "--data-dir", n.DataDir)
	}
	for _, n := range both {
		c.start(n, older)
		c.awaitReady(n)
	}
	for _, n := range both {
		c.restart(n, *checkout)
		wantServing(c, both)
	}
	if status, err := c.direct[0].Overview(t.Context()); err != nil || len(status.Findings) == 0 || status.Findings[0].Code != "different_clusters" {
		t.Errorf("the clusters have not met: %+v, %v", status.Findings, err)
	}
}

// TestReplacementStopsNodesOfTheRelease lets old nodes return that were never upgraded.
func TestReplacementStopsNodesOfTheRelease(t *testing.T) {
	t.Parallel()
	older := newestRelease(t)
	c := startCluster(t, newNodes(t, older, "serve"))
	for _, n := range c.nodes {
		c.kill(n)
	}
	output(t, *checkout, "recover", "--replace", "--data-dir", c.nodes[0].DataDir)
	c.restart(c.nodes[0], *checkout)
	for _, n := range c.nodes[1:] {
		c.start(n, older)
	}
	for _, old := range c.direct[1:] {
		await.True(t, "an old node to stop serving", func() bool {
			status, err := old.Cluster(t.Context())
			return err == nil && status.Reason == counter.ReasonReplaced
		})
	}
	wantServing(c, c.nodes[:1])
}

func (c *cluster) restart(n *launch.Node, build string) {
	c.t.Helper()
	c.t.Logf("%s: %s", n.ID, filepath.Base(build))
	c.stop(n)
	c.start(n, build)
	c.awaitReady(n)
}

// wantServing writes through each node, again and again, until the clusters have had time to meet.
func wantServing(c *cluster, nodes []*launch.Node) {
	c.t.Helper()
	var direct []*client.Client
	for _, n := range nodes {
		direct = append(direct, c.connect("writer", []string{n.URL()}, client.WithoutDiscovery()))
	}
	pace := time.Tick(100 * time.Millisecond)
	for began := time.Now(); time.Since(began) < meeting; <-pace {
		for i, n := range nodes {
			if _, err := direct[i].Increase(c.t.Context(), "serving", map[string]int64{"writes": 1}); err != nil {
				c.t.Fatalf("%s: %v", n.ID, err)
			}
		}
	}
}
