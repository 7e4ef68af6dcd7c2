package launch

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/internal/testkit/await"
)

const waitTimeout = 20 * time.Second

func start(t *testing.T, log, script string, env ...string) *Process {
	t.Helper()
	p, err := Start(log, env, "/bin/sh", "-c", script)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = p.End(syscall.SIGKILL, waitTimeout) }) // in case the test fails
	return p
}

func TestExit(t *testing.T) {
	for _, test := range []struct {
		name   string
		script string
		signal syscall.Signal // sent when the process has printed "ready"; 0 means none
		want   Exit
	}{
		{"by itself", "echo last words; exit 70", 0, Exit{Code: 70, Output: "last words"}},
		{"killed", "echo ready; exec sleep 60", syscall.SIGKILL, Exit{Code: -1, Signal: syscall.SIGKILL, Output: "ready"}},
		{"killed while paused", "echo ready; kill -STOP $$", syscall.SIGKILL, Exit{Code: -1, Signal: syscall.SIGKILL, Output: "ready"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			log := filepath.Join(t.TempDir(), "log")
			if err := os.WriteFile(log, []byte("of an earlier process\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			p := start(t, log, test.script)
			var got Exit
			var err error
			if test.signal == 0 {
				got, err = p.Wait(waitTimeout)
			} else {
				await.True(t, "the output", func() bool {
					text, err := os.ReadFile(log)
					return err == nil && strings.Contains(string(text), "ready")
				})
				got, err = p.End(test.signal, waitTimeout)
			}
			if err != nil {
				t.Fatal(err)
			}
			if got.PID != p.PID || got.At.IsZero() {
				t.Errorf("exit %+v of pid %d", got, p.PID)
			}
			got.PID, got.At = 0, time.Time{}
			if got != test.want {
				t.Errorf("exit %+v, want %+v", got, test.want)
			}
		})
	}
}

func TestWaitHasATimeout(t *testing.T) {
	p := start(t, os.DevNull, "exec sleep 60")
	if exit, err := p.Wait(time.Millisecond); err == nil {
		t.Errorf("got %v of a process that runs", exit)
	}
	if exit, ok := p.Exit(); ok {
		t.Errorf("got %v of a process that runs", exit)
	}
}

// TestEnvironment: the settings of the user's nodes do not reach a child.
func TestEnvironment(t *testing.T) {
	t.Setenv("TALLY_NODE_ID", "other")
	t.Setenv("LANGUAGE", "en")
	log := filepath.Join(t.TempDir(), "log")
	p := start(t, log, `echo "$TALLY_NODE_ID,$LANGUAGE,$TALLY_LOG_LEVEL"`, "TALLY_LOG_LEVEL=debug")
	if exit, err := p.Wait(waitTimeout); err != nil || exit.Output != ",en,debug" {
		t.Errorf("%+v, %v", exit, err)
	}
}
