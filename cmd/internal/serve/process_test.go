package serve

import (
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/cmd/internal/process"
	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// asProcess makes the test binary run a node, so that signals and exit codes are
// tested on a real process. It has no TALLY_ prefix, because a node refuses unknown
// variables with that prefix.
const asProcess = "TEST_SERVES"

func TestMain(m *testing.M) {
	if os.Getenv(asProcess) != "" {
		p := &Program{Environ: os.Environ(), Stdout: os.Stdout, Stderr: os.Stderr, Exit: os.Exit}
		os.Exit(p.Run(process.UntilSignal(), os.Args[1:]))
	}
	os.Exit(m.Run())
}

// nodeProcess is a node in a process of its own.
type nodeProcess struct {
	*launch.Process
	log  string   // file with its output
	urls []string // of the quick start
}

// start starts a node and waits until it has printed its quick start.
func start(t *testing.T, args ...string) *nodeProcess {
	t.Helper()
	need.Slow(t)
	log := filepath.Join(t.TempDir(), "log")
	process, err := launch.Start(log, []string{asProcess + "=1"}, os.Args[0], args...)
	if err != nil {
		t.Fatal(err)
	}
	p := &nodeProcess{Process: process, log: log}
	t.Cleanup(func() { _, _ = p.End(syscall.SIGKILL, endTimeout) }) // in case the test fails before it stops the node
	await.True(t, "the quick start", func() bool {
		if exit, ended := p.Exit(); ended {
			t.Fatalf("the node ended: %v\n%s", exit, exit.Output)
		}
		p.urls = nil
		for line := range strings.Lines(p.output(t)) {
			if command, ok := strings.CutPrefix(line, "  curl "); ok {
				p.urls = append(p.urls, strings.TrimSpace(command[strings.Index(command, "http://"):]))
			}
		}
		return len(p.urls) == 3
	})
	return p
}

func (p *nodeProcess) output(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(p.log)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

const endTimeout = 30 * time.Second

// stop sends a signal, after which the node must end without an error.
func (p *nodeProcess) stop(t *testing.T, s syscall.Signal) {
	t.Helper()
	if exit, err := p.End(s, endTimeout); err != nil || exit.Code != exitOK {
		t.Fatalf("after the signal %v: %v, %v\n%s", s, exit, err, exit.Output)
	}
}

// onFreePorts returns flags for a node with a new data directory.
func onFreePorts(t *testing.T) []string {
	t.Helper()
	nodes, err := launch.Nodes(t.TempDir(), 1, 0)
	if err != nil {
		t.Fatal(err)
	}
	n := nodes[0]
	t.Cleanup(func() { runtime.KeepAlive(n) }) // it reserves the ports
	return []string{"--data-dir", n.DataDir, "--http-addr", n.HTTPAddr, "--peer-addr", n.PeerAddr}
}

func answer(t *testing.T, method, url string) string {
	t.Helper()
	request, err := http.NewRequest(method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: status %d, %v\n%s", method, url, response.StatusCode, err, body)
	}
	return string(body)
}

// TestQuickStart starts a node without a cluster, runs the commands that it prints,
// and restarts it.
func TestQuickStart(t *testing.T) {
	args := onFreePorts(t)

	p := start(t, args...)
	answer(t, http.MethodPost, p.urls[0])
	answer(t, http.MethodPost, p.urls[0])
	if got := answer(t, http.MethodGet, p.urls[1]); !strings.Contains(got, `"likes":2`) {
		t.Errorf("after two increases: %s", got)
	}
	if got := answer(t, http.MethodGet, p.urls[2]); !strings.Contains(got, `"role":"leader"`) {
		t.Errorf("the cluster: %s", got)
	}
	base, _, _ := strings.Cut(p.urls[0], "/v1/")
	metrics := answer(t, http.MethodGet, base+"/metrics")
	for _, name := range []string{"tally_build_info{", "tally_log_lines_dropped_total 0", "\nraft_state_leader_total ", "\ngo_goroutines "} {
		if !strings.Contains(metrics, name) {
			t.Errorf("/metrics lacks %q", name)
		}
	}

	p.stop(t, syscall.SIGTERM)

	p = start(t, args...)
	if got := answer(t, http.MethodGet, p.urls[1]); !strings.Contains(got, `"likes":2`) {
		t.Errorf("after a restart: %s", got)
	}
	p.stop(t, syscall.SIGINT)
}

func TestBusyPort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, setting := range []string{"http-addr", "peer-addr", "redis-addr"} {
		dir := filepath.Join(t.TempDir(), "data")
		code, _, stderr := run(t, nil, append(onFreePorts(t), "--data-dir", dir, "--"+setting, l.Addr().String())...)
		if code != exitFailure || !strings.Contains(stderr, l.Addr().String()+" is in use; stop the other process, or set "+setting) {
			t.Errorf("%s busy: exit code %d: %s", setting, code, stderr)
		}
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s busy: the data directory was created, which would block a node with another ID (%v)", setting, err)
		}
	}
}
