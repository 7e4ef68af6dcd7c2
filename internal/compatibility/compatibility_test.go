//go:build compatibility

// Package compatibility tests that the checkout offers everything that a release offers.
// scripts/compatibility_test.sh runs it. The arguments are the source directories of the releases,
// oldest first.
//
// Most tests derive a list from each source tree, with one line for each thing that a user can rely
// on. The checkout may add lines, but must not lose any.
package compatibility

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const checkout = "../.."

// changedDefaults has the defaults that were changed on purpose. Each needs a reason why programs keep
// working, and a line in the changelog.
var changedDefaults = []struct{ flag, released, now string }{
	// A node only exits later. The others replace a leader whose disk hangs without waiting for that.
	{"tally serve --storage-timeout", "2s", "30s"},
}

// withChangedDefaults replaces the released values of changedDefaults in a list. So any other value
// still fails the comparison.
func withChangedDefaults(list []string) []string {
	const line = "flag %s VALUE with the default %q"
	for _, change := range changedDefaults {
		if i := slices.Index(list, fmt.Sprintf(line, change.flag, change.released)); i >= 0 {
			list[i] = fmt.Sprintf(line, change.flag, change.now)
		}
	}
	return list
}

// TestTally compares the commands of tally, its flags with their defaults, and the metrics of tally
// serve.
func TestTally(t *testing.T) {
	compare(t, releasesToCompile(t), func(t *testing.T, tree string) []string {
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
		list := run(t, tree, "go", "run", "-buildvcs=false", "-overlay", file, "./cmd/tally", t.TempDir())
		return withChangedDefaults(list)
	})
}

// TestNode compares the flags in the help of cmd/node. TestTally also sees the hidden ones, because
// tally serve is the same command.
func TestNode(t *testing.T) {
	usage := regexp.MustCompile(`^  (?:(-\w), |    )(--[\w-]+)`)
	compare(t, releasesToCompile(t), func(t *testing.T, tree string) (list []string) {
		for _, line := range run(t, tree, "go", "run", "-buildvcs=false", "./cmd/node", "--help") {
			if match := usage.FindStringSubmatch(line); match != nil {
				list = append(list, "flag node "+match[2])
				if match[1] != "" {
					list = append(list, "flag node "+match[1])
				}
			}
		}
		return list
	})
}

func TestJavaScript(t *testing.T) {
	compare(t, releases(t), func(t *testing.T, tree string) []string {
		return run(t, tree, "node", absolute(t, "testdata/list.mjs"))
	})
}

func releases(t *testing.T) []string {
	if flag.NArg() == 0 {
		t.Fatal("no release to compare with; run scripts/compatibility_test.sh")
	}
	return flag.Args()
}

func newestRelease(t *testing.T) string {
	all := releases(t)
	return all[len(all)-1]
}

// releasesToCompile returns the releases for lists that need the Go compiler. The newest release has
// passed these tests, so its lists include those of the older ones.
func releasesToCompile(t *testing.T) []string {
	if testing.Short() {
		return []string{newestRelease(t)}
	}
	return releases(t)
}

// each runs a subtest for each release.
func each(t *testing.T, releases []string, test func(t *testing.T, release string)) {
	for _, release := range releases {
		t.Run(filepath.Base(release), func(t *testing.T) { test(t, release) })
	}
}

// compare fails if the list of a release has a line that the list of the checkout lacks.
func compare(t *testing.T, releases []string, list func(t *testing.T, tree string) []string) {
	t.Parallel()
	offered := list(t, checkout)
	each(t, releases, func(t *testing.T, release string) {
		report(t, "removed", missing(t, list(t, release), offered))
	})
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

func report(t *testing.T, how string, lines []string) {
	t.Helper()
	if len(lines) > 0 {
		t.Errorf("%s since the release, which breaks programs that were written for it:\n%s", how, strings.Join(lines, "\n"))
	}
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
