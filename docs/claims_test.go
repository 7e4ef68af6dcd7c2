package docs_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func read(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// TestReadmeNamesNoVersion checks what a release would make wrong, because its archive has the README.
func TestReadmeNamesNoVersion(t *testing.T) {
	version := regexp.MustCompile(`[^.\d]\d+\.\d+\.\d+(\.?\s|[^.\d])`) // but not an IP address
	if found := version.FindString(read(t, "../README.md")); found != "" {
		t.Errorf("README.md names a version in %q; link to the changelog instead", found)
	}
}

// TestReadmeHasTheBenchmarksFigures checks that the README compares like with like: its table has the
// figures of the same systems, in the same two columns.
func TestReadmeHasTheBenchmarksFigures(t *testing.T) {
	got, want := speeds(t, "../README.md"), speeds(t, "reference/benchmarks.md")
	for _, system := range []string{"Tally", "Redis 8.8 with idempotency keys"} {
		if got[system] != want[system] || got[system][0] == "" {
			t.Errorf("README.md has the speeds %q for %s, want %q", got[system], system, want[system])
		}
	}
}

// speeds returns each system's writes per second without and with batching. A figure that was not
// measured is empty.
func speeds(t *testing.T, file string) map[string][2]string {
	t.Helper()
	_, rest, found := strings.Cut(read(t, file), "| one request per write | batched |")
	if !found {
		t.Fatalf("%s has no table of speeds", file)
	}
	table, _, _ := strings.Cut(rest, "\n\n")
	figure := regexp.MustCompile(`[\d,]+`)
	rows := map[string][2]string{}
	for _, line := range strings.Split(table, "\n")[2:] {
		cells := strings.Split(line, "|")
		rows[strings.TrimSpace(cells[1])] = [2]string{figure.FindString(cells[2]), figure.FindString(cells[3])}
	}
	return rows
}

// TestStateMachineListsItsFiles checks the list in the package comment of fsm.
func TestStateMachineListsItsFiles(t *testing.T) {
	listed := regexp.MustCompile(`\w+\.go\b`).FindAllString(read(t, "../fsm/doc.go"), -1)
	paths, err := filepath.Glob("../fsm/*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		if name := filepath.Base(path); name != "doc.go" && !strings.HasSuffix(name, "_test.go") && !slices.Contains(listed, name) {
			t.Errorf("fsm/doc.go does not list %s", name)
		}
	}
	for _, name := range listed {
		if !slices.Contains(paths, "../fsm/"+name) {
			t.Errorf("fsm/doc.go lists %s, which does not exist", name)
		}
	}
}

// TestOnceComesWithItsError checks that a guide that recommends deduplication also names the error
// of a duplicate. A program that does not expect that error reports a repeated payment as a failure.
func TestOnceComesWithItsError(t *testing.T) {
	duplicate := regexp.MustCompile(`already_applied|AlreadyApplied`)
	for _, page := range []string{"using/go.md", "using/holds.md", "using/retries.md"} {
		if !duplicate.MatchString(read(t, page)) {
			t.Errorf("docs/%s does not say that already_applied means success", page)
		}
	}
}
