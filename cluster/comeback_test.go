package cluster_test

import (
	"testing"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
)

// A node that was away receives the missing entries as soon as it is reachable. The library
// alone waits up to 10.24 s for its next attempt.
func TestReturningNodeReceivesEntriesAtOnce(t *testing.T) {
	for _, test := range []struct {
		name       string
		away, back func(*clustertest.Cluster, *clustertest.Node)
	}{
		{"crashed", func(_ *clustertest.Cluster, n *clustertest.Node) { n.Crash() }, func(_ *clustertest.Cluster, n *clustertest.Node) { n.Start() }},
		{"cut off", func(c *clustertest.Cluster, n *clustertest.Node) { c.Isolate(n) }, func(c *clustertest.Cluster, _ *clustertest.Node) { c.Heal() }},
	} {
		absences := []time.Duration{33 * time.Second, 10 * time.Second, 65 * time.Second, 5 * time.Minute}
		for _, away := range need.ByTier(absences[:1], absences) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				c.WaitAgree()
				n := c.Others(leader)[0]
				test.away(c, n)
				time.Sleep(away)
				mustIncrease(t, leader, 1)
				test.back(c, n)
				begin := time.Now()
				c.WaitAgree()
				// A dial that started just before the node came back fails only at its
				// timeout.
				if took := time.Since(begin); took > 3*time.Second {
					t.Errorf("%s for %v: it took %v to catch up", test.name, away, took)
				}
			})
		}
	}
}

// A leader stops sending to a node when it no longer leads, or when the node is no longer a
// member. The library continues while a message is in flight.
func TestLeaderStopsSendingToFormerMembers(t *testing.T) {
	need.Slow(t)
	for _, test := range []struct {
		name     string
		dialsMax int // in a minute
		end      func(t *testing.T, leader, gone *clustertest.Node)
	}{
		// Once a second, a member asks a silent voter for its status, and whether it was restored.
		{"another leads", 150, func(t *testing.T, leader, _ *clustertest.Node) {
			if reply := leader.TransferLeadership(""); !reply.OK() {
				t.Fatal(reply)
			}
		}},
		{"removed", 90, func(t *testing.T, leader, gone *clustertest.Node) {
			if reply := leader.RemoveMember(gone.ID); !reply.OK() {
				t.Fatal(reply)
			}
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				leader := c.WaitLeader()
				c.WaitAgree()
				gone := c.Others(leader)[0]
				gone.Crash()
				mustIncrease(t, leader, 1)
				time.Sleep(5 * time.Second)
				test.end(t, leader, gone)
				time.Sleep(30 * time.Second) // the library's longest wait is 10.24 s
				before := c.Traffic(leader, gone).Refused
				time.Sleep(time.Minute)
				if n := c.Traffic(leader, gone).Refused - before; int(n) > test.dialsMax {
					t.Errorf("%s has tried %d times in a minute to reach %s", leader.ID, n, gone.ID)
				}
			})
		})
	}
}
