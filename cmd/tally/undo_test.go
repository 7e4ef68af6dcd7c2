package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/await"
	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
	"tally/server"
	"tally/server/servertest"
)

// post is the model of a group. It knows nothing of the delete.
type post struct {
	group string
	views int64
	votes map[string]string // by user
}

func (p *post) visit(random *rand.Rand) []counter.Operation {
	choices := []string{"yes", "no"}
	user, choice := fmt.Sprint("u", random.IntN(4)), choices[random.IntN(2)]
	p.views++
	p.votes[user] = choice
	return []counter.Operation{
		{Kind: counter.Increase, Group: p.group, Counters: []counter.Counter{{Key: "views", Value: 1}}},
		{Kind: counter.Contribute, Group: p.group, Contributor: user, Counters: []counter.Counter{{Key: choice, Value: 1}}, Exclusive: choices},
	}
}

// archivedNode is a node with an archive, and the operator's shell beside it.
type archivedNode struct {
	calls       *client.Client
	logPath     string
	shell       func(commands string)
	awaitUpload func()
}

func startArchivedNode(t *testing.T) archivedNode {
	need.Slow(t)
	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	node := servertest.Start(t, func(c *server.Config) {
		c.BackupTo, c.BackupInterval = filepath.Join(dir, "archive"), 100*time.Millisecond
		c.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
	})
	calls := node.Client()
	shell := func(commands string) {
		cmd := exec.CommandContext(t.Context(), "sh", "-euc", commands) // TestMain puts tally into PATH
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "ARCHIVE=archive", "TALLY_TIMEOUT=1m", "TALLY_ENDPOINTS="+node.URL())
		if output, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", commands, err, output)
		}
	}
	awaitUpload := func() {
		now, err := calls.Increase(t.Context(), "other", map[string]int64{"n": 1})
		if err != nil {
			t.Fatal(err)
		}
		await.True(t, "the upload", func() bool {
			status, err := calls.Cluster(t.Context())
			return err == nil && status.Archive.Revision >= now.Revision
		})
	}
	return archivedNode{calls: calls, logPath: log.Name(), shell: shell, awaitUpload: awaitUpload}
}

// TestUndoDeletedCounter follows the manual after the delete of one counter that has contributions.
func TestUndoDeletedCounter(t *testing.T) {
	node := startArchivedNode(t)
	like := func(group string, users ...string) {
		for _, user := range users {
			if _, err := node.calls.Contribute(t.Context(), group, user, map[string]int64{"likes": 1}); err != nil {
				t.Fatal(err)
			}
		}
	}
	like("post:1", "ann", "007", "Иван")
	like("post:10", "ann")
	node.shell("tally increase post:1 likes=100 views=800 && tally increase post:10 likes=5")
	node.awaitUpload()
	deleted, err := node.calls.Delete(t.Context(), "post:1", "likes")
	if err != nil {
		t.Fatal(err)
	}
	like("post:1", "007", "bob")
	node.awaitUpload()

	recipe := strings.Join(manual.Blocks(t, "../../docs/operating/backup.md", "Correct a wrong value", "bash"), "")
	recipe = strings.Replace(recipe, "--until 20", fmt.Sprint("--until ", deleted.Revision-1), 1)
	node.shell(recipe + recipe)
	like("post:1", "ann", "007", "Иван")

	for group, want := range map[string][2]int64{"post:1": {104, 800}, "post:10": {6, 0}} {
		reading, err := node.calls.Get(t.Context(), group)
		if got := [2]int64{reading.Value("likes"), reading.Value("views")}; err != nil || got != want {
			t.Errorf("%s has the likes and views %v, want %v: %v", group, got, want, err)
		}
	}
}

// TestUndoUnderTraffic deletes a prefix in several steps while visitors count, and follows the manual.
func TestUndoUnderTraffic(t *testing.T) {
	node := startArchivedNode(t)
	posts, stop := startVisitors(t, node.calls)
	defer stop()
	node.awaitUpload()
	node.shell("tally delete --prefix post:")
	node.awaitUpload()
	steps := findInFile(t, node.logPath, `action=delete-groups .* revision=(\d+)`)
	if len(steps) < 2 {
		t.Fatalf("the delete took %d steps", len(steps))
	}
	recipe := strings.Join(manual.Blocks(t, "../../docs/operating/backup.md", "Undo a mistake", "sh"), "")
	node.shell(fmt.Sprintf("FIRST=%s LAST=%s\n%s%[3]s", steps[0][1], steps[len(steps)-1][1], recipe))
	stop()

	for _, p := range posts {
		reading, err := node.calls.Get(t.Context(), p.group)
		missing := map[string]int64{"views": p.views}
		for _, choice := range p.votes {
			missing[choice]++
		}
		for _, c := range reading.Counters {
			missing[c.Key] -= c.Value
		}
		if err != nil || missing["views"] != 0 || missing["yes"] != 0 || missing["no"] != 0 {
			t.Fatalf("%+v has %v: %v", p, reading.Counters, err)
		}
	}
}

// startVisitors visits each post once, and then random ones until stop is called.
func startVisitors(t *testing.T, calls *client.Client) (posts []*post, stop func()) {
	random := rand.New(rand.NewPCG(1, 1))
	visit := func(p *post) {
		if _, err := calls.Batch(t.Context(), p.visit(random)); err != nil {
			t.Error(err)
		}
	}
	for i := range 1200 {
		posts = append(posts, &post{group: fmt.Sprint("post:", i), votes: map[string]string{}})
		visit(posts[i])
	}
	var stopped atomic.Bool
	var visiting sync.WaitGroup
	visiting.Go(func() {
		for !stopped.Load() {
			visit(posts[random.IntN(len(posts))])
		}
	})
	return posts, func() {
		stopped.Store(true)
		visiting.Wait()
	}
}

func findInFile(t *testing.T, path, pattern string) [][]string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)
}
