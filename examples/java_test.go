package examples

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
	"tally/server/servertest"
)

// TestJavaReadme runs the program of java/README.md twice, with its commands. The first two nodes are down.
func TestJavaReadme(t *testing.T) {
	need.Program(t, "javac")
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("java")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "Gift.java"), []byte(manual.Blocks(t, "java/README.md", "", "java")[0]), 0o600); err != nil {
		t.Fatal(err)
	}
	setup := strings.NewReplacer(" java ", " java -XX:ActiveProcessorCount=8 ", ":8101", ":1", ":8102", ":2",
		"http://127.0.0.1:8103", servertest.Start(t).URL())
	commands := setup.Replace(manual.Blocks(t, "java/README.md", "", "sh")[0])
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	for range 2 {
		cmd := exec.CommandContext(ctx, "bash", "-c", commands)
		cmd.Dir = dir
		if output, err := cmd.CombinedOutput(); err != nil || string(output) != "50\n" {
			t.Fatalf("%v\n%s", err, output)
		}
	}
}

// TestJavaRareCases: the client neither hides a write's outcome, nor watches a replaced cluster for ever.
// All cases run while the common pool is busy, which Java uses only with more than two cores.
func TestJavaRareCases(t *testing.T) {
	need.Program(t, "javac")
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", `export CLASSPATH=$0$(printf ':/usr/share/java/jackson-%s.jar' core databind annotations) &&
		javac -d "$0" java/Tally.java testdata/RareCases.java && exec java -XX:ActiveProcessorCount=8 RareCases`, t.TempDir())
	want := "no scheme: IllegalArgumentException\nwatch: Refused\nstalled write: OutcomeUnknown\nwrite: Refused\nwrite with hidden attempts: OutcomeUnknown\n"
	if output, err := cmd.CombinedOutput(); err != nil || string(output) != want {
		t.Fatalf("%v\n%s", err, output)
	}
}
