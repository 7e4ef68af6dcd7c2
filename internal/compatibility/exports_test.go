//go:build compatibility

package compatibility

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	// apidiff is not in go.mod, because it would raise the versions of the product's dependencies.
	apidiff     = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f"
	exportsFile = "internal/compatibility/exports.txt"
)

// TestGoIdentifiers fails for an export that has changed, and for a new one that exportsFile lacks.
func TestGoIdentifiers(t *testing.T) {
	t.Parallel()
	after := writeExports(t, checkout)
	each(t, releasesToCompile(t), func(t *testing.T, release string) {
		before := writeExports(t, release)
		changes := run(t, checkout, "go", "run", apidiff, "-m", "-incompatible", before, after)
		report(t, "changed", slices.DeleteFunc(changes, func(change string) bool {
			return strings.HasPrefix(change, "- ./fsm.HighestLevel: value changed ")
		}))
		if release != newestRelease(t) {
			return
		}
		for _, problem := range checkListed(addedExports(t, checkout, before, after), read(t, checkout, exportsFile)) {
			t.Errorf("%s: %s", exportsFile, problem)
		}
	})
}

// writeExports returns the path of a file that describes a module's exports to apidiff.
func writeExports(t *testing.T, tree string) string {
	file := filepath.Join(t.TempDir(), "exports")
	run(t, tree, "go", "run", apidiff, "-m", "-w", file, moduleOf(t, tree))
	return file
}

func moduleOf(t *testing.T, tree string) string { return run(t, tree, "go", "list", "-m")[0] }

// addedExports compares two files of writeExports, of which after describes tree. It returns names
// such as server.Config.Clock, and the folders of new packages.
func addedExports(t *testing.T, tree, before, after string) (added []string) {
	module := moduleOf(t, tree) + "/"
	// Nobody can import a program, or a package that has only tests.
	private := run(t, tree, "go", "list", "-f", `{{if or (eq .Name "main") (not .GoFiles)}}{{.ImportPath}}{{end}}`, "./...")
	plain := strings.NewReplacer("- package "+module, "", "- ./", "", "(*", "", ")", "")
	for _, change := range run(t, tree, "go", "run", apidiff, "-m", before, after) {
		name, isNew := strings.CutSuffix(plain.Replace(change), ": added")
		folder, _, _ := strings.Cut(name, ".")
		if isNew && !slices.Contains(private, module+folder) {
			added = append(added, name)
		}
	}
	slices.Sort(added)
	return slices.Compact(added)
}

// checkListed returns how a list in the format of exportsFile differs from the added exports.
func checkListed(added []string, list string) (problems []string) {
	listed := map[string]bool{}
	for line := range strings.Lines(list) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		name, reason, _ := strings.Cut(line, ":")
		listed[name] = true
		switch {
		case !slices.Contains(added, name):
			problems = append(problems, name+" is no new export; delete its line")
		case reason == "":
			problems = append(problems, name+" has no reason; add one after a colon")
		}
	}
	for _, name := range added {
		if !listed[name] {
			problems = append(problems, name+" is a new export; move it below internal/, or list it with a reason")
		}
	}
	return problems
}

func TestNewExportsAreFound(t *testing.T) {
	t.Parallel()
	tree := t.TempDir()
	writeFiles(t, tree, map[string]string{
		"go.mod":            "module shop\ngo 1.26",
		"cart/cart.go":      "package cart; type Cart struct{}",
		"cmd/old/main.go":   "package main; func main() {}",
		"internal/db/db.go": "package db",
	})
	before := writeExports(t, tree)
	writeFiles(t, tree, map[string]string{
		"cart/cart.go":        "package cart; type Cart struct{ Size, size int }; func (*Cart) Add() {}; const Max = 1",
		"cmd/old/main.go":     "package main; func main() {}; func Run() {}",
		"cmd/new/main.go":     "package main; func main() {}",
		"docs/docs_test.go":   "package docs",
		"internal/db/db.go":   "package db; func Open() {}",
		"internal/tax/tax.go": "package tax; func Rate() {}",
		"pay/pay.go":          "package pay; func Pay() {}",
	})
	got := addedExports(t, tree, before, writeExports(t, tree))
	if want := []string{"cart.Cart.Add", "cart.Cart.Size", "cart.Max", "pay"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNewExportsNeedAReason(t *testing.T) {
	for list, want := range map[string]string{
		"# a comment\n\ncart.Max: forms show it\n": "",
		"# cart.Max: forms show it\n":              "cart.Max is a new export",
		"cart.Max\n":                               "cart.Max has no reason",
		"cart.Max: \n":                             "cart.Max has no reason",
		"cart.Max: forms show it\ncart.Min: too\n": "cart.Min is no new export",
	} {
		problems := checkListed([]string{"cart.Max"}, list)
		if got, _, _ := strings.Cut(strings.Join(problems, ""), ";"); got != want || len(problems) > 1 {
			t.Errorf("%q: got %q, want %q", list, problems, want)
		}
	}
}
