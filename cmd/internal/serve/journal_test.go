package serve

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"tally/internal/testkit/await"
)

// journal returns a program whose Stderr is a file, and a function that reads the file. The
// environment names this file as the journal's stream if connected is set, and otherwise another.
func journal(t *testing.T, connected bool) (*Program, func() string) {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	var stat syscall.Stat_t
	if err := syscall.Stat(file.Name(), &stat); err != nil {
		t.Fatal(err)
	}
	if !connected {
		stat.Ino++
	}
	p := &Program{
		Environ: []string{"TALLY_JOURNAL_PRIORITIES=true", fmt.Sprintf("JOURNAL_STREAM=%d:%d", stat.Dev, stat.Ino)}, Stdout: new(output), Stderr: file,
		Exit: func(code int) { t.Errorf("the process was ended at once with code %d", code) },
	}
	return p, func() string {
		text, err := os.ReadFile(file.Name())
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
}

// runInBackground runs a node until the end of the test.
func runInBackground(t *testing.T, p *Program, args ...string) {
	t.Helper()
	args = append([]string{"--data-dir", t.TempDir() + "/data", "--http-addr=127.0.0.1:0", "--peer-addr=127.0.0.1:0"}, args...)
	ctx, stop := context.WithCancel(context.Background())
	exited := make(chan int, 1)
	go func() { exited <- p.Run(ctx, args) }()
	t.Cleanup(func() {
		stop()
		if code := <-exited; code != exitOK {
			t.Errorf("exit code %d", code)
		}
	})
}

func TestOnlyTheJournalGetsPriorities(t *testing.T) {
	for connected, prefixes := range map[bool]map[string]string{true: {"debug": "<7>", "info": "<6>", "warn": "<4>", "error": "<3>"}, false: {}} {
		p, written := journal(t, connected)
		runInBackground(t, p, "--log-level=debug")
		await.True(t, "a warning about the new cluster", func() bool {
			return strings.Contains(written(), `"@level":"warn","@message":"bootstrapped a new, empty cluster`)
		})
		text := written()
		for line := range strings.Lines(text[:strings.LastIndex(text, "\n")]) {
			prefix, rest, _ := strings.Cut(line, "{")
			var entry struct {
				Level string `json:"@level"`
			}
			if err := json.Unmarshal([]byte("{"+rest), &entry); err != nil || prefix != prefixes[entry.Level] {
				t.Errorf("connected to the journal: %t; the line %q has the wrong prefix or is not JSON (%v)", connected, line, err)
			}
		}
	}
}

func TestJournalStoresEachLineOfTheLastMessageAsAnError(t *testing.T) {
	p, written := journal(t, true)
	p.Run(t.Context(), []string{"--port=5"})
	if want := "<3>tally: unknown flag: --port\n<3>All settings: tally serve --help-all\n"; written() != want {
		t.Errorf("got %q, want %q", written(), want)
	}
}

func TestAUnitThatDoesNotAskGetsNoPriorities(t *testing.T) {
	p, written := journal(t, true)
	p.Environ = p.Environ[1:]
	p.Run(t.Context(), []string{"--port=5"})
	if !strings.HasPrefix(written(), "tally: unknown flag") {
		t.Errorf("got %q", written())
	}
}
