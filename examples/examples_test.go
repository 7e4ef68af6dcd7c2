// Package examples has small programs that use a cluster.
package examples

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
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
)

// timeout is long, so that a busy machine does not fail the test.
const timeout = 5 * time.Minute

// TestExamples runs each example on three nodes. It kills the leader when a third of the work is
// done. The example live needs a browser, so its test is in sdk/js/test/live.
func TestExamples(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	c := openCluster(ctx, t)
	t.Run("seats", func(t *testing.T) { testSeats(ctx, t, c) })
	t.Run("quota", func(t *testing.T) { testQuota(ctx, t, c) })
}

// workers is how many processes of an example run at the same time.
const workers = 4

func testSeats(ctx context.Context, t *testing.T, c *cluster) {
	const seats = 100 // set by the example
	var orders, sold atomic.Int64
	// sell sells seats until there are no more. Every fifth customer does not pay, and the others
	// send everything twice.
	sell := func() {
		p := start(ctx, t, filepath.Join(c.dir, "seats"), c.urls...)
		if answer := p.ask("reserve"); !strings.Contains(answer, "reserve ORDER") {
			t.Errorf("the answer to an incomplete command is %q", answer)
		}
		for order := orders.Add(1); order < 10*seats && p.do(fmt.Sprint("reserve ", order)); order = orders.Add(1) {
			if order%5 == 0 {
				p.do(fmt.Sprint("cancel ", order))
			} else if p.do(fmt.Sprint("pay ", order)) && sold.Add(1) == seats/3 {
				c.killLeader(ctx)
			}
			if order%5 != 0 && !(p.do(fmt.Sprint("reserve ", order)) && p.do(fmt.Sprint("pay ", order))) {
				t.Errorf("the order %d cannot be repeated", order)
			}
		}
	}
	inParallel(sell)
	sell() // seats that were cancelled when the others had ended
	if sold.Load() != seats {
		t.Errorf("%d seats were sold, not %d", sold.Load(), seats)
	}
	c.restart(ctx)
}

func testQuota(ctx context.Context, t *testing.T, c *cluster) {
	need.Program(t, "python3")
	const quota = 1000
	// The watcher begins on the leader, which is killed.
	watching, stop := context.WithCancel(ctx)
	defer stop()
	watcher := start(watching, t, "python3", append([]string{"quota.py", "--watch", "/customer/42", c.leader(ctx).URL}, c.urls...)...)
	watcher.await("0")
	var calls, allowed atomic.Int64
	inParallel(func() {
		p := start(ctx, t, "python3", append([]string{"quota.py"}, c.urls...)...)
		if answer := p.ask(".."); !strings.Contains(answer, "invalid_group") {
			t.Errorf("the answer to a permanent error is %q", answer)
		}
		for {
			call := fmt.Sprint("/customer/42 call-", calls.Add(1))
			switch answer := p.ask(call); answer {
			case "allowed":
				if again := p.ask(call); again != answer {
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
		if line, err := watcher.lines.ReadString('\n'); line != fmt.Sprintln(want) {
			t.Fatalf("the watcher printed %q instead of %d: %v", line, want, err)
		}
	}
	c.restart(ctx)
}

// TestQuotaFollowsTheRules answers the attempts of one call of quota.py from a script.
func TestQuotaFollowsTheRules(t *testing.T) {
	need.Program(t, "python3")
	const (
		proxy     = "<h1>Bad Gateway</h1>"
		forbidden = `{"code":"forbidden","definite":true}`
		repeated  = `{"code":"already_applied","definite":true,"revision":7}`
		full      = `{"code":"out_of_bounds","definite":true,"revision":7}`
	)
	for _, test := range []struct {
		errors   []string // a success follows them
		want     string
		attempts int
	}{
		{[]string{forbidden}, "error: ('forbidden'", 1},
		{[]string{proxy, forbidden}, "allowed", 3},
		{[]string{proxy, full}, "refused", 2},
		{[]string{proxy, repeated}, "allowed", 2},
	} {
		bodies := make(chan string, 10)
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			bodies <- string(body)
			if attempt := len(bodies); attempt <= len(test.errors) {
				http.Error(w, test.errors[attempt-1], http.StatusBadGateway)
			} else {
				fmt.Fprint(w, `{"results":[]}`)
			}
		}))
		output := runQuota(t, node.URL, "", "acme\n") // it makes an ID itself
		node.Close()
		close(bodies)
		if !strings.Contains(output, test.want) || len(bodies) != test.attempts {
			t.Errorf("after %q and %d attempts: %s", test.errors, len(bodies), output)
		}
		first := <-bodies
		for body := range bodies {
			if body != first || !strings.Contains(body, `"op": "once"`) {
				t.Errorf("after %q, the request %s follows %s", test.errors, body, first)
			}
		}
	}
}

func TestQuotaNeedsURLs(t *testing.T) {
	need.Program(t, "python3")
	output, err := exec.CommandContext(t.Context(), "python3", "quota.py", "127.0.0.1:1").CombinedOutput()
	if err == nil || !strings.Contains(string(output), "as a URL") {
		t.Errorf("%v: %s", err, output)
	}
}

func TestQuotaWithAToken(t *testing.T) {
	need.Program(t, "python3")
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
	if output := runQuota(t, n.URL(), "", "acme a\n"); !strings.Contains(output, "unauthenticated") {
		t.Errorf("without a token: %s", output)
	}
	if output := runQuota(t, n.URL(), string(token), "acme a\nacme a\n"); output != "allowed\nallowed\n" {
		t.Errorf("with a token: %s", output)
	}
}

// runQuota returns what quota.py prints for the input.
func runQuota(t *testing.T, url, token, input string) string {
	cmd := exec.CommandContext(t.Context(), "python3", "quota.py", url)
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
	dir    string // with the programs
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
	build := exec.CommandContext(ctx, "go", "build", "-o", c.dir, "./seats")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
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

// program is an example that answers each line with a line.
type program struct {
	t     *testing.T
	in    io.Writer
	lines *bufio.Reader
}

func start(ctx context.Context, t *testing.T, name string, args ...string) *program {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	if err := errors.Join(err, err2, cmd.Start()); err != nil {
		t.Error(err)
	}
	t.Cleanup(func() {
		// The program ends with its input, or was killed by ctx.
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	})
	return &program{t, in, bufio.NewReader(out)}
}

// do repeats a command until it is done, and reports whether the cluster has allowed it. During an
// outage, calls can fail.
func (p *program) do(command string) bool {
	for !p.t.Failed() {
		switch answer := p.ask(command); {
		case answer == "done":
			return true
		case strings.Contains(answer, "out_of_bounds"):
			return false
		}
	}
	return false
}

// await reads until the program prints a line.
func (p *program) await(line string) {
	for read := ""; read != line+"\n"; {
		var err error
		if read, err = p.lines.ReadString('\n'); err != nil {
			p.t.Fatalf("waiting for %q: %v", line, err)
		}
	}
}

// ask returns the answer to a line. It is empty if the program has ended.
func (p *program) ask(line string) string {
	if _, err := fmt.Fprintln(p.in, line); err != nil {
		p.t.Error(err)
	}
	answer, err := p.lines.ReadString('\n')
	if err != nil {
		p.t.Error(err)
	}
	return strings.TrimSpace(answer)
}
