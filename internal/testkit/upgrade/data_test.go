//go:build upgrade

package upgrade

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/await"
)

// TestData opens the data directories and backups of each release with the checkout.
func TestData(t *testing.T) {
	each(t, allReleases(t), func(t *testing.T, release string) {
		for _, store := range []string{"boltdb", "wal"} {
			if slices.Contains(fullyTested(t), release) {
				t.Run(store+"/stopped", func(t *testing.T) { testData(t, release, store, (*cluster).stop) })
			}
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

	// One half of the data, one member and one removal are only in the snapshots.
	snapshots := []string{"--log-store", store, "--snapshot-interval", "50ms", "--snapshot-threshold", "1", "--trailing-logs", "1"}
	c.serve(release, nodes[:1], snapshots...)
	c.serve(release, nodes[1:2], append(snapshots, "--join", n1.PeerAddr)...)
	await.True(t, "n2 to vote", func() bool {
		members := c.status().Members
		return len(members) == 2 && members[1].Voter
	})
	changes := c.write(c.client, "snapshot")
	c.writeRedis(n1, "snapshot")
	c.merge(release, "snapshot")
	c.mergeLowMemory(release, "snapshot")
	c.addAndRemove(release, "removed-snapshot")
	c.tally(release, "cluster", "level", "hold")
	c.awaitSameState()
	half := c.status().Members[0].AppliedIndex
	await.True(t, "snapshots", func() bool { return min(lastSnapshot(n1), lastSnapshot(n2)) >= half })
	c.stop(n2)
	c.stop(n1)

	// The other half, another member and another removal are only in the logs.
	c.serve(release, nodes[:2])
	c.serve(release, nodes[2:], "--log-store", store, "--join", n1.PeerAddr, "--non-voter")
	c.awaitSameState()
	half = c.status().Members[0].AppliedIndex
	changes = append(changes, c.write(c.client, "log")...)
	c.writeRedis(n1, "log")
	c.merge(release, "log")
	c.mergeLowMemory(release, "log")
	c.addAndRemove(release, "removed-log")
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
	c.wantMerged(release, "snapshot", "log")
	c.wantMergedLowMemory(release, "snapshot", "log")
	c.awaitSameState()
	if got := c.members(); !reflect.DeepEqual(got, members) {
		t.Errorf("the cluster is\n%+v, want\n%+v", got, members)
	}
	c.wantRemoved("removed-snapshot")
	c.wantRemoved("removed-log")
	for _, n := range nodes {
		c.kill(n)
	}

	t.Log("the backup")
	n1.DataDir = filepath.Join(dir, "restored")
	c.tally(*checkout, "backup", "--check", backup)
	c.tally(*checkout, "restore", backup, "--copy", "--node-id", n1.ID, "--data-dir", n1.DataDir, "--log-store", store)
	c.serve(*checkout, nodes[:1])
	c.client = c.connect("writer", []string{n1.URL()}, client.WithoutDiscovery()) // of the new cluster
	// A restore gives all groups one revision, above those of the old cluster.
	restored := lastSnapshot(n1)
	for i := range data.Groups {
		data.Groups[i].ModRevision = restored
	}
	c.wantData(data, changes)
	c.wantMerged(release, "snapshot", "log")
	c.wantMergedLowMemory(release, "snapshot", "log")
}

// serve starts nodes, and waits until they are ready.
func (c *cluster) serve(build string, nodes []*launch.Node, flags ...string) {
	c.t.Helper()
	for _, n := range nodes {
		n.Command = append([]string{build, "serve", "--node-id", n.ID, "--data-dir", n.DataDir,
			"--http-addr", n.HTTPAddr, "--peer-addr", n.PeerAddr, "--redis-addr", n.RedisAddr,
			"--user-mutations-max", "0", "--user-reads-max", "0"}, flags...)
		c.t.Cleanup(func() { _ = n.Kill() })
		c.start(n, build)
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

// addAndRemove lets a new node join the cluster, and removes it.
func (c *cluster) addAndRemove(build, id string) {
	c.t.Helper()
	n := newNodes(c.t)[0]
	n.ID = id
	c.serve(build, []*launch.Node{n}, "--join", c.nodes[0].PeerAddr, "--non-voter")
	c.kill(n)
	if _, err := c.client.RemoveMember(c.t.Context(), id); err != nil {
		c.t.Fatal(err)
	}
}

// wantRemoved checks that the cluster refuses the ID of a removed member.
func (c *cluster) wantRemoved(id string) {
	c.t.Helper()
	n := newNodes(c.t)[0]
	n.Command = []string{*checkout, "serve", "--node-id", id, "--data-dir", n.DataDir,
		"--http-addr", n.HTTPAddr, "--peer-addr", n.PeerAddr, "--join", c.nodes[0].PeerAddr, "--non-voter"}
	c.t.Cleanup(func() { _ = n.Kill() })
	if err := n.Start(); err != nil {
		c.t.Fatal(err)
	}
	await.True(c.t, id+" to end or to join", func() bool {
		_, ended := n.Process.Exit()
		return ended || len(c.status().Members) > len(c.nodes)
	})
	if exit, _ := n.Process.Exit(); !strings.Contains(exit.Output, "was removed") {
		c.t.Fatalf("%s was not refused as a removed member: %v\n%s", id, exit, exit.Output)
	}
}

// change is a request with the answer that a retry must get.
type change struct {
	key        string
	operations []counter.Operation
	result     counter.Result
	refusal    error
}

// write uses every kind of operation and their options, in a group and in others that begin with
// its name. writeRedis has the options that HTTP lacks.
func (c *cluster) write(through *client.Client, group string) []change {
	c.t.Helper()
	one := func(key string, value int64) []counter.Counter { return []counter.Counter{{Key: key, Value: value}} }
	day := counter.Expiry{Rule: counter.ExpireAfter, Ms: (24 * time.Hour).Milliseconds()}
	tomorrow := counter.Expiry{Rule: counter.ExpireAt, Ms: time.Now().UnixMilli() + day.Ms}
	options := group + "-options"
	level1 := operationsOfLevel1()
	for i := range level1 {
		level1[i].Group = group + "-" + level1[i].Group
	}
	changes := []change{
		{operations: level1},
		{operations: []counter.Operation{
			{Kind: counter.Set, Group: group, Counters: []counter.Counter{{Key: "min", Value: math.MinInt64}, {Key: "größte", Value: math.MaxInt64}}},
			{Kind: counter.Set, Group: group, Counters: one("expiring", 5), Expiry: day},
			{Kind: counter.Increase, Group: group, Counters: one("bounded", 15), Bounds: counter.Bounds{Clamp: true}.WithMax(10)},
			{Kind: counter.Set, Group: options, Counters: []counter.Counter{{Key: "at"}, {Key: "never"}}, Expiry: tomorrow},
			{Kind: counter.Increase, Group: options, Counters: one("never", 1), Expiry: counter.Expiry{Rule: counter.ExpireNever}},
			{Kind: counter.Increase, Group: options, Counters: one("at", 1), Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 2 * day.Ms, IfNone: true}},
		}},
		{refusal: counter.OutOfBounds, operations: []counter.Operation{
			{Kind: counter.Increase, Group: group, Counters: one("bounded", 1), Bounds: counter.Bounds{}.WithMax(10)},
		}},
		// After this, only the stored answer can refuse a retry of the previous change.
		{operations: []counter.Operation{
			{Kind: counter.Decrease, Group: group, Counters: one("bounded", 15), Bounds: counter.Bounds{Clamp: true}.WithMin(3)},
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
	if c.status().Level >= 4 {
		changes = append(changes, changesOfLevel4(group)...)
		c.rank(group)
	}
	if c.status().Level >= 5 {
		changes = append(changes, changesOfLevel5(group)...)
	}
	if c.status().Level >= 6 {
		changes = append(changes, changesOfLevel6(group)...)
	}
	if c.status().Level >= 7 {
		changes = append(changes, changesOfLevel7(group)...)
	}
	if c.status().Level >= 8 {
		changes = append(changes, changesOfLevel8(group)...)
	}
	if c.status().Level >= 9 {
		changes = append(changes, changesOfLevel9(group)...)
	}
	record := func(change *change) {
		change.key = through.NewIdempotencyKey()
		change.result = c.send(through, *change)
	}
	for i := range changes {
		record(&changes[i])
	}
	// The second of these finds the revision of the first.
	for _, refusal := range []error{nil, counter.RevisionMismatch} {
		condition := counter.AtModRevision(changes[1].result.Revision)
		changes = append(changes, change{refusal: refusal, operations: []counter.Operation{
			{Kind: counter.Set, Group: options, Counters: one("conditional", int64(len(changes))), Condition: condition},
		}})
		record(&changes[len(changes)-1])
	}
	return changes
}

func (c *cluster) send(through *client.Client, change change) (result counter.Result) {
	c.t.Helper()
	var err error
	if o, key := change.operations[0], client.IdempotencyKey(change.key); o.Condition.Checked {
		result, err = through.Set(c.t.Context(), o.Group, map[string]int64{o.Counters[0].Key: o.Counters[0].Value}, key, client.IfRevision(o.Condition.ModRevision()))
	} else {
		result, err = through.Batch(c.t.Context(), change.operations, key)
	}
	if !errors.Is(err, change.refusal) {
		c.t.Fatalf("%+v: %+v, %v", change, result, err)
	}
	return result
}

// retry checks that changes get their first answers again.
func (c *cluster) retry(through *client.Client, changes []change) {
	c.t.Helper()
	for _, change := range changes {
		got := c.send(through, change)
		change.result.Replayed, change.result.Quota = change.refusal == nil, got.Quota
		if !reflect.DeepEqual(got, change.result) {
			c.t.Errorf("the retry of %+v gave %+v", change, got)
		}
	}
}

// writeRedis sends a pipeline. It becomes an Independent mutation with Expiry.Existing, of which
// some operations are refused.
func (c *cluster) writeRedis(n *launch.Node, group string) {
	c.t.Helper()
	calls := redis.NewClient(&redis.Options{Addr: n.RedisAddr, ReadTimeout: callTimeout, MaxRetries: -1})
	defer func() { _ = calls.Close() }()
	key := group + "-redis"
	var replies string
	// Redis has no retries by key, but the pipeline gets the same replies if it is repeated.
	await.True(c.t, "replies from the Redis port of "+n.ID, func() bool {
		pipeline := calls.Pipeline()
		var commands []*redis.Cmd
		for _, command := range [][]any{
			{"SET", key, 5}, {"PERSIST", key}, {"EXPIRE", key, 86400}, {"EXPIRE", key + "-missing", 86400}, {"EXPIRE", group, 86400},
		} {
			commands = append(commands, pipeline.Do(c.t.Context(), command...))
		}
		_, _ = pipeline.Exec(c.t.Context()) // each command has its own error
		replies = ""
		for _, command := range commands {
			reply, err := command.Result()
			if err != nil {
				reply, _, _ = strings.Cut(err.Error(), " ")
			}
			replies += fmt.Sprint(reply, ";")
		}
		return !strings.Contains(replies, "TRYAGAIN") && !strings.Contains(replies, "UNKNOWN")
	})
	want := "OK;0;1;0;WRONGTYPE;"
	if c.status().Level >= 4 { // hashes can expire
		want = "OK;0;1;0;1;"
		c.writeDatabases(n, group)
	}
	if replies != want {
		c.t.Errorf("the pipeline through %s gave %s, want %s", n.ID, replies, want)
	}
}

// group is everything that clients can read of a group.
type group struct {
	counter.GroupSummary
	Holds        []counter.Hold
	OfAnn        []counter.Contribution
	Contributors []counter.RankEntry
}

// contents is everything that clients can read.
type contents struct {
	Groups   []group
	Rankings map[counter.Ranking][]counter.RankEntry // nil below level 4
}

func (c *cluster) read() (all contents) {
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
		c.readContributions(&g)
		all.Groups = append(all.Groups, g)
	}
	if c.status().Level >= 4 {
		all.Rankings = c.readRankings()
	}
	return all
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
func (c *cluster) wantData(want contents, changes []change) {
	c.t.Helper()
	c.retry(c.client, changes)
	c.wantIDs(changes)
	if got := c.read(); !reflect.DeepEqual(got, want) {
		c.t.Errorf("the data is\n%+v, want\n%+v", got, want)
	}
	for _, name := range []string{"snapshot", "log"} {
		if want.Rankings != nil {
			c.wantDatabases(c.nodes[0], name)
			ranked := []counter.RankEntry{{ID: name + "-c", Value: 4, Rank: 1}, {ID: name + "-a", Value: 4, Rank: 1}, {ID: name + "-b", Value: 3, Rank: 3}}
			if !slices.Equal(want.Rankings[counter.Ranking{Name: name, Prefix: name, Key: "likes"}], ranked) ||
				!slices.ContainsFunc(want.Groups, func(g group) bool { return g.Group == name+"-b" && g.OfAnn[0].ExpiresMs > 0 }) {
				c.t.Errorf("the release has not stored a ranking and an expiring contribution in %s: %+v", name, want)
			}
		}
		if !slices.ContainsFunc(want.Groups, func(g group) bool { return g.Group == name && len(g.Holds) == 1 && g.Expires["expiring"] > 0 }) {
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
