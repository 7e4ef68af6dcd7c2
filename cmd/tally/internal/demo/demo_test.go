package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"tally/cmd/internal/process"
	"tally/cmd/internal/serve"
	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// TestMain runs a node when the demo starts this program as "tally serve".
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		node := serve.Program{Environ: os.Environ(), Stdout: os.Stdout, Stderr: os.Stderr, Exit: os.Exit}
		os.Exit(node.Run(process.UntilSignal(), os.Args[2:]))
	}
	goleak.VerifyTestMain(m)
}

type fixture struct {
	*session
	t      *testing.T
	events *eventLog
}

func openSession(t *testing.T) *fixture {
	t.Helper()
	need.Slow(t)
	f := &fixture{t: t, events: new(eventLog)}
	var err error
	f.session, err = open(t.Context(), Config{TempDir: t.TempDir(), Log: f.events.add}, 200)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := f.close(); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(f.cluster.dir); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s was not removed: %v", f.cluster.dir, err)
		}
		if t.Failed() {
			t.Log(f.logged())
		}
	})
	return f
}

// logged returns all events, one per line.
func (f *fixture) logged() string {
	var text strings.Builder
	for _, e := range f.events.last(1000) {
		fmt.Fprintln(&text, e)
	}
	return text.String()
}

func (f *fixture) must(line string) {
	f.t.Helper()
	if err := f.run(f.t.Context(), line); err != nil {
		f.t.Fatalf("%s: %v", line, err)
	}
}

// more waits until the writers have made more changes.
func (f *fixture) more() {
	f.t.Helper()
	before := f.writers.progress().acknowledged
	await.True(f.t, "more acknowledged changes", func() bool { return f.writers.progress().acknowledged > before+50 })
}

// leader waits for a leader. On a busy machine, an election can begin at any time.
func (f *fixture) leader() (id string) {
	f.t.Helper()
	await.True(f.t, "a leader", func() bool { id = f.cluster.Leader(); return id != "" })
	return id
}

func (f *fixture) exact() {
	f.t.Helper()
	f.must("check")
	if p := f.writers.progress(); len(p.wrong) > 0 {
		f.t.Fatalf("wrong answers: %v", p.wrong)
	}
}

func TestCountsStayExactThroughKillsAndPauses(t *testing.T) {
	f := openSession(t)
	f.more()
	for range 2 {
		killed := f.leader()
		f.must("kill " + killed)
		f.more()
		if leader := f.cluster.Leader(); leader == killed {
			t.Fatalf("%s was killed and leads", leader)
		}
		f.exact()
		f.must("start")
		f.more()
	}
	paused := f.leader()
	f.must("pause " + paused)
	await.True(f.t, "another leader", func() bool { l := f.cluster.Leader(); return l != "" && l != paused })
	f.more()
	f.must("resume")
	f.more()
	f.exact()
	logged := f.logged()
	for _, want := range []string{" killed", " is the new leader, ", " after n", " has caught up, ", " paused", " resumed", "exact: "} {
		if !strings.Contains(logged, want) {
			t.Errorf("%q was not logged", want)
		}
	}
}

// TestChangesWaitForAMajority: one node of three acknowledges no change and loses none.
func TestChangesWaitForAMajority(t *testing.T) {
	f := openSession(t)
	f.more()
	f.must("kill n1")
	f.must("pause n2")
	await.True(f.t, "all writers to retry", func() bool { return f.writers.progress().retrying == len(writerKeys()) })
	before := f.writers.progress().acknowledged
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := f.writers.compare(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a check without a majority: %v", err)
	}
	if after := f.writers.progress().acknowledged; after != before {
		t.Errorf("%d changes were acknowledged by one node of three", after-before)
	}
	f.must("resume n2")
	f.more()
	f.must("start n1")
	f.exact()
}

func TestStartWaitsOnlyIfAMajorityRuns(t *testing.T) {
	f := openSession(t)
	for _, line := range []string{"kill n1", "kill n2", "kill n3", "start n1", "start n2"} {
		f.must(line)
	}
	for _, want := range []string{"n1 can catch up when a second node runs", "n2 has caught up, "} {
		if !strings.Contains(f.logged(), want) {
			t.Errorf("%q was not logged", want)
		}
	}
}

func TestLeadershipIsTransferred(t *testing.T) {
	f := openSession(t)
	to := "n1"
	if f.cluster.Leader() == to {
		to = "n2"
	}
	f.must("lead " + to)
	await.True(f.t, to+" to lead", func() bool { return f.cluster.Leader() == to })
	f.exact()
}

func TestMistakesAreExplained(t *testing.T) {
	f := openSession(t)
	for line, want := range map[string]string{
		"kill n9":   "use one of [n1 n2 n3]",
		"resume n1": "is running, not paused",
		"resume":    "no node is paused",
		"start n2":  "is running, not killed",
		"lead":      "name the new leader",
		"lead n9":   "use one of [n1 n2 n3]",
		"wait":      "wait 2s",
		"dance":     "use kill",
	} {
		if err := f.run(t.Context(), line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

func TestLeadershipIsNotTransferredToAStoppedNode(t *testing.T) {
	f := openSession(t)
	for _, line := range []string{"kill n3", "pause n3"} {
		f.must(line)
		err := f.run(t.Context(), "lead n3")
		if want := "n3 is " + strings.Fields(line)[0]; err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
		if line == "kill n3" {
			f.must("start n3")
		}
	}
	f.must("resume n3")
	f.exact()
}

// TestWrongCountsAreNoticed: to the demo, a change by another client looks like a change that was
// applied twice.
func TestWrongCountsAreNoticed(t *testing.T) {
	f := openSession(t)
	f.more()
	if _, err := f.writers.client.Increase(t.Context(), group, map[string]int64{"likes": 1}); err != nil {
		t.Fatal(err)
	}
	await.True(f.t, "a wrong answer", func() bool { return len(f.writers.progress().wrong) > 0 })
	if answers := f.writers.progress().answers(); !strings.Contains(answers, "NOT") {
		t.Error(answers)
	}
	if err := f.run(t.Context(), "check"); !errors.Is(err, errNotExact) {
		t.Errorf("after a wrong answer: got %v", err)
	}
	if _, err := f.writers.client.Set(t.Context(), group, map[string]int64{"nobody": 7}); err != nil {
		t.Fatal(err)
	}
	if verdict, err := f.check(t.Context()); !errors.Is(err, errNotExact) || !strings.Contains(verdict, "the nodes count") {
		t.Errorf("got %q, %v", verdict, err)
	}
}

// TestExpiredKeysAreResolvedByReading: reading the counter tells whether a change with
// an expired key was made.
func TestExpiredKeysAreResolvedByReading(t *testing.T) {
	f := openSession(t)
	f.more()
	for range cap(f.writers.idle) {
		<-f.writers.idle
	}
	before := f.writers.progress().acknowledged
	if !f.writers.resolveByReading("likes") || f.writers.progress().acknowledged != before {
		t.Error("a change that was not made was counted")
	}
	if _, err := f.writers.client.Increase(t.Context(), group, map[string]int64{"likes": 1}); err != nil {
		t.Fatal(err)
	}
	if !f.writers.resolveByReading("likes") || f.writers.progress().acknowledged != before+1 {
		t.Error("a change that was made was not counted")
	}
	for range cap(f.writers.idle) {
		f.writers.idle <- struct{}{}
	}
	f.exact()
}

// TestFailedNodeEndsTheDemo: the demo ends if a node has ended that it did not kill.
func TestFailedNodeEndsTheDemo(t *testing.T) {
	f := openSession(t)
	f.must("kill n3")
	if err := f.cluster.nodes[1].Process.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	untilEnd := func(ctx context.Context) error { <-ctx.Done(); return nil }
	if err := f.show(t.Context(), untilEnd); err == nil || !strings.Contains(err.Error(), "n2 has ended: signal: killed") {
		t.Errorf("got %v", err)
	}
}

func TestBusyPortIsNamed(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	port := other.Addr().(*net.TCPAddr).Port
	dir := t.TempDir()
	_, err = Open(t.Context(), Config{HTTPPort: port, TempDir: dir, Log: func(string) {}})
	if !errors.Is(err, launch.ErrPortInUse) || !strings.Contains(err.Error(), fmt.Sprint(port)) {
		t.Errorf("got %v", err)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("%v was not removed", left)
	}
}

func TestStartKeyResumesAPausedNode(t *testing.T) {
	f := openSession(t)
	s := &screen{session: f.session, ctx: t.Context(), events: f.events}
	f.must("pause n1")
	s.key("s")()
	if state := f.cluster.nodes[0].now(); state != Running {
		t.Errorf("n1 is %s", state)
	}
}

func TestLowRateIsNoOutage(t *testing.T) {
	f := openSession(t)
	const oneChangeAnHour = 1.0 / 3600
	w, err := openWriters(f.cluster, oneChangeAnHour)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
	w.cluster = &Cluster{config: Config{Log: func(event string) { t.Error(event) }}}
	w.last = time.Now().Add(-time.Hour)
	if got := w.progress().String(); got != "0 changes acknowledged" {
		t.Error(got)
	}
	w.acknowledge("likes", 1)
}

func TestDemoWithLines(t *testing.T) {
	need.Slow(t)
	var out bytes.Buffer
	script := "wait 300ms\nkill leader\nwait 2s\nstart\nnonsense\ncheck\nquit\n"
	err := Run(t.Context(), Options{
		TempDir: t.TempDir(), PerSecond: 100, Tally: "tally",
		In: strings.NewReader(script), Out: &out,
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	for _, want := range []string{"Try in another terminal", "tally increase room likes", "redis-cli -p ", "/console/", " killed", "is the new leader", "changes are acknowledged again", "unknown command", "exact: ", "their files are removed"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in:\n%s", want, out.String())
		}
	}
}

func TestDemoEndsByItself(t *testing.T) {
	need.Slow(t)
	var out bytes.Buffer
	begin := time.Now()
	err := Run(t.Context(), Options{
		TempDir: t.TempDir(), PerSecond: 100, Tally: "tally", Duration: 2 * time.Second,
		In: strings.NewReader(""), Out: &out,
	})
	if err != nil || !strings.Contains(out.String(), "exact: ") {
		t.Errorf("%v\n%s", err, out.String())
	}
	if took := time.Since(begin); took > 15*time.Second {
		t.Errorf("it took %v", took)
	}
}
