//go:build compatibility

package compatibility

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// apidiff is not in go.mod, because it would raise the versions of the product's dependencies.
const apidiff = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f"

// TestGoIdentifiers fails for an export that has changed.
func TestGoIdentifiers(t *testing.T) {
	t.Parallel()
	after := writeExports(t, checkout)
	each(t, releasesToCompile(t), func(t *testing.T, release string) {
		before := writeExports(t, release)
		changes := run(t, checkout, "go", "run", apidiff, "-m", "-incompatible", before, after)
		report(t, "changed", slices.DeleteFunc(changes, func(change string) bool {
			return strings.HasPrefix(change, "- ./fsm.HighestLevel: value changed ")
		}))
	})
}

// writeExports returns the path of a file that describes a module's exports to apidiff.
func writeExports(t *testing.T, tree string) string {
	file := filepath.Join(t.TempDir(), "exports")
	run(t, tree, "go", "run", apidiff, "-m", "-w", file, moduleOf(t, tree))
	return file
}

func moduleOf(t *testing.T, tree string) string { return run(t, tree, "go", "list", "-m")[0] }
