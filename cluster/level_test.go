package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/cluster/internal/message"
	"tally/counter"
	"tally/fsm"
	"tally/internal/monitoring/health"
	"tally/internal/replication/peer"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// runBuild restarts a node with a build that knows this highest level.
func runBuild(n *clustertest.Node, highest fsm.Level) {
	n.Crash()
	n.Configure(func(config *server.Config) { config.HighestLevel = highest })
	n.Start()
}

// newClusterOf starts n1, n2 and n3 with builds that know these highest levels.
func newClusterOf(c *clustertest.Cluster, highest ...fsm.Level) {
	for i, n := range c.Nodes() {
		n.Configure(func(config *server.Config) { config.HighestLevel = highest[i] })
		n.Start()
	}
	c.WaitLeader()
	c.WaitAgree()
}

func wantLevel(t *testing.T, c *clustertest.Cluster, want int, held bool) {
	t.Helper()
	for _, n := range c.Running() {
		if status := n.Status(); status.Level != want || status.LevelHeld != held {
			t.Errorf("%s uses level %d, held: %t; want %d, held: %t", n.ID, status.Level, status.LevelHeld, want, held)
		}
	}
}

func changeLevel(t *testing.T, n *clustertest.Node, hold bool) (counter.Cluster, error) {
	t.Helper()
	return n.Process().Cluster().ChangeLevel(t.Context(), hold)
}

var stopped = clustertest.Options{Stopped: true}

// stoppedAndQuiet is for tests that wait for many minutes. Raft sends a tenth of the messages.
var stoppedAndQuiet = clustertest.Options{Stopped: true, Configure: func(config *server.Config) {
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = 3*time.Second, 3*time.Second, 2*time.Second
	config.CommitTimeout = 300 * time.Millisecond
}}

func TestNewClusterStartsAtTheHighestCommonLevel(t *testing.T) {
	for _, test := range []struct {
		highest []fsm.Level
		want    int
	}{
		{[]fsm.Level{1, 1, 1}, 1},
		{[]fsm.Level{3, 2, 3}, 2},
		{[]fsm.Level{1, 2, 2}, 1}, // n1 bootstraps
		{[]fsm.Level{2, 2, 2}, 2},
	} {
		clustertest.Run(t, stopped, func(t *testing.T, c *clustertest.Cluster) {
			newClusterOf(c, test.highest...)
			wantLevel(t, c, test.want, false)
		})
	}
}

// One node after the other is upgraded. The level rises ten minutes after the last upgrade. Until
// then, a node can return to its older build and lead.
func TestLevelRisesAfterAnUpgrade(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, stoppedAndQuiet, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 1, 1, 1)
		n1, n2, n3 := c.Node("n1"), c.Node("n2"), c.Node("n3")
		runBuild(n1, 2)
		runBuild(n2, 2)
		c.WaitAgree()
		time.Sleep(11 * time.Minute)
		wantLevel(t, c, 1, false)
		runBuild(n3, 2)
		c.WaitAgree()
		time.Sleep(9 * time.Minute)
		wantLevel(t, c, 1, false)

		runBuild(n2, 1)
		c.WaitAgree()
		n2.TransferLeadership("n2")
		c.WaitFor("n2 to lead", func() bool { return c.Leader() == n2 })
		mustIncrease(t, n2, 1)
		time.Sleep(2 * time.Minute)
		wantLevel(t, c, 1, false)

		runBuild(n2, 2)
		c.WaitAgree()
		time.Sleep(11 * time.Minute)
		wantLevel(t, c, 2, false)
		mustIncrease(t, n2, 1)
		c.WaitAgree()
	})
}

// A second upgrade begins shortly before the level of the first would rise.
func TestEachLevelWaitsForItsOwnTime(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, stoppedAndQuiet, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 3, 3, 1)
		n3 := c.Node("n3")
		runBuild(n3, 2)
		c.WaitAgree()
		if c.Leader() == n3 {
			n3.TransferLeadership("n1")
			c.WaitFor("n3 to follow", func() bool { l := c.Leader(); return l != nil && l != n3 })
		}
		time.Sleep(9 * time.Minute)
		runBuild(n3, 3) // the leader notices no interruption
		c.WaitAgree()
		time.Sleep(5 * time.Minute)
		wantLevel(t, c, 1, false)
		time.Sleep(6 * time.Minute)
		wantLevel(t, c, 3, false)
	})
}

// The older build does not start with data of a higher level. With older data it is refused.
func TestOlderBuildIsRefusedAfterTheLevelHasRisen(t *testing.T) {
	clustertest.Run(t, stopped, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 2, 2, 2)
		n3 := c.Node("n3")
		n3.Crash()
		n3.Configure(func(config *server.Config) { config.HighestLevel = 1 })
		if err := n3.TryStart(); !errors.Is(err, storage.ErrHigherLevel) || !strings.Contains(err.Error(), "upgrade this node first") {
			t.Errorf("start with an older build: %v", err)
		}
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) { config.Join, config.HighestLevel = []string{"n1:9101"}, 1 })
		n4.Start()
		if failure := n4.WaitFailure(); !strings.Contains(failure.Error(), "upgrade n4 first") {
			t.Errorf("join with an older build: %v", failure)
		}
		runBuild(n3, 3)
		c.WaitAgree()
	})
}

// Releases before 0.24.0 would not understand what this build sends.
func TestPeerWithAnOldProtocolIsToldWhatToDo(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		c.WaitLeader()
		c.WaitAgree()
		n1 := c.Node("n1")
		for _, n := range c.Others(n1) {
			n.Crash()
		}
		port, err := peer.Open(peer.Config{
			Network: c.Network().Host("old"), ListenAddr: "old:9101",
			Self:    func() peer.Hello { return peer.Hello{NodeID: "n2", HighestLevel: 8, Protocol: 1} },
			Resolve: func(id string) (string, bool) { return id + ":9101", true },
			Logger:  hclog.NewNullLogger(),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = port.Close() }()
		const advice, usual = "stop all nodes, upgrade them", "start n2 or n3"
		says := func(text string) bool { return strings.Contains(n1.Status().NotReady, text) }
		c.WaitFor("n1 misses the others", func() bool { return says(usual) })

		_, err = port.Call(t.Context(), "n1", message.MethodTerm, nil)
		if refused, ok := errors.AsType[*peer.RefusedError](err); !ok || refused.Outdated || !strings.Contains(refused.Reason, advice) {
			t.Errorf("the call gave %v", err)
		}
		if _, detail := n1.Ready("leader"); !strings.Contains(detail, advice) {
			t.Errorf("the readiness check says %q", detail)
		}
		findings := health.Judge(health.Facts{Cluster: n1.Status()}, health.DefaultLimits())
		if len(findings) != 1 || !strings.Contains(findings[0].Next, advice) {
			t.Errorf("the findings are %+v", findings)
		}
		c.WaitFor("n1 forgets the old node, which has stopped", func() bool { return says(usual) })
	})
}

// The level has risen just before the node stops.
func TestStoppedNodeKnowsTheNewLevel(t *testing.T) {
	clustertest.Run(t, stopped, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 2, 2, 1)
		runBuild(c.Node("n3"), 2)
		c.WaitAgree()
		n1 := c.Node("n1")
		c.WaitFor("the level to rise", func() bool { _, err := changeLevel(t, n1, false); return err == nil })
		if err := n1.Close(); err != nil {
			t.Fatal(err)
		}
		n1.Configure(func(config *server.Config) { config.HighestLevel = 1 })
		if err := n1.TryStart(); !errors.Is(err, storage.ErrHigherLevel) {
			t.Errorf("start with an older build: %v", err)
		}
	})
}

func TestChangeLevel(t *testing.T) {
	clustertest.Run(t, stoppedAndQuiet, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 2, 2, 1)
		n1, n3 := c.Node("n1"), c.Node("n3")
		if _, err := changeLevel(t, n1, false); !errors.Is(err, counter.InvalidRequest) || !strings.Contains(err.Error(), "above 1 until you have upgraded n3") {
			t.Errorf("before n3 was upgraded: %v", err)
		}
		if _, err := changeLevel(t, n1, true); err != nil {
			t.Fatal(err)
		}
		n3.Crash()
		c.WaitLeader()
		time.Sleep(5 * time.Second)
		if _, err := changeLevel(t, n1, false); !errors.Is(err, counter.InvalidRequest) || !strings.Contains(err.Error(), "n3 must answer") {
			t.Errorf("without n3: %v", err)
		}
		runBuild(n3, 2)
		c.WaitAgree()
		time.Sleep(need.ByTier(time.Second, 11*time.Minute)) // a level that is not held rises after ten minutes
		wantLevel(t, c, 1, true)
		if cluster, err := changeLevel(t, n1, false); err != nil || cluster.Level != 2 || cluster.LevelHeld {
			t.Errorf("level %d, held: %t, %v", cluster.Level, cluster.LevelHeld, err)
		}
		c.WaitAgree()
		wantLevel(t, c, 2, false)
	})
}

// The only member with an older build leads. It must refuse as any other leader would.
func TestOlderLeaderRefusesToRaiseTheLevel(t *testing.T) {
	clustertest.Run(t, stopped, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 2, 2, 1)
		n3 := c.Node("n3")
		c.WaitFor("n3 to lead", func() bool { return n3.TransferLeadership("n3").OK() })
		if _, err := changeLevel(t, n3, true); err != nil {
			t.Fatal(err)
		}
		if _, err := changeLevel(t, n3, false); !errors.Is(err, counter.InvalidRequest) || !strings.Contains(err.Error(), "above 1 until you have upgraded n3") {
			t.Errorf("before n3 was upgraded: %v", err)
		}
		c.WaitAgree()
		wantLevel(t, c, 1, true)

		// Once all upgrades are undone, the request only ends the hold.
		runBuild(c.Node("n1"), 1)
		runBuild(c.Node("n2"), 1)
		c.WaitAgree()
		if cluster, err := changeLevel(t, n3, false); err != nil || cluster.Level != 1 || cluster.LevelHeld {
			t.Errorf("level %d, held: %t, %v", cluster.Level, cluster.LevelHeld, err)
		}
	})
}

// A member has just stopped, perhaps to return to its older build.
func TestLevelDoesNotRiseDuringADowngrade(t *testing.T) {
	clustertest.Run(t, stopped, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 2, 2, 1)
		runBuild(c.Node("n3"), 2)
		c.WaitAgree()
		leader := c.WaitLeader()
		n := c.Others(leader)[0]
		n.Crash()
		if _, err := changeLevel(t, leader, false); !errors.Is(err, counter.InvalidRequest) || !strings.Contains(err.Error(), "must answer") {
			t.Fatalf("without %s: %v", n.ID, err)
		}
		runBuild(n, 1)
		c.WaitAgree()
		wantLevel(t, c, 1, false)
	})
}

// The level is held while another request keeps the leader busy, shortly before the level would
// rise automatically.
func TestHeldLevelDoesNotRise(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, stoppedAndQuiet, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 2, 2, 1)
		runBuild(c.Node("n3"), 2)
		c.WaitAgree()
		leader := c.WaitLeader()
		time.Sleep(10*time.Minute - 3*time.Second)
		n4 := c.Add("n4")
		n4.Configure(func(config *server.Config) {
			config.Join, config.HighestLevel = []string{leader.ID + ":9101"}, 2
		})
		n4.Disk().Inject(storage.OpStoreLogs, hangs)
		n4.Start()
		c.WaitFor("n4 to be a member", func() bool { _, ok := leader.Member("n4"); return ok })
		wantLevel(t, c, 1, false)
		if _, err := changeLevel(t, leader, true); err != nil {
			t.Fatal(err)
		}
		n4.Disk().Heal()
		time.Sleep(10 * time.Second)
		wantLevel(t, c, 1, true)
	})
}
