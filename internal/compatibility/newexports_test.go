//go:build compatibility

package compatibility

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

const exportsFile = "internal/compatibility/exports.txt"

func TestNewExportsAreListed(t *testing.T) {
	t.Parallel()
	added := addedExports(listExports(t, newestRelease(t)), listExports(t, checkout))
	for _, problem := range checkListed(added, read(t, checkout, exportsFile)) {
		t.Errorf("%s: %s", exportsFile, problem)
	}
}

func addedExports(before, after []string) (added []string) {
	for _, name := range after {
		if !slices.Contains(before, name) {
			added = append(added, name)
		}
	}
	slices.Sort(added)
	return added
}

// listExports returns the names that a module exports on this system, such as server.Config and
// server.Config.Clock. apidiff would not report the contents of a new package or type.
func listExports(t *testing.T, tree string) (names []string) {
	module := moduleOf(t, tree) + "/"
	for _, p := range publicPackages(t, tree) {
		folder := strings.TrimPrefix(p.Path(), module)
		for _, name := range p.Scope().Names() {
			if !token.IsExported(name) {
				continue
			}
			names = append(names, folder+"."+name)
			if object, isType := p.Scope().Lookup(name).(*types.TypeName); isType {
				for _, member := range exportedMembers(object.Type()) {
					names = append(names, folder+"."+name+"."+member)
				}
			}
		}
	}
	return names
}

// publicPackages compiles and loads the packages that other modules can import.
func publicPackages(t *testing.T, tree string) (packages []*types.Package) {
	const libraries = `{{if and (ne .Name "main") .GoFiles}}{{.ImportPath}} {{.Export}}{{end}}`
	for _, line := range run(t, tree, "go", "list", "-buildvcs=false", "-export", "-f", libraries, "./...") {
		path, compiled, _ := strings.Cut(line, " ")
		if strings.Contains(path+"/", "/internal/") {
			continue
		}
		open := func(string) (io.ReadCloser, error) { return os.Open(compiled) }
		p, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
		if err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
	return packages
}

// exportedMembers returns the exported fields and methods of a type.
func exportedMembers(of types.Type) (names []string) {
	if structure, ok := of.Underlying().(*types.Struct); ok {
		for field := range structure.Fields() {
			names = append(names, field.Name())
		}
	}
	if !types.IsInterface(of) {
		of = types.NewPointer(of) // which has the methods of both kinds of receivers
	}
	for method := range types.NewMethodSet(of).Methods() {
		names = append(names, method.Obj().Name())
	}
	return slices.DeleteFunc(names, func(name string) bool { return !token.IsExported(name) })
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
			problems = append(problems, name+" is not a new export; delete its line")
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
		"internal/db/db.go": "package db; type Keys struct{}",
		"cart/keys.go":      `package cart; import "shop/internal/db"; type Keys = db.Keys`,
	})
	before := listExports(t, tree)
	writeFiles(t, tree, map[string]string{
		"cart/cart.go":        "package cart; type Cart struct{ Size, size int }; func (*Cart) Add() {}; const Max = 1",
		"cmd/old/main.go":     "package main; func main() {}; func Run() {}",
		"cmd/new/main.go":     "package main; func main() {}",
		"docs/docs_test.go":   "package docs",
		"internal/db/db.go":   "package db; type Keys struct{ Region string }; func Open() {}",
		"internal/tax/tax.go": "package tax; func Rate() {}",
		"pay/pay.go":          "package pay; func Pay() {}; type Card interface{ Charge() }",
	})
	got := addedExports(before, listExports(t, tree))
	want := []string{"cart.Cart.Add", "cart.Cart.Size", "cart.Keys.Region", "cart.Max", "pay.Card", "pay.Card.Charge", "pay.Pay"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestListOfExportsIsParsed(t *testing.T) {
	for list, want := range map[string]string{
		"# a comment\n\ncart.Max: forms show it\n": "",
		"# cart.Max: forms show it\n":              "cart.Max is a new export",
		"cart.Max\n":                               "cart.Max has no reason",
		"cart.Max: \n":                             "cart.Max has no reason",
		"cart.Max: forms show it\ncart.Min: too\n": "cart.Min is not a new export",
	} {
		problems := checkListed([]string{"cart.Max"}, list)
		if got, _, _ := strings.Cut(strings.Join(problems, ""), ";"); got != want || len(problems) > 1 {
			t.Errorf("%q: got %q, want %q", list, problems, want)
		}
	}
}
