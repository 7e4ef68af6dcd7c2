//go:build upgrade

package upgrade

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/fsm"
	"tally/internal/testkit/await"
)

// changesOfLevel6 delivers a payment twice.
func changesOfLevel6(group string) []change {
	day := counter.Expiry{Rule: counter.ExpireAfter, Ms: (24 * time.Hour).Milliseconds()}
	payment := []counter.Operation{
		{Kind: counter.Once, Group: group + "-paid", ID: "payment", Expiry: day},
		{Kind: counter.Increase, Group: group + "-paid", Counters: []counter.Counter{{Key: "sold", Value: 2}}},
	}
	return []change{{operations: payment}, {operations: payment, refusal: counter.AlreadyApplied}}
}

// wantIDs checks that the cluster knows the IDs of once. New idempotency keys get no stored answers.
func (c *cluster) wantIDs(changes []change) {
	c.t.Helper()
	for _, change := range changes {
		if errors.Is(change.refusal, counter.AlreadyApplied) {
			change.key = c.client.NewIdempotencyKey()
			c.send(c.client, change)
		}
	}
}

// TestArchive continues the archive of a release, and restores the changes of both builds from it.
func TestArchive(t *testing.T) {
	t.Parallel()
	tested := 0
	for _, release := range fullyTested(t) {
		if strings.Contains(output(t, release, "serve", "--help"), "--backup-to") {
			tested++
			t.Run(filepath.Base(release), func(t *testing.T) { testArchive(t, release) })
		}
	}
	if tested == 0 {
		t.Error("no release has an archive")
	}
}

func testArchive(t *testing.T, release string) {
	archive, nodes := t.TempDir(), newNodes(t)[:1]
	n := nodes[0]
	c := &cluster{t: t, nodes: nodes}
	c.client = c.connect("writer", []string{n.URL()}, client.WithoutDiscovery())
	flags := []string{"--backup-to", archive, "--backup-interval", "100ms"}
	export := func(flags ...string) string {
		file := filepath.Join(t.TempDir(), "export.csv")
		c.tally(*checkout, append([]string{"export", "--contributions", file}, flags...)...)
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}

	c.serve(release, nodes, flags...)
	c.awaitArchived()
	changes := c.write(c.client, "release")
	revision, before := c.awaitArchived(), export()
	c.stop(n)

	c.serve(*checkout, nodes, flags...)
	c.tally(*checkout, "cluster", "level", "raise")
	await.True(t, "the level to rise", func() bool { return c.status().Level == int(fsm.HighestLevel) })
	changes = append(changes, c.write(c.client, "checkout")...)
	c.awaitArchived()
	after := export()
	c.stop(n)

	// These commands would refuse an archive with a second series.
	c.tally(*checkout, "backup", "--check", archive)
	if got := export("--from", archive, "--until", fmt.Sprint(revision)); got != before {
		t.Errorf("the last state of the release is\n%s\nwant\n%s", got, before)
	}
	n.DataDir = filepath.Join(t.TempDir(), "restored")
	c.tally(*checkout, "restore", archive, "--copy", "--node-id", n.ID, "--data-dir", n.DataDir)
	c.serve(*checkout, nodes)
	c.client = c.connect("writer", []string{n.URL()}, client.WithoutDiscovery()) // of the new cluster
	c.retry(c.client, changes)
	c.wantIDs(changes)
	if got := export(); got != after {
		t.Errorf("the restored state is\n%s\nwant\n%s", got, after)
	}
}

// awaitArchived makes a change, waits until the archive has it, and returns its revision.
func (c *cluster) awaitArchived() uint64 {
	c.t.Helper()
	result, err := c.client.Increase(c.t.Context(), "archived", map[string]int64{"n": 1})
	if err != nil {
		c.t.Fatal(err)
	}
	await.True(c.t, "the upload", func() bool { return c.status().Archive.Revision >= result.Revision })
	return result.Revision
}
