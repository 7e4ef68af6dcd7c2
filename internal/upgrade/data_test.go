//go:build upgrade

package upgrade

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"syscall"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/await"
)

// TestData opens the data directories and backups of each release with the checkout.
func TestData(t *testing.T) {
	eachRelease(t, func(t *testing.T, release string) {
		for _, store := range []string{"boltdb", "wal"} {
			t.Run(store+"/stopped", func(t *testing.T) { testData(t, release, store, (*cluster).stop) })
			t.Run(store+"/killed", func(t *testing.T) { testData(t, release, store, (*cluster).kill) })
		}
	})
}

func testData(t *testing.T, release, store string, end func(*cluster, *launch.Node)) {
	t.Parallel()
	dir, nodes := t.TempDir(), newNodes(t)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	c := &cluster{t: t, nodes: nodes}
	c.client = c.connect("writer", []string{n1.URL()}, client.WithoutDiscovery())

	// One half of the data, and one member, are only in the snapshots.
	snapshots := []string{"--log-store", store, "--snapshot-interval", "50ms", "--snapshot-threshold", "1", "--trailing-logs", "1"}
	c.serve(release, nodes[:1], snapshots...)
	c.serve(release, nodes[1:2], append(snapshots, "--join", n1.PeerAddr)...)
	await.True(t, "n2 to vote", func() bool {
		members := c.status().Members
		return len(members) == 2 && members[1].Voter
	})
	changes := c.write("snapshot")
	c.tally(release, "cluster", "level", "hold")
	c.awaitSameState()
	half := c.status().Members[0].AppliedIndex
	await.True(t, "snapshots", func() bool { return min(lastSnapshot(n1), lastSnapshot(n2)) >= half })
	c.stop(n2)
	c.stop(n1)

	// The other half, and another member, are only in the logs.
	c.serve(release, nodes[:2])
	c.serve(release, nodes[2:], "--log-store", store, "--join", n1.PeerAddr, "--non-voter")
	c.awaitSameState()
	half = c.status().Members[0].AppliedIndex
	changes = append(changes, c.write("log")...)
	c.awaitSameState()
	data, members := c.read(), c.members()
	backup := filepath.Join(dir, "backup")
	c.tally(release, "backup", backup)
	for _, n := range []*launch.Node{n3, n2, n1} {
		end(c, n)
		if index := lastSnapshot(n); index > half {
			t.Fatalf("the snapshot of %s has index %d; want one that ends before entry %d", n.ID, index, half+1)
		}
	}

	t.Log("the data directories")
	c.serve(*checkout, nodes)
	c.wantData(data, changes)
	c.awaitSameState()
	if got := c.members(); !reflect.DeepEqual(got, members) {
		t.Errorf("the cluster is\n%+v, want\n%+v", got, members)
	}
	for _, n := range nodes {
		c.kill(n)
	}

	t.Log("the backup")
	n1.DataDir = filepath.Join(dir, "restored")
	c.tally(*checkout, "backup", "--check", backup)
	c.tally(*checkout, "restore", backup, "--node-id", n1.ID, "--data-dir", n1.DataDir, "--log-store", store)
	c.serve(*checkout, nodes[:1])
	c.client = c.connect("writer", []string{n1.URL()}, client.WithoutDiscovery()) // of the new cluster
	// A restore gives all groups one revision, above those of the old cluster.
	restored := lastSnapshot(n1)
	for i := range data {
		data[i].ModRevision = restored
	}
	c.wantData(data, changes)
}

// serve starts nodes, and waits until they are ready.
func (c *cluster) serve(build string, nodes []*launch.Node, flags ...string) {
	c.t.Helper()
	for _, n := range nodes {
		n.Command = append([]string{build, "serve", "--node-id", n.ID, "--data-dir", n.DataDir,
			"--http-addr", n.HTTPAddr, "--peer-addr", n.PeerAddr, "--storage-timeout", callTimeout.String(),
			"--user-mutations-max", "0", "--user-reads-max", "0"}, flags...)
		c.t.Cleanup(func() { _ = n.Kill() })
		if err := n.Start(); err != nil {
			c.t.Fatal(err)
		}
	}
	for _, n := range nodes {
		c.awaitReady(n)
	}
}

func (c *cluster) kill(n *launch.Node) {
	c.t.Helper()
	if exit, err := n.Process.End(syscall.SIGKILL, callTimeout); err != nil || exit.Signal != syscall.SIGKILL {
		c.t.Fatalf("kill %s: %v, %v\n%s", n.ID, exit, err, exit.Output)
	}
}

// change is a request with the answer that a retry must get.
type change struct {
	key        string
	operations []counter.Operation
	result     counter.Result
	refused    bool // with OutOfBounds
}

// write uses every kind of operation and their options, in a group and in others that begin with
// its name.
func (c *cluster) write(group string) []change {
	c.t.Helper()
	one := func(key string, value int64) []counter.Counter { return []counter.Counter{{Key: key, Value: value}} }
	day := counter.Expiry{Rule: counter.ExpireAfter, Ms: (24 * time.Hour).Milliseconds()}
	level1 := operationsOfLevel1()
	for i := range level1 {
		level1[i].Group = group + "-" + level1[i].Group
	}
	changes := []change{
		{operations: level1},
		{operations: []counter.Operation{
			{Kind: counter.Set, Group: group, Counters: []counter.Counter{{Key: "min", Value: math.MinInt64}, {Key: "größte", Value: math.MaxInt64}}},
			{Kind: counter.Set, Group: group, Counters: one("expiring", 5), Expiry: day},
			{Kind: counter.Increase, Group: group, Counters: one("bounded", 15), Bounds: counter.Bounds{HasMax: true, Max: 10, Clamp: true}},
		}},
		{refused: true, operations: []counter.Operation{
			{Kind: counter.Increase, Group: group, Counters: one("bounded", 1), Bounds: counter.Bounds{HasMax: true, Max: 10}},
		}},
		// After this, only the stored answer can refuse a retry of the previous change.
		{operations: []counter.Operation{
			{Kind: counter.Decrease, Group: group, Counters: one("bounded", 15), Bounds: counter.Bounds{HasMin: true, Min: 3, Clamp: true}},
		}},
		{operations: []counter.Operation{
			{Kind: counter.Increase, Group: group, Counters: one("seats", 1), Hold: "confirmed", Expiry: day},
			{Kind: counter.Increase, Group: group, Counters: one("seats", 2), Hold: "released", Expiry: day},
			{Kind: counter.Increase, Group: group, Counters: one("seats", 4), Hold: "open", Expiry: day},
		}},
		{operations: []counter.Operation{
			{Kind: counter.Confirm, Group: group, Hold: "confirmed"},
			{Kind: counter.Release, Group: group, Hold: "released"},
		}},
	}
	for i := range changes {
		changes[i].key = c.client.NewIdempotencyKey()
		changes[i].result = c.send(changes[i])
	}
	return changes
}

func (c *cluster) send(change change) counter.Result {
	c.t.Helper()
	result, err := c.client.Batch(c.t.Context(), change.operations, client.IdempotencyKey(change.key))
	if change.refused && !errors.Is(err, counter.OutOfBounds) || !change.refused && err != nil {
		c.t.Fatalf("%+v: %+v, %v", change, result, err)
	}
	return result
}

// group is everything that clients can read of a group.
type group struct {
	counter.GroupSummary
	Holds []counter.Hold
}

func (c *cluster) read() (groups []group) {
	c.t.Helper()
	for summary, err := range c.client.Groups(c.t.Context(), "", client.IncludeCounters()) {
		if err != nil {
			c.t.Fatal(err)
		}
		g := group{GroupSummary: summary}
		for hold, err := range c.client.Holds(c.t.Context(), g.Group) {
			if err != nil {
				c.t.Fatal(err)
			}
			g.Holds = append(g.Holds, hold)
		}
		groups = append(groups, g)
	}
	return groups
}

// members returns the part of the status that a restart does not change.
func (c *cluster) members() []string {
	status := c.status()
	lines := []string{fmt.Sprintf("cluster %s, level %d, held %t", status.ClusterID, status.Level, status.LevelHeld)}
	for _, m := range status.Members {
		lines = append(lines, fmt.Sprintf("%s at %s, voter %t", m.ID, m.PeerAddr, m.Voter))
	}
	return lines
}

// wantData checks the answers to retries, the counters and the holds. Then it releases the holds.
func (c *cluster) wantData(want []group, changes []change) {
	c.t.Helper()
	for _, change := range changes {
		change.result.Replayed = !change.refused
		if got := c.send(change); !reflect.DeepEqual(got, change.result) {
			c.t.Errorf("the retry of %+v gave %+v", change, got)
		}
	}
	if got := c.read(); !reflect.DeepEqual(got, want) {
		c.t.Errorf("the groups are\n%+v, want\n%+v", got, want)
	}
	for _, name := range []string{"snapshot", "log"} {
		if !slices.ContainsFunc(want, func(g group) bool { return g.Group == name && len(g.Holds) == 1 && len(g.Expires) == 1 }) {
			c.t.Errorf("the release has not stored a hold and an expiry in %s: %+v", name, want)
		}
		if _, err := c.client.ReleaseHold(c.t.Context(), name, "open"); err != nil {
			c.t.Fatal(err)
		}
		if seats, err := c.client.Counter(name, "seats").Get(c.t.Context()); err != nil || seats != 1 {
			c.t.Errorf("%s has %d seats without its hold, want the confirmed one: %v", name, seats, err)
		}
	}
}
