package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"tally/internal/testkit/need"
)

// TestProductHasNoHooks: only the test build contains the hooks of the test harness.
func TestProductHasNoHooks(t *testing.T) {
	need.Slow(t)
	for _, build := range []struct {
		program, tags string
		hooks         bool
	}{
		{program: "../tally", tags: "", hooks: false},
		{program: ".", tags: "jepsen", hooks: true},
	} {
		path := filepath.Join(t.TempDir(), "program")
		if out, err := exec.Command("go", "build", "-tags", build.tags, "-o", path, build.program).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", build.program, err, out)
		}
		binary, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		// A binary contains the package name of every function in it.
		if found := bytes.Contains(binary, []byte("jepsen-lite/journal")); found != build.hooks {
			t.Errorf("%s with the tags %q contains the hooks: %t, want %t", build.program, build.tags, found, build.hooks)
		}
	}
}
