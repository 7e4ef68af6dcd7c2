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

// TestReadmeHasTheBenchmarksFigures checks that each row of the README's table begins a row of the benchmarks.
func TestReadmeHasTheBenchmarksFigures(t *testing.T) {
	const heading = "| job | Tally | Redis | ratio |"
	_, rest, found := strings.Cut(read(t, "../README.md"), heading+"\n|---|---|---|---|\n")
	benchmarks := read(t, "reference/benchmarks.md")
	if !found || !strings.Contains(benchmarks, heading) {
		t.Fatalf("README.md and the benchmarks must both have a table with the heading %s", heading)
	}
	table, _, _ := strings.Cut(rest, "\n\n")
	for row := range strings.SplitSeq(table, "\n") {
		if !strings.Contains(benchmarks, "\n"+row) {
			t.Errorf("the benchmarks have no row that begins with %s", row)
		}
	}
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
