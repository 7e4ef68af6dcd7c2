//go:build compatibility

// Package compatibility tests that programs which follow the manual of the newest release still find
// what they use. scripts/compatibility_test.sh runs it, with the source directory of that release as its
// argument.
//
// Most tests derive a list from both source trees, with one line for each thing that a user can rely
// on. The checkout may add lines, but may lose one only if breaks_test.go lists it.
package compatibility

import (
	"encoding/json"
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"tally/internal/system/certs"
)

const checkout = "../../.."

// TestTally compares the commands of tally, its flags with their defaults, and the metrics of tally
// serve.
func TestTally(t *testing.T) {
	t.Parallel()
	overlay, err := json.Marshal(map[string]map[string]string{
		"Replace": {"cmd/tally/list.go": absolute(t, "testdata/list.go")},
	})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "overlay.json")
	if err := os.WriteFile(file, overlay, 0o600); err != nil {
		t.Fatal(err)
	}
	list := func(tree string) []string {
		dir := t.TempDir()
		if err := certs.Make(dir, []string{"n1"}, []string{"127.0.0.1"}); err != nil {
			t.Fatal(err)
		}
		return run(t, tree, "go", "run", "-buildvcs=false", "-overlay", file, "./cmd/tally", dir)
	}
	report(t, missing(t, list(release(t)), list(checkout)))
}

// TestJavaScript compares the exports and the declared names of the JavaScript client.
func TestJavaScript(t *testing.T) {
	t.Parallel()
	list := func(tree string) []string { return run(t, tree, "node", absolute(t, "testdata/list.mjs")) }
	shown := readManual(t, release(t)).filter(list(release(t)), " = ")
	report(t, missing(t, shown, list(checkout)))
}

func release(t *testing.T) string {
	if flag.NArg() != 1 {
		t.Fatal("no release to compare with; run scripts/compatibility_test.sh")
	}
	return flag.Arg(0)
}

// missing returns the lines of want that are not in got. It omits the parts of something that is
// missing as a whole, such as the fields of a route.
func missing(t *testing.T, want, got []string) (wholes []string) {
	if len(want) == 0 {
		t.Fatal("the list is empty, so nothing is compared")
	}
	lines := map[string]bool{}
	for _, line := range want {
		lines[line] = true
	}
	t.Logf("compared %d lines", len(lines))
	for _, line := range got {
		delete(lines, line)
	}
	for _, line := range slices.Sorted(maps.Keys(lines)) {
		if !slices.ContainsFunc(wholes, func(whole string) bool {
			return strings.HasPrefix(line, whole+" ") || strings.HasPrefix(line, whole+".")
		}) {
			wholes = append(wholes, line)
		}
	}
	return wholes
}

// run runs a program in dir and returns the lines of its output.
func run(t *testing.T, dir, program string, args ...string) []string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v in %s: %v\n%s", cmd, dir, err, &stderr)
	}
	return strings.FieldsFunc(string(output), func(r rune) bool { return r == '\n' })
}

func absolute(t *testing.T, path string) string {
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func read(t *testing.T, tree, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(tree, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
