package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// filesWith returns the files below dir that contain a text. It skips the history, which a purge leaves
// as it is.
func filesWith(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	files := os.DirFS(dir)
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if name == "history" {
			return fs.SkipDir
		}
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, name)
		if bytes.Contains(data, []byte(text)) {
			found = append(found, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// hasSnapshotsAfter reports whether a node has two snapshots, which both end after a revision.
func hasSnapshotsAfter(n *launch.Node, revision uint64) bool {
	entries, _ := os.ReadDir(filepath.Join(n.DataDir, "snapshots"))
	entries = slices.DeleteFunc(entries, func(entry fs.DirEntry) bool { return strings.HasSuffix(entry.Name(), ".tmp") })
	return len(entries) == 2 && !slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		var term, index uint64
		_, err := fmt.Sscanf(entry.Name(), "%d-%d-", &term, &index)
		return err != nil || index <= revision
	})
}

// TestDocumentedPurge follows "Purge a name from the nodes" in docs/operating/security.md.
func TestDocumentedPurge(t *testing.T) {
	need.Slow(t)
	page, err := os.ReadFile("../../docs/operating/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, steps, _ := strings.Cut(string(page), "### Purge a name from the nodes")
	blocks := regexp.MustCompile("(?ms)^   ```\\w+\n(.*?)^   ```").FindAllStringSubmatch(steps, -1)
	if len(blocks) != 3 {
		t.Fatalf("the steps have %d blocks, want 3", len(blocks))
	}
	shortLog, write, usual := blocks[0][1], strings.TrimPrefix(strings.TrimSpace(blocks[1][1]), "tally "), blocks[2][1]

	for name, stores := range map[string]*strings.Replacer{"wal": strings.NewReplacer(), "boltdb": strings.NewReplacer("wal", "boltdb", "boltdb", "wal")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			purge(t, stores.Replace(shortLog), write, stores.Replace(usual))
		})
	}
}

func purge(t *testing.T, shortLog, write, usual string) {
	const user = "zoe-to-be-forgotten"
	dir := t.TempDir()
	config := filepath.Join(dir, "tally.yaml")
	nodes, err := launch.Nodes(dir, 3, 0, os.Args[0], "serve", "--config", config)
	if err != nil {
		t.Fatal(err)
	}
	configure := func(settings string) {
		if err := os.WriteFile(config, []byte(settings), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const quickly = "   snapshot-interval: 20ms\n"
	configure(usual + quickly + "   snapshot-threshold: 1\n") // so that snapshots have the name too
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.URL())
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = n.Kill() }()
	}
	for _, n := range nodes {
		if err := n.AwaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	tally := func(line string) string {
		t.Helper()
		return mustRun(t, "", append([]string{"--timeout", "1m", "-e", strings.Join(urls, ",")}, strings.Fields(line)...)...)
	}
	restart := func(settings string) {
		t.Helper()
		configure(settings)
		for _, n := range nodes {
			if _, err := n.Process.End(syscall.SIGTERM, time.Minute); err != nil {
				t.Fatal(err)
			}
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
			if err := n.AwaitReady(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	awaitSnapshots := func() {
		t.Helper()
		var noted struct{ Revision uint64 }
		if err := json.Unmarshal([]byte(tally(write)), &noted); err != nil || noted.Revision == 0 {
			t.Fatalf("%s prints no revision: %v", write, err)
		}
		await.True(t, "two new snapshots on every node", func() bool {
			if !slices.ContainsFunc(nodes, func(n *launch.Node) bool { return !hasSnapshotsAfter(n, noted.Revision) }) {
				return true
			}
			tally(write)
			return false
		})
	}

	tally("contribute post bob likes")
	tally("contribute post " + user + " likes --user " + user + " --idempotency-key like-of-" + user)
	tally("increase post views --user " + user + " --once view-of-" + user)
	tally("increase wallet:" + user + " coins=5")
	tally("set post seen-by-" + user + "=1")
	awaitSnapshots()
	tally("withdraw --all " + user)
	tally("delete wallet:" + user + " coins")
	tally("delete post seen-by-" + user)

	restart(shortLog + quickly)
	awaitSnapshots()
	restart(usual)
	for _, n := range nodes {
		if found := filesWith(t, n.DataDir, user); found != nil {
			t.Errorf("%s still has the name in %v", n.ID, found)
		}
		if filesWith(t, n.DataDir, "bob") == nil {
			t.Errorf("the search does not find the name of a remaining user on %s", n.ID)
		}
	}
	if got := strings.Join(strings.Fields(tally("get post")), " "); got != "likes 1 views 1" {
		t.Errorf("the counters are %q", got)
	}
}
