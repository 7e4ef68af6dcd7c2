//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/await"
)

// changesOfLevel9 stores IDs with their group, and each refusal of the laws for shares.
func changesOfLevel9(group string) []change {
	group += "-laws"
	return []change{
		{operations: []counter.Operation{
			client.OpOnce(group, "payment", time.Hour), holdSeats(group, "order", "boxes", time.Hour), client.OpConfirmHold(group, "order"),
			holdSeats(group, "cart", "stalls", time.Hour), holdSeats(group, "cart", "balcony", time.Hour),
		}},
		{refusal: counter.HoldConfirmed, operations: []counter.Operation{client.OpReleaseHold(group, "order")}},
		{refusal: counter.CounterInUse, operations: []counter.Operation{client.OpDelete(group, "stalls")}},
		{refusal: counter.OutOfBounds, operations: []counter.Operation{sellOne(group, "stalls")}},
	}
}

func sellOne(group, key string) counter.Operation {
	return client.OpDecrease(group, map[string]int64{key: 1}, client.Min(0))
}

// TestRiseToLevel9 upgrades a cluster of level 8 with open holds, raises its level under load, and
// restores it from an archive with the entries of both levels.
func TestRiseToLevel9(t *testing.T) {
	t.Parallel()
	releases, archive := allReleases(t), t.TempDir()
	release := releases[slices.IndexFunc(releases, func(build string) bool { return strings.HasPrefix(filepath.Base(build), "0.23.0-") })]
	// With a short log, a new leader would lack entries that the old one has not uploaded.
	c := startCluster(t, newNodes(t, release, "serve", "--backup-to", archive, "--backup-interval", "100ms"), "--trailing-logs", "100000")
	c.tally(release, "cluster", "level", "hold")
	c.awaitArchived()
	var changes []change
	send := func(refusal error, operations ...counter.Operation) {
		one := change{key: c.client.NewIdempotencyKey(), operations: operations, refusal: refusal}
		one.result = c.send(c.client, one)
		changes = append(changes, one)
	}
	// The levels differ in each of these steps, so a replay with the wrong rules would have another hash.
	shop := func(group string, inUse, confirmed, outOfBounds error) {
		send(nil, client.OpOnce(group, "payment", time.Hour), holdSeats(group, "order", "boxes", time.Hour), client.OpConfirmHold(group, "order"))
		send(confirmed, client.OpReleaseHold(group, "order"))
		send(nil, holdSeats(group, "cart", "stalls", time.Hour), holdSeats(group, "cart", "balcony", time.Hour), holdSeats(group, "cart", "standing", time.Hour))
		send(inUse, client.OpSet(group, map[string]int64{"stalls": 2}))
		send(outOfBounds, sellOne(group, "stalls"))
		send(inUse, client.OpDelete(group, "standing"))
	}
	shop("release", nil, nil, nil)
	for _, n := range c.nodes {
		c.stop(n)
	}
	for _, n := range c.nodes {
		c.start(n, *checkout)
	}
	for _, n := range c.nodes {
		c.awaitReady(n)
	}
	stopLoad := c.startLoad()
	c.check()
	shop("upgraded", nil, nil, nil)
	beforeRise := c.awaitArchived()

	c.tally(*checkout, "cluster", "level", "raise")
	await.True(t, "level 9", func() bool { return c.status().Level >= 9 })
	shop("checkout", counter.CounterInUse, counter.HoldConfirmed, counter.OutOfBounds)
	// The laws also cover the holds and the IDs that the release has stored.
	send(counter.OutOfBounds, sellOne("release", "balcony"))
	send(counter.HoldConfirmed, client.OpReleaseHold("release", "order"))
	send(counter.AlreadyApplied, client.OpOnce("release", "payment", time.Hour))
	send(nil, client.OpIncrease("release", map[string]int64{"balcony": 0}, client.TTL(time.Second)))
	await.True(t, "a held counter to expire", func() bool {
		got, err := c.client.Get(t.Context(), "release")
		return err == nil && fmt.Sprint(got.Counters) == "[{boxes 2} {stalls 1}]"
	})
	c.check()
	stopLoad()
	c.awaitArchived()
	c.awaitSameState()
	data := c.read()
	for _, n := range c.nodes {
		c.kill(n)
	}

	// Both commands compare the replayed states with the hashes that the cluster has recorded.
	n := c.nodes[0]
	n.DataDir, c.nodes = filepath.Join(t.TempDir(), "restored"), c.nodes[:1]
	c.tally(*checkout, "backup", "--check", archive)
	keepOldestBase(t, archive, beforeRise)
	c.tally(*checkout, "restore", archive, "--copy", "--node-id", n.ID, "--data-dir", n.DataDir)
	c.serve(*checkout, c.nodes)
	c.client = c.connect("all", []string{n.URL()}, client.WithoutDiscovery()) // of the new cluster
	for i := range data.Groups {
		data.Groups[i].ModRevision = lastSnapshot(n)
	}
	if got := c.read(); !reflect.DeepEqual(got, data) {
		t.Errorf("the restored data is\n%+v, want\n%+v", got, data)
	}
	c.retry(c.client, changes)
	send(counter.HoldConfirmed, holdSeats("checkout", "order", "boxes", time.Hour))
	send(nil, client.OpSettleHold("release", "cart", map[string]int64{"stalls": 2, "balcony": 1}))
}

// keepOldestBase makes a restore replay the archive's whole log, which must begin before a revision.
func keepOldestBase(t *testing.T, archive string, revision uint64) {
	t.Helper()
	bases, err := filepath.Glob(filepath.Join(archive, "*", "base-*"))
	if err != nil || len(bases) == 0 || filepath.Base(bases[0]) >= fmt.Sprintf("base-%016d", revision) {
		t.Fatalf("the base backups are %v, %v; want one before revision %d", bases, err, revision)
	}
	for _, base := range bases[1:] {
		if err := os.Remove(base); err != nil {
			t.Fatal(err)
		}
	}
}
