package architecture

import (
	"bytes"
	"cmp"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"tally/internal/testkit/need"
)

// TestTypesOnOtherSystems type-checks the module and its tests for the other systems of a release.
// A build would compile every library again, so only the tier long makes one.
func TestTypesOnOtherSystems(t *testing.T) {
	need.Slow(t)
	for _, system := range []string{"darwin", "linux"} {
		for _, err := range typeErrors(t, "../../..", system, "arm64") {
			t.Errorf("on %s/arm64: %v", system, err)
		}
	}
}

func TestCallThatOnlyLinuxHasIsFound(t *testing.T) {
	need.Slow(t)
	module := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":       "module disk\ngo 1.26",
		"disk_test.go": `package disk; import "syscall"; func sync() error { return syscall.Fdatasync(1) }`,
	} {
		if err := os.WriteFile(filepath.Join(module, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	errs := typeErrors(t, module, "darwin", "arm64")
	if len(errs) != 1 || !strings.Contains(errs[0].Error(), "undefined: syscall.Fdatasync") {
		t.Errorf("got %v", errs)
	}
}

// listedPackage is a part of the output of go list.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	DepOnly         bool
}

// listPackages returns the packages of a module and of its tests, each after its dependencies.
func listPackages(t *testing.T, module, system, processor string) (packages []listedPackage) {
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly", "./...")
	list.Dir, list.Stderr = module, t.Output()
	list.Env = append(list.Environ(), "GOOS="+system, "GOARCH="+processor, "CGO_ENABLED=0")
	output, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		// The go command generates the main packages of tests, and unsafe is built in.
		if !strings.HasSuffix(p.ImportPath, ".test") && p.ImportPath != "unsafe" {
			packages = append(packages, p)
		}
	}
	return packages
}

type importerFunc func(path string) *types.Package

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path), nil }

func typeErrors(t *testing.T, module, system, processor string) (errs []error) {
	positions := token.NewFileSet()
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for _, p := range listPackages(t, module, system, processor) {
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
		config := types.Config{
			IgnoreFuncBodies: p.DepOnly,
			Sizes:            types.SizesFor("gc", processor),
			Importer:         importerFunc(func(path string) *types.Package { return checked[cmp.Or(p.ImportMap[path], path)] }),
			Error:            func(err error) { errs = append(errs, err) },
		}
		checked[p.ImportPath], _ = config.Check(p.ImportPath, positions, files, nil) // Error gets all errors
	}
	return errs
}
