package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTokenFileIsReadAgain(t *testing.T) {
	name := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(name, []byte("first\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	source := tokenSource(name, "first")
	// A file is empty for a moment while a shell rewrites it.
	for _, step := range []struct{ saved, want string }{{"", "first"}, {"second\n", "second"}, {"", "second"}} {
		if err := os.WriteFile(name, []byte(step.saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := source(t.Context()); got != step.want || err != nil {
			t.Errorf("after saving %q: got %q, %v, want %q", step.saved, got, err, step.want)
		}
	}
}
