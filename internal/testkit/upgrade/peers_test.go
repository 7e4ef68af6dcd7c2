//go:build upgrade

package upgrade

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/await"
)

// TestPeers upgrades a cluster that --peers has formed. With the newest release, a node of each
// build first loses its volume under a leader of the other one.
func TestPeers(t *testing.T) {
	each(t, fullyTested(t), func(t *testing.T, older string) {
		if strings.HasPrefix(filepath.Base(older), "0.9.0-") { // it has no --peers
			return
		}
		newer, nodes := *checkout, newNodes(t, older, "serve")
		n1, n2, n3 := nodes[0], nodes[1], nodes[2]
		for _, n := range nodes {
			i := slices.Index(n.Command, "--initial-cluster")
			n.Command[i], n.Command[i+1] = "--peers", n1.PeerAddr+","+n2.PeerAddr+","+n3.PeerAddr
		}
		c := startCluster(t, nodes)
		c.tally(older, "cluster", "level", "hold")
		stopLoad := c.startLoad()
		if older == newestRelease(t) {
			c.lead(n1)
			c.replace(n3, newer)
			c.lead(n3)
			c.replace(n2, older)
		}
		c.check()

		c.load.Lock()
		data, members := c.read(), c.members()
		for _, n := range nodes {
			c.kill(n)
		}
		for _, n := range nodes {
			c.start(n, newer)
		}
		for _, n := range nodes {
			c.awaitReady(n)
		}
		if got := c.read(); !reflect.DeepEqual(got, data) {
			t.Errorf("the data is\n%+v, want\n%+v", got, data)
		}
		c.load.Unlock()
		if got := c.members(); !slices.Equal(got, members) {
			t.Errorf("the cluster is\n%+v, want\n%+v", got, members)
		}
		c.tally(newer, "cluster", "level", "raise")
		c.replace(n1, newer)
		c.check()
		stopLoad()
	})
}

// replace restarts a node with a build and without its data. It waits until the node has replaced
// its old member.
func (c *cluster) replace(n *launch.Node, build string) {
	c.t.Helper()
	c.t.Logf("%s: %s, with an empty volume", n.ID, filepath.Base(build))
	old := c.memberID(n)
	c.kill(n)
	if err := os.RemoveAll(n.DataDir); err != nil {
		c.t.Fatal(err)
	}
	c.start(n, build)
	c.awaitReady(n)
	await.True(c.t, "three voters without "+old, func() bool {
		members := c.status().Members
		return len(members) == 3 && !slices.ContainsFunc(members, func(m counter.Member) bool { return !m.Voter || m.ID == old })
	})
}
