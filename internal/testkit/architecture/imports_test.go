// Package architecture checks the dependencies between the packages of this repository.
package architecture

import (
	"cmp"
	"errors"
	"go/build"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// rule says what the packages in a folder may import, in addition to the standard library and to
// packages in the same folder. The words are folders of this repository, without a leading
// "internal/", and:
//
//	raft     hashicorp/raft with its log stores
//	echo     labstack/echo
//	modules  all other modules
type rule struct{ folder, imports string }

// rules has lower layers first. The first rule that matches a package applies.
func rules() []rule {
	const base = "modules counter encoding monitoring system overload state"
	const node = base + " raft replication fsm events backup cluster access httpapi redisapi"
	return []rule{
		{"encoding/timetext", ""},
		{"counter", "encoding/timetext"},
		{"encoding", "modules counter"},
		{"monitoring", "modules counter"},
		{"system", "modules counter encoding monitoring"},
		{"overload", "modules counter monitoring"},
		{"state", "modules counter encoding monitoring"},
		{"replication", "modules raft encoding monitoring system overload"},
		{"fsm", "modules raft counter encoding monitoring/inspect state"},
		{"events", "modules counter encoding monitoring overload state system replication"},
		{"backup", "modules raft counter encoding monitoring system replication fsm"},
		{"cluster", base + " raft replication fsm"},
		{"access", base + " events"},
		{"docs", ""},
		{"sdk", ""},
		{"console", "sdk"},
		{"httpapi", base + " echo events access docs console"},
		{"redisapi", base + " access"},
		{"client", "modules counter encoding monitoring/inspect"},
		{"server/servertest", "counter client server"},
		{"server", node},
		{"launch", "modules"},
		{"cmd/tally/internal/migrate", base + " raft replication fsm cluster server"},
		{"cmd", base + " raft replication/storage fsm backup access/identity client server launch"},

		// Not in the product.
		{"testkit", node + " server"},
		{"jepsen-lite/internal/shipped", "counter client launch jepsen-lite/history jepsen-lite/internal/proc"},
		{"jepsen-lite/internal/sim", node + " server testkit jepsen-lite"},
		{"jepsen-lite", "modules raft counter system/certs fsm launch testkit"},
		{"examples", "counter client"},
		{"bench", "modules counter system/certs events/history access/identity client launch testkit"},
	}
}

func TestNoRuleAllowsAHigherLayer(t *testing.T) {
	for i, lower := range rules() {
		for _, higher := range rules()[i+1:] {
			if !within(lower.folder, higher.folder) && !within(higher.folder, lower.folder) && lower.allows(higher.folder) {
				t.Errorf("%s may import %s, which is in a higher layer", lower.folder, higher.folder)
			}
		}
	}
}

func TestPackagesImportOnlyWhatTheyMay(t *testing.T) {
	const root = "../../.."
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() || path == root {
			return err
		}
		_, err = os.Stat(filepath.Join(path, "go.mod"))
		if otherModule := err == nil; otherModule || entry.Name() == "node_modules" || entry.Name() == "testdata" || strings.HasPrefix(entry.Name(), ".") {
			return fs.SkipDir
		}
		// Without build tags and tests: those may import more.
		pkg, err := build.ImportDir(path, 0)
		if errors.As(err, new(*build.NoGoError)) {
			return nil
		}
		if err != nil {
			return err
		}
		folder, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		check(t, strings.TrimPrefix(filepath.ToSlash(folder), "internal/"), pkg.Imports)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func check(t *testing.T, folder string, imports []string) {
	t.Helper()
	const place = "rules() in internal/testkit/architecture/imports_test.go"
	at := slices.IndexFunc(rules(), func(r rule) bool { return within(folder, r.folder) })
	if at < 0 && len(imports) > 0 {
		t.Errorf("no rule says what %s may import; add one to %s", folder, place)
		return
	}
	for _, imported := range imports {
		if rule := rules()[at]; !rule.allows(wordOf(imported)) {
			t.Errorf("%s imports %s. In addition to the standard library, %s may import only: %s. Move the code, or change %s.",
				folder, imported, rule.folder, cmp.Or(rule.imports, "nothing"), place)
		}
	}
}

func (r rule) allows(word string) bool {
	return word == "" || within(word, r.folder) ||
		slices.ContainsFunc(strings.Fields(r.imports), func(allowed string) bool { return within(word, allowed) })
}

func within(path, folder string) bool { return path == folder || strings.HasPrefix(path, folder+"/") }

// wordOf returns the word for an imported package in the rules, empty for the standard
// library.
func wordOf(imported string) string {
	first, _, _ := strings.Cut(imported, "/")
	folder, isHere := strings.CutPrefix(imported, "tally/")
	switch {
	case isHere:
		return strings.TrimPrefix(folder, "internal/")
	case !strings.Contains(first, "."):
		return ""
	case strings.HasPrefix(imported, "github.com/hashicorp/raft"):
		return "raft"
	case strings.HasPrefix(imported, "github.com/labstack/echo"):
		return "echo"
	}
	return "modules"
}
