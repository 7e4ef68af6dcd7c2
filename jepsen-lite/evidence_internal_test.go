//go:build linux

package main

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
)

// TestChangedFolderIsUnknown: --check keeps an invalid verdict only if the files are intact.
func TestChangedFolderIsUnknown(t *testing.T) {
	for name, test := range map[string]struct {
		change func(journal string) error
		code   int
	}{
		"intact":    {func(string) error { return nil }, exitInvalid},
		"cut short": {func(journal string) error { return os.Truncate(journal, 3) }, exitUnknown},
		"removed":   {os.Remove, exitUnknown},
		"added":     {func(journal string) error { return os.Link(journal, journal+".jsonl") }, exitUnknown},
	} {
		folder := t.TempDir()
		if err := os.CopyFS(folder, fstest.MapFS{"journals/n1.jsonl": {Data: []byte("{}\n{}\n")}}); err != nil {
			t.Fatal(err)
		}
		sums, err := checksums(folder)
		if err != nil {
			t.Fatal(err)
		}
		r := record{Command: []string{"jepsen-lite"}, Violations: []string{"a node ended"}, Checksums: sums}
		if err := writeJSON(filepath.Join(folder, "run.json"), r); err != nil {
			t.Fatal(err)
		}
		if err := test.change(filepath.Join(folder, "journals/n1.jsonl")); err != nil {
			t.Fatal(err)
		}
		if code, err := recheck(folder); code != test.code {
			t.Errorf("%s: exit code %d (%v), want %d", name, code, err, test.code)
		}
	}
}
