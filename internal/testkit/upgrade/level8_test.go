//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/await"
)

func holdSeats(group, id, key string, ttl time.Duration) counter.Operation {
	return client.OpIncrease(group, map[string]int64{key: 2}, client.Hold(id), client.TTL(ttl))
}

// changesOfLevel8 stores the ID of a confirmed hold, and each refusal of the rules for holds, set and keep.
func changesOfLevel8(group string) []change {
	group += "-shares"
	order := holdSeats(group, "order", "stalls", time.Hour)
	return []change{
		{operations: []counter.Operation{
			order, client.OpConfirmHold(group, "order"),
			holdSeats(group, "cart", "stalls", time.Hour), holdSeats(group, "cart", "balcony", 24*time.Hour),
			client.OpContribute(group, "ann", map[string]int64{"best": 2}),
		}},
		{refusal: counter.HoldConfirmed, operations: []counter.Operation{order}},
		{refusal: counter.CounterInUse, operations: []counter.Operation{client.OpSet(group, map[string]int64{"stalls": 30})}},
		{refusal: counter.CounterInUse, operations: []counter.Operation{client.OpSet(group, map[string]int64{"best": 0})}},
		{refusal: counter.InvalidRequest, operations: []counter.Operation{client.OpContribute(group, "ann", map[string]int64{"best": 0}, client.KeepLowest())}},
	}
}

// TestRiseToLevel8 upgrades a busy cluster whose holds have several deadlines, raises its level, and
// restores it from an archive with the entries of both levels.
func TestRiseToLevel8(t *testing.T) {
	t.Parallel()
	release, archive := newestRelease(t), t.TempDir()
	// With a short log, a new leader would lack entries that the old one has not uploaded.
	c := startCluster(t, newNodes(t, release, "serve", "--backup-to", archive, "--backup-interval", "100ms"), "--trailing-logs", "100000")
	c.tally(release, "cluster", "level", "hold")
	c.awaitArchived()
	stopLoad := c.startLoad()
	var changes []change
	send := func(refusal error, operations ...counter.Operation) {
		one := change{key: c.client.NewIdempotencyKey(), operations: operations, refusal: refusal}
		one.result = c.send(c.client, one)
		changes = append(changes, one)
	}
	// The levels differ in each of these steps, so a replay with the wrong rules would have another hash.
	shop := func(group string, late, reset error) {
		send(nil, holdSeats(group, "cart", "stalls", time.Hour))
		send(nil, holdSeats(group, "cart", "balcony", 2*time.Hour))
		send(nil, holdSeats(group, "order", "boxes", time.Hour), client.OpConfirmHold(group, "order"))
		send(late, holdSeats(group, "order", "boxes", time.Hour))
		send(reset, client.OpSet(group, map[string]int64{"stalls": 30}))
	}
	shop("release", nil, nil)
	for _, n := range c.nodes {
		c.run(n, *checkout)
		shop("after-"+n.ID, nil, nil)
	}
	beforeRise := c.awaitArchived()
	send(nil, holdSeats("partial", "cart", "stalls", 2*time.Second), holdSeats("partial", "cart", "balcony", time.Hour))

	c.tally(*checkout, "cluster", "level", "raise")
	await.True(t, "level 8", func() bool { return c.status().Level >= 8 })
	shop("checkout", counter.HoldConfirmed, counter.CounterInUse)
	send(nil, holdSeats("after-n1", "cart", "balcony", 3*time.Hour))
	for group, want := range map[string]int{"release": 2, "after-n1": 1, "checkout": 1} {
		if holds, err := c.client.GetHold(t.Context(), group, "cart"); err != nil || countDeadlines(holds) != want {
			t.Errorf("the cart of %s is %+v, %v; want %d deadlines", group, holds, err, want)
		}
	}
	await.True(t, "a part of an old hold to expire", func() bool {
		got, err := c.client.Get(t.Context(), "partial")
		return err == nil && fmt.Sprint(got.Counters) == "[{balcony 2} {stalls 0}]"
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
	c.tally(*checkout, "restore", archive, "--node-id", n.ID, "--data-dir", n.DataDir)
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

func countDeadlines(holds []counter.Hold) int {
	deadlines := map[int64]bool{}
	for _, h := range holds {
		deadlines[h.ExpiresMs] = true
	}
	return len(deadlines)
}
