//go:build upgrade

package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/await"
)

// hasLevel7 reports whether a build is 0.13.0 or later. Merges and claims came with that level.
func hasLevel7(t *testing.T, build string) bool {
	return strings.Contains(output(t, build, "import", "--help"), "--merge-id")
}

// changesOfLevel7 uses every form of a condition.
func changesOfLevel7(group string) []change {
	group += "-required"
	sell := client.OpIncrease(group, map[string]int64{"sold": 1})
	return []change{
		{operations: []counter.Operation{
			client.OpRequire(group, map[string]int64{"closed": 0}),
			client.OpRequireRevision(group, 0),
			sell,
			client.OpRequireKeys(group, []string{"sold"}, client.Min(1), client.Max(9)),
			client.OpRequireAll(group, client.OfUser("ann"), client.Max(0)),
		}},
		{refusal: counter.ConditionFailed, operations: []counter.Operation{
			client.OpRequire(group, map[string]int64{"sold": 2}),
			sell,
		}},
		// After this, only the stored answer can refuse a retry of the previous change.
		{operations: []counter.Operation{sell}},
	}
}

// merge adds views and a like to a group, if the build can merge.
func (c *cluster) merge(build, name string) {
	c.t.Helper()
	if hasLevel7(c.t, build) {
		c.tally(build, c.mergeArguments(build, name)...)
	}
}

func (c *cluster) mergeArguments(build, name string) []string {
	text := []byte("group,key,user,value\n")
	for _, row := range []string{"likes,,1", "likes,ann,1", "views,,10"} {
		text = fmt.Appendf(text, "merged-%s,%s\n", name, row)
	}
	file := filepath.Join(c.t.TempDir(), "merge.csv")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		c.t.Fatal(err)
	}
	arguments := []string{"import", "--merge", "--merge-id", "undo-" + name, file}
	if strings.Contains(output(c.t, build, "import", "--help"), "--exclusive") { // from 0.14.0 on
		arguments = append(arguments, "--exclusive", "likes")
	}
	if hasOneMerge(c.t, build) {
		arguments = append(arguments, "--sums", "views")
	}
	return arguments
}

// hasOneMerge reports whether a build is later than 0.24.0, so that a merge ID names one file.
func hasOneMerge(t *testing.T, build string) bool {
	return strings.Contains(output(t, build, "import", "--help"), "--if-missing")
}

// repeatMerge lets the checkout repeat a merge of a release. It must refuse a merge of 0.24.0 or earlier.
func (c *cluster) repeatMerge(release string, arguments ...string) {
	c.t.Helper()
	if hasOneMerge(c.t, release) {
		c.tally(*checkout, arguments...)
		return
	}
	text, err := exec.Command(*checkout, append(arguments, "--endpoints", c.nodes[0].HTTPAddr, "--timeout", callTimeout.String())...).CombinedOutput()
	if err == nil || !strings.Contains(string(text), "0.24.0 or earlier has merged") {
		c.t.Errorf("tally %q: got %v and %s", arguments, err, text)
	}
}

// wantMerged checks that the checkout recognizes the rows that a release has merged.
func (c *cluster) wantMerged(release string, names ...string) {
	c.t.Helper()
	if !hasLevel7(c.t, release) {
		return
	}
	for _, name := range names {
		group := "merged-" + name
		// Only the merge's IDs now keep the like from returning.
		c.send(c.client, change{
			key:        c.client.NewIdempotencyKey(),
			operations: []counter.Operation{client.OpWithdraw(group, "ann", "likes")},
		})
		c.repeatMerge(release, c.mergeArguments(*checkout, name)...)
		want := []counter.Counter{{Key: "likes"}, {Key: "views", Value: 10}}
		if got, err := c.client.Get(c.t.Context(), group); err != nil || !slices.Equal(got.Counters, want) {
			c.t.Errorf("after a repeated merge, %s has %v, %v; want %v", group, got.Counters, err, want)
		}
	}
}

// serveAlone starts a cluster of one node.
func serveAlone(t *testing.T, build string, n *launch.Node, flags ...string) *cluster {
	c := &cluster{t: t, nodes: []*launch.Node{n}}
	c.client = c.connect("writer", []string{n.URL()}, client.WithoutDiscovery())
	c.serve(build, c.nodes, flags...)
	return c
}

// TestEventsOfIDs reads the event of a deduplication ID from the history files of a release.
func TestEventsOfIDs(t *testing.T) {
	each(t, fullyTested(t), func(t *testing.T, release string) {
		if !hasLevel7(t, release) {
			return
		}
		n := newNodes(t)[0]
		flags := []string{"--history", "1h", "--snapshot-interval", "50ms", "--snapshot-threshold", "1"}
		c := serveAlone(t, release, n, flags...)
		payment := changesOfLevel6("shop")[0]
		payment.key = c.client.NewIdempotencyKey()
		revision := c.send(c.client, payment).Revision
		// Without a snapshot, the checkout would derive the event from the log.
		await.True(t, "a snapshot", func() bool { return lastSnapshot(n) >= revision })
		c.stop(n)

		c.serve(*checkout, c.nodes, flags...)
		event := output(t, *checkout, "watch", "--prefix", "shop", "--once", "--after", "0", "--count", "1",
			"-o", "json", "--endpoints", n.HTTPAddr, "--timeout", callTimeout.String())
		if !strings.Contains(event, `"id":"payment"`) {
			t.Errorf("the first event is %s", event)
		}
	})
}

// TestClaims starts a copy of a running node's volume with another build. The original must answer the
// copy's claim on the archive, and the copy must understand the answer.
func TestClaims(t *testing.T) {
	t.Parallel()
	release := newestRelease(t)
	t.Run("the release answers", func(t *testing.T) { testClaims(t, release, release, *checkout) })
	t.Run("the checkout answers", func(t *testing.T) { testClaims(t, release, *checkout, release) })
}

func testClaims(t *testing.T, release, originalBuild, copyBuild string) {
	t.Parallel()
	archive, nodes := t.TempDir(), newNodes(t)
	flags := []string{"--backup-to", archive, "--backup-interval", "100ms"}
	serveAlone(t, release, nodes[0]).stop(nodes[0]) // the cluster gets a level that both builds know
	original := serveAlone(t, originalBuild, nodes[0], flags...)
	original.awaitArchived()
	series := original.status().Archive.Series

	// The original is idle. So the copy has every archived entry, and only claims tell the two apart.
	nodes[1].ID, nodes[1].DataDir = nodes[0].ID, filepath.Join(t.TempDir(), "copy")
	if text, err := exec.Command("cp", "-Rp", nodes[0].DataDir, nodes[1].DataDir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	copied := serveAlone(t, copyBuild, nodes[1], flags...)
	copied.awaitArchived()
	original.awaitArchived()

	if kept, begun := original.status().Archive.Series, copied.status().Archive.Series; kept != series || begun == series {
		t.Errorf("the series was %s; now the original writes %s, and the copy %s", series, kept, begun)
	}
	if claims, _ := filepath.Glob(filepath.Join(archive, series, "claim-*")); len(claims) < 3 {
		t.Errorf("the claims are %q; want the original's, the copy's, and an answer", claims)
	}
}
