package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"tally/internal/testkit/need"
)

// TestPatches: every patch applies to the code, and the result compiles.
func TestPatches(t *testing.T) {
	need.Slow(t)
	const root = "../.."
	patches, err := filepath.Glob("*.patch")
	if err != nil || len(patches) == 0 {
		t.Fatalf("there are no patches: %v", err)
	}
	for _, patch := range patches {
		t.Run(patch, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			files, err := writeOverlay(root, patch, dir)
			if err != nil {
				t.Fatal(err)
			}
			build := exec.Command("go", "build", "-overlay", filepath.Join(dir, "overlay.json"), "./counter") // so that the list is never empty
			build.Dir = root
			for _, file := range files {
				if filepath.Ext(file) != ".go" {
					continue // such as the settings of a proxy
				}
				folder := filepath.Dir(file)
				build.Args = append(build.Args, "./"+folder)
				// Other files of the package matter too. Go repeats a cached test only if files
				// have changed that the test itself has read.
				if _, err := os.ReadDir(filepath.Join(root, folder)); err != nil {
					t.Fatal(err)
				}
			}
			if out, err := build.CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}
