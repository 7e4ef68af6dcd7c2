//go:build linux

package main_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tally/internal/launch"
	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
)

// TestExec runs the manual's program before and after its repair, and commands that prove nothing.
func TestExec(t *testing.T) {
	need.Program(t, "python3")
	program, node := build(t, "jepsen,productlimits")
	blocks := manual.Blocks(t, "../docs/using/testing.md", "Test your program", "python")
	mended := strings.Replace(blocks[0], "    headers = {}\n", blocks[1], 1)
	hanging := strings.ReplaceAll(mended, "42", "1") + "time.sleep(600)\n"
	late := "import time; time.sleep(2)\n" + strings.ReplaceAll(blocks[0], "42", "1")
	slow := strings.ReplaceAll(mended, "42", "1") + "time.sleep(1)\ncall('POST', '/decrease')\n"
	definitions, _, _ := strings.Cut(blocks[0], "for _ in")
	reading := strings.Replace(definitions, "/likes", "", 1) + "for _ in range(20):\n    call('GET', '')\n    time.sleep(0.1)\n"
	for _, test := range []struct {
		name, source, flags string
		code                int
		output              []string
	}{
		{"counts twice", blocks[0], "--scenario kill-follower:1s", 1, []string{"AssertionError: counted", "invalid (your command failed; no check"}},
		{"mended", mended, "--scenario pause-leader:1s", 0, []string{" 0 of 42 changes had no idempotency key", "1 faults of 1 kinds", "add --lose-responses"}},
		{"only reads", reading, "--nemesis stall-disks", 0, []string{"syncs waited", " 0 of 0 changes"}},
		{"begins after --time", late, "--nemesis none --time 1900ms --lose-responses 1ms", 1, []string{"AssertionError: counted", "the same idempotency key"}},
		{"changes after --time", slow, "--nemesis none --time 100ms --lose-responses 1ms", 2, []string{"raise --time"}},
		{"never begins", "import time; time.sleep(600)", "--time 100ms --exec-timeout 100ms", 2, []string{"no request within 200ms"}},
		{"hangs without a fault", hanging, "--nemesis none --time 1s --exec-timeout 1s", 2, []string{"met no fault", "(--exec-timeout), and was killed"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			out := t.TempDir()
			script := filepath.Join(out, "my_test.py")
			if err := os.WriteFile(script, []byte(test.source), 0o600); err != nil {
				t.Fatal(err)
			}
			args := append(strings.Fields(test.flags), "--binary", node, "--out", out, "--exec", "python3 "+script)
			code, output := finish(t, program, args...)
			if strings.Contains(output, "address already in use") { // another run has drawn the same addresses
				code, output = finish(t, program, append(args, "--seed", "2")...)
			}
			for _, want := range test.output {
				if code != test.code || !strings.Contains(output, want) {
					t.Errorf("exit code %d, want %d and %q:\n%s", code, test.code, want, output)
				}
			}
			awaitNothing(t, out)
		})
	}
}

// finish runs a program, and returns its exit code and all of its output.
func finish(t *testing.T, program string, args ...string) (code int, output string) {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	p, err := launch.Start(log, nil, program, args...)
	if err != nil {
		t.Fatal(err)
	}
	exit, err := p.Wait(waitTimeout)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	return exit.Code, string(text)
}
