package cluster_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"tally/counter"
	"tally/internal/replication/storage"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

const (
	topGivers  = "/v1/groups/live:0/counters/gifts/contributions"
	topStreams = "/v1/rankings/streams"
)

func giveGift(n *clustertest.Node, stream, user, value int) clustertest.Reply {
	return n.Do(http.MethodPut, fmt.Sprintf("/v1/groups/live:%d/counters/gifts/contributions/u%d", stream, user), fmt.Sprintf(`{"value":%d}`, value))
}

func rankStreams(n *clustertest.Node) clustertest.Reply {
	return n.Do(http.MethodPut, topStreams, `{"prefix":"live:","key":"gifts"}`)
}

func wantOutcome(t *testing.T, reply clustertest.Reply, code counter.Code) {
	t.Helper()
	if reply.OK() != (code == "") || reply.Code != code {
		t.Fatalf("got %v, want %q", reply, code)
	}
}

// ranksOn returns the entries of both rankings, once the node has them.
func ranksOn(t *testing.T, c *clustertest.Cluster, n *clustertest.Node) (entries string) {
	t.Helper()
	for _, path := range []string{topGivers, topStreams} {
		var page struct{ Entries json.RawMessage }
		c.WaitFor(path+" on "+n.ID, func() bool {
			reply := n.Do(http.MethodGet, path, "")
			return reply.OK() && json.Unmarshal(reply.Body, &page) == nil
		})
		entries += string(page.Entries)
	}
	return entries
}

// Equal values arrive in an order that differs from that of their IDs. A node that has applied the
// log, one that got a snapshot, one that has restarted, and a restored backup all keep it.
func TestRanksSurviveSnapshotsAndBackups(t *testing.T) {
	const want = `[{"user":"u2","value":1,"rank":1},{"user":"u0","value":1,"rank":1},{"user":"u1","value":1,"rank":1}]` +
		`[{"group":"live:2","value":3,"rank":1},{"group":"live:0","value":3,"rank":1},{"group":"live:1","value":3,"rank":1}]`
	clustertest.Run(t, clustertest.Options{Configure: withSmallLog}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		away, follower := c.Others(leader)[0], c.Others(leader)[1]
		c.WaitAgree()
		away.Crash()
		wantOutcome(t, rankStreams(follower), "")
		for _, stream := range []int{2, 0, 1} {
			for _, user := range []int{2, 0, 1} {
				wantOutcome(t, giveGift(follower, stream, user, 1), "")
			}
		}
		snapshots := leader.Disk().Calls(storage.OpCloseSnapshot)
		c.WaitFor("a log without the gifts", func() bool {
			mustIncrease(t, leader, 1)
			return leader.Disk().Calls(storage.OpCloseSnapshot) > snapshots+2
		})
		away.Start()
		follower.Restart()
		for _, n := range c.Nodes() {
			if got := ranksOn(t, c, n); got != want {
				t.Errorf("%s has %s", n.ID, got)
			}
		}
		c.WaitAgree()

		backup := away.Do(http.MethodGet, "/v1/backup", "")
		for _, n := range c.Nodes() {
			n.Crash()
		}
		away.Wipe()
		if err := away.TryRestore(backup.Body, server.Purpose{Copy: true}); err != nil {
			t.Fatal(err)
		}
		away.Configure(func(config *server.Config) { config.InitialCluster = nil })
		away.Start()
		if got := ranksOn(t, c, away); got != want {
			t.Errorf("the restored cluster has %s", got)
		}
		wantOutcome(t, giveGift(away, 0, 1, 0), "")
		if got := away.Read("live:0"); got.Counters["gifts"] != 2 {
			t.Errorf("after a withdrawal the restored cluster has %v", got)
		}
	})
}

func TestContributionsAndRankingsNeedLevel4(t *testing.T) {
	clustertest.Run(t, stopped, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 4, 4, 3)
		requests := func(n *clustertest.Node, code counter.Code) {
			t.Helper()
			wantOutcome(t, giveGift(n, 0, 0, 1), code)
			wantOutcome(t, rankStreams(n), code)
			wantOutcome(t, n.Do(http.MethodPost, "/v1/groups/live:0/counters/gifts/increase", `{"value":1,"existing":true}`), code)
		}
		for _, n := range c.Nodes() {
			requests(n, counter.UpgradeNeeded)
		}
		runBuild(c.Node("n3"), 4)
		c.WaitFor("level 4", func() bool { return c.WaitLeader().Do(http.MethodPost, "/v1/cluster/level", "").OK() })
		for _, n := range c.Nodes() {
			requests(n, "")
		}
		c.WaitAgree()
	})
}

func TestOptionsOfLevel5NeedIt(t *testing.T) {
	clustertest.Run(t, stopped, func(t *testing.T, c *clustertest.Cluster) {
		newClusterOf(c, 5, 5, 4)
		requests := func(code counter.Code) {
			t.Helper()
			for _, n := range c.Nodes() {
				wantOutcome(t, n.Do(http.MethodPut, topGivers+"/ann", `{"value":1,"keep":"highest"}`), code)
				wantOutcome(t, n.Do(http.MethodPut, "/v1/groups/g/counters/a", `{"value":1,"keep":"lowest"}`), code)
				wantOutcome(t, n.Do(http.MethodPost, "/v1/groups/g/counters/b/increase", `{"value":2,"hold":"h","ttl":"1m"}`), "")
				wantOutcome(t, n.Do(http.MethodPost, "/v1/groups/g/holds/h/confirm", `{"counters":{"b":1}}`), code)
			}
		}
		requests(counter.UpgradeNeeded)
		runBuild(c.Node("n3"), 5)
		c.WaitFor("level 5", func() bool { return c.WaitLeader().Do(http.MethodPost, "/v1/cluster/level", "").OK() })
		requests("")
		c.WaitAgree()
	})
}

func TestFullStateTakesNoNewContributionsOrRankings(t *testing.T) {
	small := func(config *server.Config) { config.StateBytesMax = 1 }
	clustertest.Run(t, clustertest.Options{Configure: small}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Others(c.WaitLeader())[0]
		wantOutcome(t, giveGift(n, 0, 0, 1), "")
		c.WaitAgree()
		wantOutcome(t, giveGift(n, 0, 1, 1), counter.StateFull)
		wantOutcome(t, rankStreams(n), counter.StateFull)
		wantOutcome(t, giveGift(n, 0, 0, 2), "")
		wantOutcome(t, n.Do(http.MethodDelete, "/v1/contributions/u0", ""), "")
		wantOutcome(t, n.Do(http.MethodDelete, topStreams, ""), "")
	})
}
