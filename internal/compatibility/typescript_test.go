//go:build compatibility

package compatibility

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	declarations        = "sdk/js/types/index.d.ts"
	requireDeclarations = "sdk/js/types/require.d.cts"
	hookDeclarations    = "sdk/js/types/react.d.ts"
)

var tsc = flag.String("tsc", "tsc", "the TypeScript compiler")

// TestTypeScript compiles programs for the types of a release against those of the checkout.
func TestTypeScript(t *testing.T) {
	t.Parallel()
	each(t, releases(t), func(t *testing.T, release string) {
		if output, err := compile(t, release, read(t, checkout, declarations), read(t, checkout, hookDeclarations)); err != nil {
			t.Errorf("the types have changed since the release, which breaks programs that were written for it: %v\n%s", err, output)
		}
	})
}

// TestTypeScriptFindsBreaks changes the checkout's types in ways that keep all names.
func TestTypeScriptFindsBreaks(t *testing.T) {
	t.Parallel()
	types, hooks := read(t, checkout, declarations), read(t, checkout, hookDeclarations)
	for _, c := range []struct{ types, hooks, reported string }{
		{types, hooks + "export interface CounterOptions { tenant: string }\n", "useCounter"},
		{types + "export interface DeleteGroupCountersOptions { tenant: string }\n", hooks, "'tenant' is missing"},
		{strings.Replace(types, "  definite: boolean", "  definite?: boolean", 1), hooks, "definite"},
		{types + "export interface CallOptions { tenant?: string }\nexport interface TallyError { tenant: string }\n", hooks, ""},
	} {
		if output, err := compile(t, checkout, c.types, c.hooks); (err == nil) != (c.reported == "") || !strings.Contains(output, c.reported) {
			t.Errorf("want a report of %q, got %v\n%s", c.reported, err, output)
		}
	}
}

// compile compiles testdata/program.mts, and the release's own tests of its types, against types.
// If the release has hooks for React, it does the same with testdata/hooks.mts and hooks.
func compile(t *testing.T, release, types, hooks string) (output string, _ error) {
	// A type may become wider, so that a line that was an error is none.
	lenient := strings.NewReplacer("@ts-expect-error", "@ts-ignore")
	// 0.10.0 was released with this change of the types of 0.9.0, and its changelog says so.
	known := strings.NewReplacer("  cache: 'no-store'\n  redirect: 'error'\n", "  cache?: 'no-store'\n  redirect: 'error' | 'manual'\n")
	files := map[string]string{
		"dist/tally.d.mts":     types,
		"dist/tally.d.cts":     read(t, checkout, requireDeclarations),
		"released/tally.d.mts": known.Replace(read(t, release, declarations)),
		"test/program.mts":     read(t, "testdata", "program.mts"),
		"test/import.mts":      lenient.Replace(read(t, release, "sdk/js/test/types.ts")),
		"test/require.cts":     lenient.Replace(read(t, release, "sdk/js/test/types.cts")),
		"tsconfig.json":        `{"compilerOptions": {"target": "es2022", "module": "nodenext", "strict": true, "noEmit": true, "types": []}, "include": ["test"]}`,
	}
	if _, err := os.Stat(filepath.Join(release, hookDeclarations)); err == nil {
		// A program passes the checkout's client to the hooks, so both get the checkout's types.
		imports := strings.NewReplacer("'./index.d.ts'", "'../dist/tally.mjs'")
		files["dist/tally.react.d.mts"] = imports.Replace(hooks)
		files["released/tally.react.d.mts"] = imports.Replace(read(t, release, hookDeclarations))
		files["test/hooks.mts"] = read(t, "testdata", "hooks.mts")
	}
	dir := t.TempDir()
	writeFiles(t, dir, files)
	cmd := exec.CommandContext(t.Context(), *tsc)
	cmd.Dir = dir
	text, err := cmd.CombinedOutput()
	return strings.ReplaceAll(string(text), dir+"/", ""), err
}

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func read(t *testing.T, tree, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(tree, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
