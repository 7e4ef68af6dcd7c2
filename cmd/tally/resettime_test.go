package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
	"tally/server"
	"tally/server/servertest"
)

// startAt starts the node with the data in dir, and with a clock that is ahead.
func startAt(t *testing.T, dir string, ahead time.Duration, configure ...func(*server.Config)) *servertest.Node {
	return servertest.Start(t, append(configure, func(c *server.Config) {
		c.DataDir, c.Clock = dir, func() time.Time { return time.Now().Add(ahead) }
	})...)
}

func increaseWithKeyOf(ctx context.Context, n *servertest.Node, made time.Time) error {
	key := fmt.Sprintf("%08x-%04x-7000-8000-000000000000", made.UnixMilli()>>16, made.UnixMilli()&0xffff)
	_, err := n.Client().Increase(ctx, "post", map[string]int64{"likes": 1}, client.IdempotencyKey(key))
	return err
}

func TestRestoreAfterAClockWasAhead(t *testing.T) {
	need.Slow(t)
	for _, ahead := range []time.Duration{8 * time.Hour, 365 * 24 * time.Hour} {
		t.Run(ahead.String(), func(t *testing.T) {
			ctx, dir := t.Context(), t.TempDir()
			oldDir, newDir, backup := filepath.Join(dir, "old"), filepath.Join(dir, "new"), filepath.Join(dir, "backup")
			n := startAt(t, oldDir, 0)
			tally := func(line string) string {
				return mustRun(t, "", append([]string{"-e", n.URL()}, strings.Fields(line)...)...)
			}
			wantKey := func(what string, made time.Time, want error) {
				t.Helper()
				if err := increaseWithKeyOf(ctx, n, made); !errors.Is(err, want) {
					t.Fatalf("%s: got %v, want %v", what, err, want)
				}
			}
			before := time.Now()
			wantKey("a key before the jump", before, nil)
			n.Advance(ahead)
			future := n.Now()
			wantKey("a key of the wrong clock", future, nil)
			tally("increase post likes --idempotency-key plain")
			tally("increase post likes --once order-7 --once-ttl 1h")
			tally("increase item held=2 --hold cart --ttl 10m")
			tally("contribute room ann online --ttl 10m")
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}

			n = startAt(t, oldDir, 0)
			if code, output := runWith(t, "", "-e", n.URL(), "check"); code != 2 || !strings.Contains(output, "ahead of the nodes' clocks") {
				t.Errorf("tally check: %d, %s", code, output)
			}
			wantKey("a new key in the old cluster", time.Now(), counter.IdempotencyKeyExpired)
			tally("backup " + backup)
			if output := tally("restore " + backup + " --copy --data-dir " + filepath.Join(dir, "plain")); !strings.Contains(output, "with --reset-time") {
				t.Errorf("a plain restore does not warn: %s", output)
			}
			if output := tally("restore " + backup + " --copy --reset-time --data-dir " + newDir); strings.Contains(output, "warning") {
				t.Errorf("the restore warns: %s", output)
			}

			n = startAt(t, newDir, 0)
			tally("check")
			wantKey("a new key", time.Now().Add(time.Millisecond), nil)
			wantKey("the key before the jump", before, counter.IdempotencyKeyExpired)
			wantKey("the key of the wrong clock", future, counter.IdempotencyKeyExpired)
			tally("increase post likes --idempotency-key plain")
			runWith(t, "", "-e", n.URL(), "increase", "post", "likes", "--once", "order-7", "--once-ttl", "1h")
			wantValues := func(want string) {
				t.Helper()
				if got := strings.Fields(tally("get post") + tally("get item") + tally("get room")); strings.Join(got, " ") != want {
					t.Errorf("got %q, want %q", got, want)
				}
			}
			wantValues("likes 5 held 2 online 1")
			n.Advance(20 * time.Minute)
			wantValues("likes 5 held 0 online 0")

			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
			n = startAt(t, newDir, time.Until(future))
			n.Advance(0)
			wantKey("the key of the wrong clock, at its own time", future, counter.IdempotencyKeyExpired)
			wantKey("a new key at that time", future.Add(time.Millisecond), nil)
			wantValues("likes 6 held 0 online 0")
		})
	}
}

func TestResetTimeIsRefusedWhereItCannotWork(t *testing.T) {
	dir := t.TempDir()
	backup, data := filepath.Join(dir, "backup"), filepath.Join(dir, "data")
	mustRun(t, "", "-e", startAt(t, t.TempDir(), -time.Hour).URL(), "backup", backup)
	for want, args := range map[string][]string{
		"cannot be set back to this machine's time": {"restore", backup, "--copy", "--reset-time"},
		"--keep-deadlines needs --reset-time":       {"restore", backup, "--keep-deadlines"},
		"recover cannot reset the time":             {"recover", "--reset-time"},
	} {
		if code, output := runWith(t, "", append(args, "--data-dir", data)...); code == exitOK || !strings.Contains(output, want) {
			t.Errorf("%v: %d, %s", args, code, output)
		}
		if _, err := os.Stat(data); err == nil {
			t.Fatalf("%v has created the data directory", args)
		}
	}
}

func TestResetTimeFromAnArchiveWarnsOfEvictedKeys(t *testing.T) {
	need.Slow(t)
	archive := t.TempDir()
	n := startAt(t, t.TempDir(), 8*time.Hour, func(c *server.Config) { c.BackupTo, c.BackupInterval = archive, time.Second })
	if err := increaseWithKeyOf(t.Context(), n, n.Now()); err != nil {
		t.Fatal(err)
	}
	n.Advance(time.Hour)
	last, err := n.Client().Increase(t.Context(), "post", map[string]int64{"likes": 1})
	if err != nil {
		t.Fatal(err)
	}
	await.True(t, "the upload", func() bool {
		cluster, err := n.Client().Cluster(t.Context())
		return err == nil && cluster.Archive != nil && cluster.Archive.Revision >= last.Revision
	})
	output := mustRun(t, "", "restore", archive, "--copy", "--reset-time", "--data-dir", t.TempDir())
	for _, want := range []string{"log time was set back", "start the clients after", "had already evicted idempotency keys"} {
		if !strings.Contains(output, want) {
			t.Errorf("%q is missing from %s", want, output)
		}
	}
}
