package serve

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
	"tally/server"
)

// hangIn replaces a file by a FIFO, which stands in for a share that hangs. It calls trigger, and
// returns when the node has opened the file. The node's read lasts until the test ends.
func hangIn(t *testing.T, path string, trigger func()) {
	t.Helper()
	if err := errors.Join(os.RemoveAll(path), syscall.Mkfifo(path, 0o600)); err != nil {
		t.Fatal(err)
	}
	trigger()
	await.True(t, "a reader of "+path, func() bool {
		writer, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		if err == nil {
			t.Cleanup(func() { _ = writer.Close() })
		}
		return err == nil
	})
}

func TestHungReloadFailsAndBlocksNothing(t *testing.T) {
	for flag, content := range map[string]string{"user-rules-file": "- {groups: [g], may: [read]}\n", "config": "log-level: info\n"} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			key, dir := strings.Repeat("secret", 10), t.TempDir()
			secret, revoked, file := filepath.Join(dir, "secret"), filepath.Join(dir, "revoked"), filepath.Join(dir, "file")
			write(t, secret, key)
			write(t, revoked, "")
			write(t, file, content)
			p := start(t, append(onFreePorts(t), "--identity=jwt", "--metrics-for=anyone", "--jwt-secret-file="+secret, "--revoked-tokens-file="+revoked, "--"+flag, file)...)
			base, _, _ := strings.Cut(p.urls[0], "/v1/")
			reload := func() {
				if err := p.Signal(syscall.SIGHUP); err != nil {
					t.Fatal(err)
				}
			}
			awaitMetric := func(line string) {
				await.True(t, line, func() bool { return strings.Contains(get(t, base+"/metrics", nil), "\n"+line) })
			}

			hangIn(t, file, reload)
			awaitMetric("tally_cluster_reload_failed 1")

			write(t, file, content)
			write(t, revoked, "ann: 9999-01-01T00:00:00Z\n")
			reload()
			awaitMetric("tally_cluster_reload_failed 0")
			if got := get(t, base+"/v1/groups/g/counters", bearer(t, key)); !strings.Contains(got, "unauthenticated") {
				t.Errorf("the revoked token got %s", got)
			}

			hangIn(t, file, reload)
			p.stop(t, syscall.SIGTERM)
		})
	}
}

func TestNodeStopsWhileItsStartAndItsOutputHang(t *testing.T) {
	need.Slow(t)
	for _, flag := range []string{"--config", "--jwt-secret-file"} {
		t.Run(flag, func(t *testing.T) {
			out := &stuckOutput{release: make(chan struct{})}
			defer close(out.release)
			p, file := &Program{Stdout: out, Stderr: out}, filepath.Join(t.TempDir(), "file")
			args := append(onFreePorts(t), "--identity=jwt", "--shutdown-timeout=10ms", flag, file)
			ctx, stop := context.WithCancel(t.Context())
			exited := make(chan int, 1)
			hangIn(t, file, func() { go func() { exited <- p.Run(ctx, args) }() })
			stop()
			await.True(t, "the exit", func() bool { return len(exited) == 1 })
			if code := <-exited; code != exitFailure {
				t.Errorf("exit code %d", code)
			}
		})
	}
}

func TestTimeToStopBeginsWithTheSignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		began := time.Now()
		err := stopInTime(ctx, server.Config{DrainTime: time.Minute, ShutdownTimeout: 2 * time.Minute}, func() error {
			<-t.Context().Done()
			return nil
		})
		if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != 63*time.Minute+closeGrace {
			t.Errorf("got %v after %v", err, took)
		}
	})
}

func TestQuickStartGivesUpOnBlockedOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &stuckOutput{release: make(chan struct{})}
		defer close(out.release)
		p, began := &Program{Stdout: out}, time.Now()
		p.printQuickStart("https://127.0.0.1", server.Default())
		if took := time.Since(began); took != outputTimeout {
			t.Errorf("it took %v", took)
		}
	})
}
