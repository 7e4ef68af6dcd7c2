//go:build upgrade

// Package upgrade tests that a cluster of the newest release can be upgraded while it is used, and
// that the data of each released format opens in the checkout. scripts/upgrade_test.sh runs it.
package upgrade

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"tally/client"
	"tally/counter"
	"tally/fsm"
	"tally/internal/launch"
	"tally/internal/testkit/await"
)

// The paths of builds of tally. The other arguments are the builds of the releases, oldest first.
var (
	checkout  = flag.String("checkout", "", "the build of the checkout")
	nextLevel = flag.String("next-level", "", "the same, with a higher fsm.HighestLevel")
)

func allReleases(t *testing.T) []string {
	if flag.NArg() == 0 {
		t.Fatal("no release to start from; run scripts/upgrade_test.sh")
	}
	return flag.Args()
}

// newestRelease returns the only release whose nodes run together with those of the checkout.
func newestRelease(t *testing.T) string {
	all := allReleases(t)
	return all[len(all)-1]
}

// fullyTested returns the releases whose data every scenario opens: all, or with -short the newest.
// The others have only TestData.
func fullyTested(t *testing.T) []string {
	if testing.Short() {
		return []string{newestRelease(t)}
	}
	return allReleases(t)
}

// each runs a subtest for the build of each release.
func each(t *testing.T, releases []string, test func(t *testing.T, release string)) {
	t.Parallel()
	for _, release := range releases {
		t.Run(filepath.Base(release), func(t *testing.T) { test(t, release) })
	}
}

// newNodes returns three nodes with ports of their own.
func newNodes(t *testing.T, command ...string) []*launch.Node {
	nodes, err := launch.Nodes(t.TempDir(), 3, 0, command...)
	if err != nil {
		t.Fatal(err)
	}
	return nodes
}

func TestUpgrade(t *testing.T) {
	t.Parallel()
	older, newer := newestRelease(t), *checkout
	c := startCluster(t, newNodes(t, older, "serve"))
	n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	stopLoad := c.startLoad()
	c.tally(older, "cluster", "level", "hold")
	oldLevel := c.status().Level

	c.run(n1, newer)
	c.lead(n1)
	c.run(n2, newer)
	c.lead(n2)
	c.checkSentinel(n1, n2)
	c.run(n2, older)
	c.lead(n2)
	c.checkSentinel(n1, n2)
	c.run(n2, newer)
	c.run(n3, newer)
	c.lead(n3)

	if oldLevel == int(fsm.HighestLevel) { // the checkout has no level to rise to
		newer = *nextLevel
		for _, n := range c.nodes {
			c.run(n, newer)
		}
		c.run(n1, older) // all members have known the higher level, but it is not active
		c.run(n1, newer)
	}
	if status := c.status(); status.Level != oldLevel || !status.LevelHeld {
		t.Errorf("level %d was held, and after the upgrade the cluster is %+v", oldLevel, status)
	}
	c.tally(newer, "cluster", "level", "raise")
	c.check()
	if status := c.status(); status.Level <= oldLevel || status.LevelHeld {
		t.Errorf("level %d was raised, and the cluster is %+v", oldLevel, status)
	}
	c.wantRefused(n1, older)
	c.run(n1, newer)
	stopLoad()
}

const (
	trailingLogs = 10
	// callTimeout is long, so that a busy machine does not fail the test.
	callTimeout = 2 * time.Minute
	// releaseStorageTimeout is for the nodes of releases. Up to 0.17.0, they exit if a busy disk stalls for 2 s.
	releaseStorageTimeout = "--storage-timeout=2m"
)

type cluster struct {
	t      *testing.T
	nodes  []*launch.Node
	client *client.Client   // of all nodes
	direct []*client.Client // of one node each
	load   sync.RWMutex     // held for writing, it stops the load
	writes int              // numbers the groups that check writes
}

func startCluster(t *testing.T, nodes []*launch.Node, overrides ...string) *cluster {
	c := &cluster{t: t, nodes: nodes}
	var urls []string
	for _, n := range nodes {
		// Snapshots are frequent, so that nodes of different builds send them to each other. The
		// limits of users are high but not off, so that the nodes count calls for each other.
		n.Command = append(n.Command, "--snapshot-interval", "200ms", "--snapshot-threshold", "50", "--trailing-logs", fmt.Sprint(trailingLogs),
			"--user-mutations-max", "10000", "--user-reads-max", "10000", "--redis-addr", n.RedisAddr)
		n.Command = append(n.Command, overrides...)
		t.Cleanup(func() { _ = n.Kill() })
		c.start(n, n.Command[0])
		urls = append(urls, n.URL())
		c.direct = append(c.direct, c.connect("direct", []string{n.URL()}, client.WithoutDiscovery()))
	}
	c.client = c.connect("all", urls)
	for _, n := range nodes {
		c.awaitReady(n)
	}
	return c
}

func (c *cluster) connect(user string, urls []string, options ...client.Option) *client.Client {
	calls, err := client.New(urls, append(options, client.WithUser(user), client.WithTimeout(callTimeout))...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = calls.Close() })
	return calls
}

// tally runs a command of a build. A command that calls the cluster calls the first node.
func (c *cluster) tally(build string, args ...string) {
	c.t.Helper()
	cmd := exec.Command(build, append(args, "--endpoints", c.nodes[0].HTTPAddr, "--timeout", callTimeout.String())...)
	if output, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("%v: %v\n%s", cmd, err, output)
	}
}

func (c *cluster) awaitReady(n *launch.Node) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), callTimeout)
	defer cancel()
	if err := n.AwaitReady(ctx); err != nil {
		c.t.Fatal(err)
	}
}

// run restarts a node with a build, and checks the cluster. The node needs a snapshot from the leader.
func (c *cluster) run(n *launch.Node, build string) {
	c.t.Helper()
	c.t.Logf("%s: %s", n.ID, filepath.Base(build))
	c.stop(n)
	var index uint64
	for _, m := range c.status().Members {
		index = max(index, m.LastIndex)
	}
	for _, other := range c.nodes {
		if other != n {
			await.True(c.t, "a snapshot of "+other.ID, func() bool { return lastSnapshot(other) > index+trailingLogs })
		}
	}
	c.start(n, build)
	c.awaitReady(n)
	c.check()
}

func (c *cluster) start(n *launch.Node, build string) {
	c.t.Helper()
	n.Command[0] = build
	n.Command = slices.DeleteFunc(n.Command, func(arg string) bool { return arg == releaseStorageTimeout })
	if build != *checkout && build != *nextLevel {
		n.Command = append(n.Command, releaseStorageTimeout)
	}
	if err := n.Start(); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) stop(n *launch.Node) {
	c.t.Helper()
	if _, ended := n.Process.Exit(); ended {
		return
	}
	if exit, err := n.Process.End(syscall.SIGTERM, callTimeout); err != nil || exit.Code != 0 {
		c.t.Fatalf("stop %s: %v, %v\n%s", n.ID, exit, err, exit.Output)
	}
}

// lastSnapshot returns the index of the node's newest snapshot, or 0.
func lastSnapshot(n *launch.Node) (newest uint64) {
	names, _ := filepath.Glob(filepath.Join(n.DataDir, "snapshots", "*-*-*"))
	for _, name := range names {
		var term, index uint64
		if _, err := fmt.Sscanf(filepath.Base(name), "%d-%d-", &term, &index); err == nil && !strings.HasSuffix(name, ".tmp") {
			newest = max(newest, index)
		}
	}
	return newest
}

func (c *cluster) status() counter.Cluster {
	c.t.Helper()
	status, err := c.client.Cluster(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return status
}

// memberID returns the ID of a node in the cluster. With --peers it has a suffix.
func (c *cluster) memberID(n *launch.Node) string {
	c.t.Helper()
	members := c.status().Members
	i := slices.IndexFunc(members, func(m counter.Member) bool { return m.PeerAddr == n.PeerAddr })
	if i < 0 {
		c.t.Fatalf("%s is not among %+v", n.ID, members)
	}
	return members[i].ID
}

// lead makes a node the leader, and checks the cluster.
func (c *cluster) lead(n *launch.Node) {
	c.t.Helper()
	c.t.Logf("%s leads", n.ID)
	id := c.memberID(n)
	await.True(c.t, n.ID+" to lead", func() bool {
		status, err := c.client.TransferLeadership(c.t.Context(), id)
		return err == nil && status.Leader != nil && status.Leader.ID == id
	})
	c.check()
}

// checkSentinel checks that n names the leader as master.
func (c *cluster) checkSentinel(n, leader *launch.Node) {
	c.t.Helper()
	sentinel := redis.NewSentinelClient(&redis.Options{Addr: n.RedisAddr})
	defer func() { _ = sentinel.Close() }()
	await.True(c.t, n.ID+" to name a master while "+leader.ID+" leads", func() bool {
		status, err := c.client.TransferLeadership(c.t.Context(), leader.ID) // a busy machine causes elections
		if err != nil || status.Leader == nil || status.Leader.ID != leader.ID {
			return false
		}
		master, _ := sentinel.GetMasterAddrByName(c.t.Context(), "any").Result()
		return strings.Join(master, ":") == leader.RedisAddr
	})
}

// check changes a counter through each node, repeats the change through the next one, and reads the
// counter through the one after that. It writes and repeats all other kinds of changes in the same
// way. Then it compares the states of all nodes.
func (c *cluster) check() {
	c.t.Helper()
	for i := range c.direct {
		node := func(next int) *client.Client { return c.direct[(i+next)%len(c.direct)] }
		key := client.IdempotencyKey(node(0).NewIdempotencyKey())
		change := func(through *client.Client) counter.Result {
			result, err := through.Increase(c.t.Context(), "direct", map[string]int64{"changes": 1}, key)
			if err != nil {
				c.t.Fatal(err)
			}
			return result
		}
		first, second := change(node(0)), change(node(1))
		reading, err := node(2).Get(c.t.Context(), "direct")
		if err != nil {
			c.t.Fatal(err)
		}
		if !second.Replayed || second.Revision != first.Revision || !slices.Equal(reading.Counters, first.Outcomes[0].Counters) {
			c.t.Errorf("a change through n%d gave %+v, its retry %+v, and a read %+v", i+1, first, second, reading)
		}
		// One node leads, so its own replies are compared with forwarded ones.
		c.writes++
		group := fmt.Sprint("check", c.writes)
		c.retry(node(1), c.write(node(0), group))
		c.writeRedis(c.nodes[i], group)
		c.wantDatabases(c.nodes[(i+1)%len(c.nodes)], group)
	}
	c.load.Lock()
	defer c.load.Unlock()
	c.awaitSameState()
}

func (c *cluster) awaitSameState() {
	c.t.Helper()
	await.True(c.t, "all nodes to have applied the same entries", func() bool {
		members := c.status().Members
		for _, m := range members {
			if !m.Reachable || m.StateHash == nil || m.AppliedIndex != members[0].LastIndex || m.StateHash.Index != m.AppliedIndex {
				return false
			}
			if m.StateHash.Hash != members[0].StateHash.Hash {
				c.t.Fatalf("the states of the nodes differ: %+v", members)
			}
		}
		return true
	})
}

func operationsOfLevel1() []counter.Operation {
	counters := []counter.Counter{{Key: "a", Value: 1}, {Key: "b", Value: -2}, {Key: "c", Value: 3}}
	return []counter.Operation{
		{Kind: counter.Set, Group: "kinds", Counters: counters},
		{Kind: counter.Increase, Group: "kinds", Counters: counters},
		{Kind: counter.Decrease, Group: "kinds", Counters: counters[:2]},
		{Kind: counter.Delete, Group: "kinds", Keys: []string{"a", "d"}},
		{Kind: counter.Set, Group: "deleted", Counters: counters},
		{Kind: counter.Delete, Group: "deleted", All: true},
	}
}

// wantRefused starts an earlier build after the cluster uses a higher level.
func (c *cluster) wantRefused(n *launch.Node, build string) {
	c.t.Helper()
	c.stop(n)
	before := c.files(n)
	c.start(n, build)
	exit, err := n.Process.Wait(callTimeout)
	if err != nil || exit.Code == 0 || !strings.Contains(exit.Output, "upgrade this node first") {
		c.t.Errorf("the earlier build, after the level has risen: %v, %v\n%s", exit, err, exit.Output)
	}
	if !maps.Equal(c.files(n), before) {
		c.t.Errorf("the earlier build has changed the data of %s", n.ID)
	}
}

// files returns the content of all files in a node's data directory. The lock is not data.
func (c *cluster) files(n *launch.Node) map[string]string {
	files := map[string]string{}
	err := filepath.WalkDir(n.DataDir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || entry.Name() == "LOCK" {
			return err
		}
		content, err := os.ReadFile(path)
		files[path] = string(content)
		return err
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return files
}

// counted is a group that one goroutine changes, so the value after each change is known.
type counted struct {
	group    string
	changes  atomic.Int64 // that were acknowledged
	observed atomic.Int64 // value in the last event
}

// startLoad changes groups and watches them until stop is called. stop waits for the last event.
func (c *cluster) startLoad() (stop func()) {
	const groups = 3
	var load, watch sync.WaitGroup
	var ending atomic.Bool
	ctx, cancel := context.WithCancel(c.t.Context())
	byName := map[string]*counted{}
	var selections []client.Selection
	for i := range groups {
		g := &counted{group: fmt.Sprint("group", i)}
		byName[g.group] = g
		selections = append(selections, client.Selection{Group: g.group})
		load.Go(func() { c.count(g, &ending) })
	}
	watch.Go(func() { c.watch(ctx, selections, byName) })
	return func() {
		ending.Store(true)
		load.Wait()
		for _, g := range byName {
			await.True(c.t, "the last event of "+g.group, func() bool { return g.observed.Load() == g.changes.Load() })
			c.t.Logf("%s: %d changes", g.group, g.changes.Load())
		}
		cancel()
		watch.Wait()
	}
}

// count increases a counter, repeats an earlier change, and reads the counter, again and again.
func (c *cluster) count(g *counted, ending *atomic.Bool) {
	calls := c.connect(g.group, []string{c.nodes[0].URL(), c.nodes[1].URL(), c.nodes[2].URL()})
	var keys []string
	random := rand.New(rand.NewPCG(1, 2))
	increase := func(number int) bool {
		result, err := calls.Increase(c.t.Context(), g.group, map[string]int64{"n": 1}, client.IdempotencyKey(keys[number]))
		if err != nil || result.Outcomes[0].Counters[0].Value != int64(number+1) {
			c.t.Errorf("change %d of %s, of %d: %+v, %v", number+1, g.group, len(keys), result, err)
			return false
		}
		return true
	}
	for !ending.Load() {
		c.load.RLock()
		keys = append(keys, calls.NewIdempotencyKey())
		ok := increase(len(keys)-1) && increase(random.IntN(len(keys)))
		g.changes.Store(int64(len(keys)))
		reading, err := calls.Get(c.t.Context(), g.group)
		c.load.RUnlock()
		if !ok {
			return
		}
		if err != nil || reading.Counters[0].Value != int64(len(keys)) {
			c.t.Errorf("%s after %d changes: %+v, %v", g.group, len(keys), reading, err)
			return
		}
	}
}

// watch checks that the events have every value once and in order.
func (c *cluster) watch(ctx context.Context, selections []client.Selection, groups map[string]*counted) {
	for event, err := range c.client.WatchGroups(ctx, selections) {
		if err != nil {
			if ctx.Err() == nil {
				c.t.Errorf("watch: %v", err)
			}
			return
		}
		g := groups[event.Group]
		last, value := g.observed.Load(), event.Value
		if event.Reset != nil { // the node that was watched has restarted
			value = last
			for _, n := range event.Reset.Counters {
				value = n.Value
			}
		}
		if value < last || event.Reset == nil && value != last+1 {
			c.t.Errorf("%s: %d was followed by %+v", g.group, last, event)
		}
		g.observed.Store(value)
	}
}
