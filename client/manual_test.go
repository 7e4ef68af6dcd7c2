package client_test

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"tally/client"
	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
)

// TestProgramInManual builds the program in docs/using/go.md and runs it against a node.
func TestProgramInManual(t *testing.T) {
	need.Slow(t)
	url, stop := startNode()
	defer stop()
	program := manual.Blocks(t, "../docs/using/go.md", "A first program", "go")[0]
	program = strings.Replace(program, `"127.0.0.1:8101"`, `"`+url+`"`, 1)
	source := filepath.Join(t.TempDir(), "main.go")
	if err := os.WriteFile(source, []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	binary := filepath.Join(filepath.Dir(source), "program")
	if output, err := exec.Command("go", "build", "-o", binary, source).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}

	command := exec.CommandContext(t.Context(), binary)
	command.Stderr = os.Stderr
	stdout, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = command.Process.Kill()
		_ = command.Wait()
	}()
	lines := bufio.NewScanner(stdout)
	prints := func(want string) {
		t.Helper()
		if !lines.Scan() || lines.Text() != want {
			t.Fatalf("the program printed %q, want %q", lines.Text(), want)
		}
	}
	prints("current state: [{likes 1}]")
	c, err := client.New([]string{url})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if _, err := c.Increase(t.Context(), "room", map[string]int64{"likes": 1}); err != nil {
		t.Fatal(err)
	}
	prints("likes is now 2")
}
