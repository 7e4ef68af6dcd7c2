//go:build compatibility

package compatibility

import (
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// apidiff is not in go.mod, because it would raise the versions of the product's dependencies.
const apidiff = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f"

// goAPI matches what apidiff says about the packages that the manual tells programs to import.
var goAPI = regexp.MustCompile(`^- (\./|package \S+/)(client|counter|server|server/servertest)[.:]`)

// TestGo compares the names of the Go API, and their types.
func TestGo(t *testing.T) {
	t.Parallel()
	changes := run(t, checkout, "go", "run", apidiff, "-m", "-incompatible", writeExports(t, release(t)), writeExports(t, checkout))
	changes = slices.DeleteFunc(changes, func(change string) bool { return !goAPI.MatchString(change) })
	report(t, readManual(t, release(t)).filter(changes, ": "))
}

// writeExports returns the path of a file that describes a module's exports to apidiff.
func writeExports(t *testing.T, tree string) string {
	file := filepath.Join(t.TempDir(), "exports")
	run(t, tree, "go", "run", apidiff, "-m", "-w", file, moduleOf(t, tree))
	return file
}

func moduleOf(t *testing.T, tree string) string { return run(t, tree, "go", "list", "-m")[0] }
