package joining_test

import (
	"strings"
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// A copy of a member's data directory is started on another machine while the member runs.
// The copy is refused and says why.
func TestCopyOfAMemberIsRefused(t *testing.T) {
	for name, configure := range map[string]func(*server.Config){
		"with an address of its own":  func(*server.Config) {},
		"with the original's address": func(config *server.Config) { config.AdvertisePeerAddr = "n2:9101" },
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
				c.WaitAgree()
				duplicate := copyOf(c, n2)
				duplicate.Configure(configure)
				duplicate.Start()
				wantCopyRefused(t, c, duplicate, "n2:9101")

				// Nodes that have just started know no earlier process.
				for _, n := range []*clustertest.Node{n1, n3} {
					n.Restart()
					c.WaitLeader(n1, n2, n3)
				}
				time.Sleep(20 * time.Second)
				wantCopyRefused(t, c, duplicate, "n2:9101")
				mustIncrease(t, n2, 1)
				c.WaitAgree(n1, n2, n3)
			})
		})
	}
}

// The member is down when its copy starts, as if it had moved. From then on the copy is the
// member. The original is refused, and has old data when the copy stops.
func TestCopyThatStartsFirstIsTheMember(t *testing.T) {
	skipLibraryRace(t) // the copy has another address
	for name, test := range map[string]struct {
		leave, comeBack func(*clustertest.Cluster, *clustertest.Node)
	}{
		"down":    {func(_ *clustertest.Cluster, n *clustertest.Node) { n.Crash() }, func(_ *clustertest.Cluster, n *clustertest.Node) { n.Start() }},
		"cut off": {func(c *clustertest.Cluster, n *clustertest.Node) { c.Isolate(n) }, func(c *clustertest.Cluster, _ *clustertest.Node) { c.Heal() }},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
				c.WaitAgree()
				duplicate := copyOf(c, n2)
				test.leave(c, n2)
				duplicate.Start()
				c.WaitAgree(n1, n3, duplicate)
				test.comeBack(c, n2)
				wantCopyRefused(t, c, n2, "duplicate:9101")
				duplicate.Crash()
				wantRefusal(t, n2, "its data is outdated")
				duplicate.Start()
				c.WaitAgree(n1, n3, duplicate)
			})
		})
	}
}

// An old copy replaces a member whose machine is gone. Dials to that machine time out.
func TestOldCopyOnAnotherMachineIsToldWhy(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n2 := c.Node("n2")
		c.WaitAgree()
		duplicate := copyOf(c, n2)
		mustIncrease(t, n2, 1)
		time.Sleep(noticed)
		n2.Crash()
		c.Isolate(n2)
		for _, n := range c.Running() {
			c.Delay(n, duplicate, time.Millisecond)
		}
		duplicate.Start()
		wantRefusal(t, duplicate, "its data is outdated")
	})
}

func copyOf(c *clustertest.Cluster, original *clustertest.Node) *clustertest.Node {
	duplicate := c.Add("duplicate")
	duplicate.CopyOf(original)
	return duplicate
}

func wantCopyRefused(t *testing.T, c *clustertest.Cluster, duplicate *clustertest.Node, other string) {
	t.Helper()
	c.WaitFor("the second process to be refused", func() bool {
		ok, detail := duplicate.Ready("member")
		return !ok && strings.Contains(detail, "copy of the data directory of n2, at "+other)
	})
}

// A member that was killed and restarts in the same place is not a copy, and does not wait.
func TestRestartIsNoCopy(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		n := c.Others(c.WaitLeader())[0]
		for range 20 {
			n.Kill()
			n.Start()
			begin := time.Now()
			c.WaitAgree()
			if took := time.Since(begin); took > time.Second {
				t.Errorf("it took %v to take part again", took)
			}
		}
	})
}

// Copies of all data directories are started while the originals run, for example as a test
// environment. No original may be refused as an old copy, even after a restart.
func TestCopiesOfAllMembersDoNotReplaceThem(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitAgree()
		originals := c.Nodes()
		var copies []*clustertest.Node
		var members []server.Member
		for _, original := range originals {
			duplicate := c.Add("copy-of-" + original.ID)
			duplicate.CopyOf(original)
			copies = append(copies, duplicate)
			members = append(members, server.Member{ID: original.ID, PeerAddr: duplicate.ID + ":9101"})
		}
		for _, duplicate := range copies {
			duplicate.Configure(func(config *server.Config) { config.InitialCluster = members })
			duplicate.Start()
		}
		mustIncrease(t, originals[0], 1)
		for i, original := range originals {
			time.Sleep(noticed)
			original.Crash()
			// The copies know each other, so a copy may refuse the originals in turn. Then
			// it keeps running, without a leader.
			time.Sleep(noticed)
			if ok, leader := copies[i].Ready("leader"); ok {
				t.Errorf("%s follows %s", copies[i].ID, leader)
			}
			original.Start()
			c.WaitAgree(originals...)
		}
	})
}
