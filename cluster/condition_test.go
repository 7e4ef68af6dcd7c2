package cluster_test

import (
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/server"
)

// misconfigure restarts a node with an initial cluster that names a stranger, so that it fails the
// check member although it follows the leader. The returned function corrects that.
func misconfigure(n *clustertest.Node) (correct func()) {
	var members int
	n.Configure(func(config *server.Config) {
		members = len(config.InitialCluster)
		stranger := config.InitialCluster[0]
		stranger.ID, stranger.PeerAddr = "n9", "n9:7000"
		config.InitialCluster = append(config.InitialCluster[:members:members], stranger)
	})
	n.Restart()
	return func() {
		n.Configure(func(config *server.Config) { config.InitialCluster = config.InitialCluster[:members] })
		n.Restart()
	}
}

func TestUnreadyNodeIsNotGivenTheLeadership(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		preferred := c.Others(leader)[0]
		waitReady(t, c, preferred)
		preferred.Configure(func(config *server.Config) { config.LeaderPriority = 1 })
		correct := misconfigure(preferred)
		time.Sleep(30 * time.Second)
		wantCondition(t, preferred, "unready")
		if isReady(preferred) || c.Leader() != leader {
			t.Fatal("the node must stay an unready follower")
		}
		correct()
		waitUntilLeads(c, preferred)
	})
}

// The alert TallyNodeNotReady ignores a node whose condition is slow.
func TestSlowDiskDoesNotHideThatANodeIsUnready(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		slow := c.Others(leader)[0]
		waitReady(t, c, slow)
		misconfigure(slow)
		setSyncTime(150*time.Millisecond, slow)
		sendFor(t, slow, sicknessNoticed)
		if !slow.Process().Cluster().IsSick() {
			t.Fatal("the node has not noticed its slow disk")
		}
		wantCondition(t, slow, "unready")
	})
}
