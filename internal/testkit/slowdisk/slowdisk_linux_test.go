package slowdisk

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// startSync starts a program that makes one sync. Its Wait also waits for the supervisor, which
// has the same pipe for errors.
func startSync(t *testing.T, delay time.Duration, flags ...string) (*Disk, *exec.Cmd) {
	t.Helper()
	need.Program(t, "sync")
	d, err := New(filepath.Join(t.TempDir(), "state"))
	if err != nil {
		t.Fatal(err)
	}
	d.SetDelay(delay)
	command := append(d.Command("sync", d.path), flags...)
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Stderr = new(strings.Builder)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return d, cmd
}

func TestSyncsAreDelayed(t *testing.T) {
	for _, test := range []struct {
		delay   time.Duration
		flags   []string
		delayed int64
	}{
		{0, nil, 0},
		{200 * time.Millisecond, nil, 1},
		{200 * time.Millisecond, []string{"--data"}, 1},
	} {
		began := time.Now()
		d, cmd := startSync(t, test.delay, test.flags...)
		err := cmd.Wait()
		if took := time.Since(began); err != nil || took < test.delay || d.Delayed() != test.delayed {
			t.Errorf("%+v: %d delayed syncs in %v: %v %s", test, d.Delayed(), took, err, cmd.Stderr)
		}
	}
}

func TestStalledSyncContinues(t *testing.T) {
	d, cmd := startSync(t, Stall)
	await.True(t, "the sync", func() bool { return d.Delayed() == 1 })
	d.SetDelay(0)
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v: %s", err, cmd.Stderr)
	}
}

func TestStalledProgramCanBeKilled(t *testing.T) {
	d, cmd := startSync(t, Stall)
	await.True(t, "the sync", func() bool { return d.Delayed() == 1 })
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err == nil || err.Error() != "signal: killed" {
		t.Errorf("%v: %s", err, cmd.Stderr)
	}
}
