// Package examples has small programs that use a cluster.
package examples

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/need"
	"tally/internal/testkit/recipetest"
)

// timeout is long, so that a busy machine does not fail the test.
const timeout = 5 * time.Minute

// TestExamples runs each example on three nodes. It kills the leader when a third of the work is
// done. The example live needs a browser, so its test is in sdk/js/test/live.
func TestExamples(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	c := openCluster(ctx, t)
	t.Run("quota", func(t *testing.T) { testQuota(ctx, t, c) })
	t.Run("usage", func(t *testing.T) { testUsage(ctx, t, c) })
}

// workers is how many processes of an example run at the same time.
const workers = 4

func testQuota(ctx context.Context, t *testing.T, c *cluster) {
	needPython(t)
	const quota = 1000
	// The watcher begins on the leader, which is killed.
	watching, stop := context.WithCancel(ctx)
	defer stop()
	watcher := recipetest.Start(watching, t, interpreter, append([]string{"quota.py", "--watch", "/customer/42", c.leader(ctx).URL}, c.urls...)...)
	if first := watcher(""); first != "0" { // it ignores its input
		t.Fatalf("the watcher begins with %q", first)
	}
	var calls, allowed atomic.Int64
	inParallel(func() {
		ask := recipetest.Start(ctx, t, interpreter, append([]string{"quota.py"}, c.urls...)...)
		if answer := ask("call .."); !strings.Contains(answer, "invalid_group") {
			t.Errorf("the answer to a permanent error is %q", answer)
		}
		for {
			call := fmt.Sprint("call /customer/42 call-", calls.Add(1))
			switch answer := ask(call); answer {
			case "allowed":
				if again := ask(call); again != answer {
					t.Errorf("the answer to %q is %q the second time", call, again)
				}
				if allowed.Add(1) == quota/3 {
					c.killLeader(ctx)
				}
			case "refused":
				return
			default:
				t.Errorf("the answer is %q", answer)
				return
			}
		}
	})
	if allowed.Load() != quota {
		t.Fatalf("%d calls were allowed, not %d", allowed.Load(), quota)
	}
	for want := 1; want <= quota; want++ {
		if line := watcher(""); line != fmt.Sprint(want) {
			t.Fatalf("the watcher printed %q instead of %d", line, want)
		}
	}
	c.restart(ctx)
}

// interpreter is a Python that has urllib3.
const interpreter = "newest-python"

// needPython lets the programs of a test import the client of this checkout.
func needPython(t *testing.T) {
	need.Program(t, interpreter)
	t.Setenv("PYTHONPATH", "../sdk/python")
	t.Setenv("PYTHONDONTWRITEBYTECODE", "1")
}

func TestQuotaNeedsURLs(t *testing.T) {
	needPython(t)
	output, err := exec.CommandContext(t.Context(), interpreter, "quota.py", "127.0.0.1:1").CombinedOutput()
	if err == nil || !strings.Contains(string(output), "as a URL") {
		t.Errorf("%v: %s", err, output)
	}
}

func TestQuotaWithAToken(t *testing.T) {
	needPython(t)
	dir, tally := t.TempDir(), need.Tally(t)
	secret := filepath.Join(dir, "secret")
	nodes, err := launch.Nodes(dir, 1, 0, tally, "serve", "--identity", "jwt", "--jwt-secret-file", secret)
	if err := errors.Join(err, os.WriteFile(secret, []byte("a secret of at least 32 characters"), 0o600)); err != nil {
		t.Fatal(err)
	}
	n := nodes[0]
	t.Cleanup(func() { _ = n.Kill() }) // it may not have started
	token, err := exec.CommandContext(t.Context(), tally, "token", "--secret-file", secret, "--user", "meter", "--role", "service").Output()
	if err := errors.Join(err, n.Start(), n.AwaitReady(t.Context())); err != nil {
		t.Fatal(err)
	}
	if output := runQuota(t, n.URL(), "", "call acme a\n"); !strings.Contains(output, "unauthenticated") {
		t.Errorf("without a token: %s", output)
	}
	if output := runQuota(t, n.URL(), string(token), "call acme a\ncall acme a\n"); output != "allowed\nallowed\n" {
		t.Errorf("with a token: %s", output)
	}
}

// runQuota returns what quota.py prints for the input.
func runQuota(t *testing.T, url, token, input string) string {
	cmd := exec.CommandContext(t.Context(), interpreter, "quota.py", url)
	cmd.Env, cmd.Stdin = append(os.Environ(), "TALLY_TOKEN="+token), strings.NewReader(input)
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v: %s", err, output)
	}
	return string(output)
}

func inParallel(work func()) {
	var running sync.WaitGroup
	for range workers {
		running.Go(work)
	}
	running.Wait()
}

// cluster has three nodes.
type cluster struct {
	t      *testing.T
	dir    string // with the program
	nodes  []*launch.Node
	urls   []string
	client *client.Client
	killed *launch.Node
}

// newCluster returns a cluster whose nodes were not started yet.
func newCluster(ctx context.Context, t *testing.T) *cluster {
	c := &cluster{t: t, dir: t.TempDir()}
	if err := os.Symlink(need.Tally(t), filepath.Join(c.dir, "tally")); err != nil {
		t.Fatal(err)
	}
	var err error
	c.nodes, err = launch.Nodes(c.dir, 3, 0, filepath.Join(c.dir, "tally"), "serve")
	c.check(err)
	for _, n := range c.nodes {
		n.Command = append(n.Command, "--redis-addr", n.RedisAddr)
		t.Cleanup(func() { c.check(n.Kill()) })
	}
	return c
}

func openCluster(ctx context.Context, t *testing.T) *cluster {
	c := newCluster(ctx, t)
	for _, n := range c.nodes {
		c.check(n.Start())
		c.urls = append(c.urls, n.URL())
	}
	for _, n := range c.nodes {
		c.check(n.AwaitReady(ctx))
	}
	var err error
	c.client, err = client.New(c.urls, client.WithTimeout(timeout))
	c.check(err)
	t.Cleanup(func() { c.check(c.client.Close()) })
	return c
}

func (c *cluster) check(err error) {
	if err != nil {
		c.t.Error(err)
	}
}

// leader waits for a leader, because a busy machine causes elections.
func (c *cluster) leader(ctx context.Context) counter.Leader {
	for {
		status, err := c.client.Cluster(ctx)
		if c.check(err); err != nil {
			return counter.Leader{}
		}
		if status.Leader != nil {
			return *status.Leader
		}
	}
}

func (c *cluster) killLeader(ctx context.Context) {
	leader := c.leader(ctx)
	for _, n := range c.nodes {
		if n.ID == leader.ID {
			c.killed = n
			c.check(n.Kill())
		}
	}
}

// restart starts the node that was killed.
func (c *cluster) restart(ctx context.Context) {
	if c.killed == nil {
		c.t.Error("no leader was killed")
		return
	}
	c.check(c.killed.Start())
	c.check(c.killed.AwaitReady(ctx))
	c.killed = nil
}

// insist makes ask repeat a command after an error. During an outage, calls can fail.
func insist(t *testing.T, ask func(string) string) func(string) string {
	return func(command string) (answer string) {
		for range 20 {
			if answer = ask(command); !strings.HasPrefix(answer, "error") {
				return answer
			}
		}
		t.Errorf("%s: %s", command, answer)
		return answer
	}
}
