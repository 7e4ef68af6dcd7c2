package docs_test

import (
	"cmp"
	"maps"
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

// TestReadmeHasTheBenchmarksFigures checks that the README compares like with like: its table has
// every system of the benchmark, and the figures of the same two columns.
func TestReadmeHasTheBenchmarksFigures(t *testing.T) {
	namesInBenchmarks := map[string]string{
		"Tally over HTTP, with idempotency keys":        "Tally",
		"Redis 8.8, with a script for idempotency keys": "Redis 8.8 with idempotency keys",
		"Tally over the Redis protocol":                 "Tally through go-redis",
	}
	got := map[string][2]string{}
	for system, figures := range speeds(t, "../README.md") {
		got[cmp.Or(namesInBenchmarks[system], system)] = figures
	}
	if want := speeds(t, "reference/benchmarks.md"); !maps.Equal(got, want) {
		t.Errorf("README.md has the speeds\n%q, want\n%q", got, want)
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
	for _, page := range []string{"using/go.md", "using/holds.md", "using/recipes-seats.md"} {
		if !duplicate.MatchString(read(t, page)) {
			t.Errorf("docs/%s does not say that already_applied means success", page)
		}
	}
}
