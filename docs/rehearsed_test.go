package docs_test

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	blockLabel = regexp.MustCompile("<!-- block: (\\S+) -->\n( *```)?")
	// blockUse matches the calls with which scripts run a block, and the constants of the chart's test.
	blockUse = regexp.MustCompile(`(?m)^[^#\n]*?\b(?:(?:documented|replaces|stops|paste_and_leave)(?: \d| "\S+")?|adapted|together|block|block =) "?([a-z]+(?:-[a-z]+)+)`)
)

// TestNamedBlocksAreRun notices at once what the slow tests that run blocks by name would notice much later,
// or never: a name that is missing, ambiguous or unused.
func TestNamedBlocksAreRun(t *testing.T) {
	pages := map[string]string{} // by the name of a block
	walk(t, ".md", func(file, content string) {
		for _, label := range blockLabel.FindAllStringSubmatch(content, -1) {
			if name := label[1]; label[2] == "" || pages[name] != "" {
				t.Errorf("%s: the name %s must be unique, and stand directly above a code block", file, name)
			}
			pages[label[1]] = file
		}
	})
	tests := []string{"../deploy/helm/manual_test.go"}
	for _, pattern := range []string{"../scripts/*_test.sh", "../scripts/lib/*.sh"} {
		found, err := filepath.Glob(pattern)
		check(t, err)
		tests = append(tests, found...)
	}
	unused := maps.Clone(pages)
	for _, test := range tests {
		content, err := os.ReadFile(test)
		check(t, err)
		for _, use := range blockUse.FindAllStringSubmatch(strings.ReplaceAll(string(content), "&&", "\n"), -1) {
			delete(unused, use[1])
			if pages[use[1]] == "" {
				t.Errorf("%s runs the block %s, but no page has the line <!-- block: %[2]s -->", test, use[1])
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unused)) {
		t.Errorf("no test runs the block %s of %s; run it, or remove its name", name, pages[name])
	}
}
