package serve

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/pflag"
)

// run runs a command line that ends by itself.
func run(t *testing.T, environ []string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errors output
	p := &Program{
		Environ: environ, Stdout: &out, Stderr: &errors,
		Exit: func(code int) { t.Errorf("the process was ended at once with code %d", code) },
	}
	code = p.Run(t.Context(), args)
	return code, out.String(), errors.String()
}

// TestShortHelp: the short page has the settings that the guides use, and says how to see all.
func TestShortHelp(t *testing.T) {
	code, help, _ := run(t, nil, "--help")
	if code != exitOK || !strings.Contains(help, "run: tally serve --help-all") || strings.Contains(help, "--trailing-logs") {
		t.Fatalf("exit code %d:\n%s", code, help)
	}
	s := defaultSettings()
	for _, page := range []string{"using/tutorial.md", "operating/production.md"} {
		text, err := os.ReadFile("../../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		flagSet(s.flagGroups()).VisitAll(func(f *pflag.Flag) {
			if regexp.MustCompile(`(?m)^ *`+f.Name+`: `).Match(text) && !strings.Contains(help, " --"+f.Name+" ") {
				t.Errorf("%s uses %s, but the short help lacks it", page, f.Name)
			}
		})
	}
}

// TestHelp: the full help page has every setting.
func TestHelp(t *testing.T) {
	code, help, _ := run(t, nil, "--help-all")
	if code != exitOK {
		t.Fatalf("exit code %d", code)
	}
	s := defaultSettings()
	for _, group := range s.flagGroups() {
		group.Flags.VisitAll(func(f *pflag.Flag) {
			if !strings.Contains(help, " --"+f.Name+" ") {
				t.Errorf("--%s is missing", f.Name)
			}
		})
	}
}

// TestUsageErrors: a wrong setting ends the program with exitUsage and a line that
// says what to do, before anything is written to disk.
func TestUsageErrors(t *testing.T) {
	for _, test := range []struct {
		name    string
		args    string
		environ string
		want    string
	}{
		{"unknown flag", "--nod-id=n1", "", "did you mean --node-id?"},
		{"unknown flag unlike all others", "--port=5", "", "unknown flag: --port\n"},
		{"unknown flag like none", "--colour=red", "", "unknown flag: --colour"},
		{"a duration without a unit", "--heartbeat-timeout=100", "", "--heartbeat-timeout 100: want a duration such as 500ms"},
		{"a bad member", "--initial-cluster=n1", "", "--initial-cluster n1: \"n1\" is not id=host:port"},
		{"argument", "start", "", `unexpected argument "start"`},
		{"unknown variable", "", "TALLY_NOD_ID=n1", "did you mean TALLY_NODE_ID?"},
		{"initial member and joiner", "--node-id=n1 --initial-cluster=n1=127.0.0.1:9101 --join=127.0.0.1:9102", "", "exclude each other"},
		{"not among the initial members", "--node-id=n4 --initial-cluster=n1=127.0.0.1:9101,n2=127.0.0.1:9102", "", "add n4=host:port"},
		{"no authentication", "--http-addr=192.0.2.1:8101", "", "or set insecure"},
		{"unknown identity", "--identity=jtw", "", "jtw"},
		{"lease as long as the heartbeat", "--leader-lease-timeout=350ms", "", "must be less than heartbeat-timeout"},
		{"every address without an advertised one", "--peer-addr=0.0.0.0:9101", "", "advertise-peer-addr"},
		{"memory in MiB", "--memory-bytes-max=512", "", "memory-bytes-max 512 is too small; it counts bytes"},
		{"a tiny log", "--log-bytes-max=1000", "", "log-bytes-max 1000 is too small; use at least 1048576"},
		{"a URL with a query", "--advertise-http-url=http://example.org/?a=b", "", "want http://host:port"},
		{"an origin without a scheme", "--cors-origin=example.org", "", "is not an origin"},
		{"a host with a port", "--allowed-host=example.org:80", "", "is not a host name"},
		{"a missing UserSig key", "--usersig-key-file=missing --sdkappid=1", "", "UserSig key"},
		{"bad node ID", "--node-id=n/1", "", "letters, digits"},
	} {
		t.Run(test.name, func(t *testing.T) {
			data := filepath.Join(t.TempDir(), "data")
			args := append(strings.Fields(test.args), "--data-dir="+data)
			code, _, stderr := run(t, strings.Fields(test.environ), args...)
			if code != exitUsage || !strings.Contains(stderr, test.want) {
				t.Errorf("exit code %d, stderr %q; want code %d and %q", code, stderr, exitUsage, test.want)
			}
			if _, err := os.Stat(data); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the data directory was touched: %v", err)
			}
		})
	}
}

// output is a buffer that several goroutines may write to.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// stuckOutput blocks writers until release is closed.
type stuckOutput struct {
	output
	release chan struct{}
}

func (o *stuckOutput) Write(p []byte) (int, error) {
	<-o.release
	return o.output.Write(p)
}

// TestFailStopDoesNotWaitForOutput: a terminal that was stopped with Ctrl-S must
// not keep a failed leader running.
func TestFailStopDoesNotWaitForOutput(t *testing.T) {
	out := &stuckOutput{release: make(chan struct{})}
	defer close(out.release)
	logs := newLogWriter(out)
	if _, err := logs.Write([]byte("a line nobody reads\n")); err != nil {
		t.Fatal(err)
	}
	exited := make(chan int, 1)
	p := &Program{Stderr: out, Exit: func(code int) { exited <- code }}
	start := time.Now()
	p.failStop(errors.New("disk on fire"), logs)
	if code := <-exited; code != exitFailStop {
		t.Errorf("exit code %d, want %d", code, exitFailStop)
	}
	if took := time.Since(start); took > 10*finalFlushTimeout {
		t.Errorf("took %v", took)
	}
}

func TestFailStopSaysWhy(t *testing.T) {
	var out output
	exited := make(chan int, 1)
	p := &Program{Stderr: &out, Exit: func(code int) { exited <- code }}
	p.failStop(errors.New("disk on fire"), newLogWriter(new(output)))
	if code, want := <-exited, "tally: the node stopped itself: disk on fire\n"; code != exitFailStop || out.String() != want {
		t.Errorf("exit code %d, output %q; want %d and %q", code, out.String(), exitFailStop, want)
	}
}

func TestLogNeverBlocks(t *testing.T) {
	out := &stuckOutput{release: make(chan struct{})}
	logs := newLogWriter(out)
	logger := newLogger(settings{LogFormat: logFormatText, LogLevel: "info"}, out, logs)
	const lines = 2 * logLinesMax
	for i := range lines {
		logger.Info("line", "number", i)
	}
	dropped := logs.Dropped()
	if dropped == 0 || dropped > lines {
		t.Fatalf("%d of %d lines dropped while nothing was read", dropped, lines)
	}
	close(out.release)
	logs.Flush(10 * time.Second)
	text := out.String()
	written := uint64(strings.Count(text, "tally: line: number="))
	if written+dropped != lines || !strings.Contains(text, "log lines dropped") {
		t.Errorf("%d lines written and %d dropped of %d; the drop must be reported", written, dropped, lines)
	}
}
