//go:build linux

package main_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"tally/internal/launch"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// TestInterruptedRunLeavesNothing: a run that is stopped or killed during a fault leaves no
// processes, mounts, loop devices or interfaces. Its verdict is unknown.
func TestInterruptedRunLeavesNothing(t *testing.T) {
	program, node := build(t, "jepsen")
	for _, test := range []struct {
		name   string
		signal syscall.Signal
		code   int
	}{
		{"interrupted", syscall.SIGINT, 2},
		{"terminated", syscall.SIGTERM, 2},
		{"killed", syscall.SIGKILL, -1},
	} {
		t.Run(test.name, func(t *testing.T) {
			out := t.TempDir()
			// Frozen disks as root; without root, whatever is possible.
			p := start(t, program, "--binary", node, "--out", out, "--time", "5m", "--nemesis", "disk-hang,pause-all")
			fault := "disk-hang"
			if os.Geteuid() != 0 {
				fault = "pause-all"
			}
			awaitFault(t, out, fault)
			if exit, err := p.End(test.signal, waitTimeout); err != nil || exit.Code != test.code {
				t.Errorf("ended with %v, %v, want code %d:\n%s", exit, err, test.code, exit.Output)
			}
			awaitNothing(t, out)
		})
	}
}

// TestRunThatCannotBeginIsUnknown: such a run has broken no guarantee, and names its cause.
func TestRunThatCannotBeginIsUnknown(t *testing.T) {
	program, node := build(t, "jepsen")
	for flag, cause := range map[string]string{
		"--node-flags=--mistyped":                       "unknown flag: --mistyped",
		"--nemesis=partition-majorities-ring":           "is impossible here (it needs 5 nodes)",
		"--scenario=kill-one,partition-majorities-ring": "is impossible here (it needs 5 nodes)",
		"--exec=true": "-tags jepsen,productlimits",
	} {
		out := t.TempDir()
		if code, output := finish(t, program, "--binary", node, "--out", out, "--time", "1s", flag); code != 2 || !strings.Contains(output, cause) {
			t.Errorf("%s: exit code %d, want 2 and %q:\n%s", flag, code, cause, output)
		}
		awaitNothing(t, out)
	}
}

// build builds jepsen-lite and a test build of the node.
func build(t *testing.T, tags string) (program, node string) {
	t.Helper()
	need.Slow(t)
	dir := t.TempDir()
	program, node = filepath.Join(dir, "jepsen-lite"), filepath.Join(dir, "node")
	for _, args := range [][]string{
		{"build", "-o", program, "tally/jepsen-lite"},
		{"build", "-tags", tags, "-o", node, "tally/cmd/node"},
	} {
		if text, err := exec.Command("go", args...).CombinedOutput(); err != nil {
			t.Fatalf("go %v: %v\n%s", args, err, text)
		}
	}
	return program, node
}

// waitTimeout is how long a run may take to make a fault, and how long to end.
const waitTimeout = 5 * time.Minute

func start(t *testing.T, program string, args ...string) *launch.Process {
	t.Helper()
	p, err := launch.Start(filepath.Join(t.TempDir(), "log"), nil, program, args...)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// awaitFault waits until the history of the run below dir has the start of a fault of this kind.
func awaitFault(t *testing.T, dir, kind string) {
	t.Helper()
	await.True(t, kind, func() bool {
		files, err := filepath.Glob(filepath.Join(dir, "*", "history.jsonl"))
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(files, func(file string) bool {
			history, err := os.ReadFile(file)
			return err == nil && strings.Contains(string(history), `"kind":"`+kind+`","phase":"begin"`)
		})
	})
}

// awaitNothing waits until nothing of a run below dir is left. After a kill, the kernel and the
// remaining processes clean up.
func awaitNothing(t *testing.T, dir string) {
	t.Helper()
	defer func() {
		if left := leftovers(t, dir); len(left) > 0 {
			t.Errorf("left behind: %v", left)
		}
	}()
	await.True(t, "the removal of everything", func() bool { return len(leftovers(t, dir)) == 0 })
}

func leftovers(t *testing.T, dir string) []string {
	t.Helper()
	var left []string
	commands, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range commands { // of nodes, and of the part of jepsen-lite that heals the faults
		if command, err := os.ReadFile(file); err == nil && strings.Contains(string(command), dir) {
			left = append(left, fmt.Sprintf("%s %q", file, command))
		}
	}
	images, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range images {
		if image, err := os.ReadFile(file); err == nil && strings.HasPrefix(string(image), dir) {
			left = append(left, file+" "+string(image))
		}
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		t.Fatal(err)
	}
	interfaces, err := os.ReadFile("/proc/net/dev")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(mounts) + string(interfaces)) {
		if strings.Contains(line, dir) || strings.Contains(line, "tallybr") {
			left = append(left, line)
		}
	}
	return left
}
