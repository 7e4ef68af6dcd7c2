//go:build compatibility

package compatibility

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// manual has the words that the pages for users show as code.
type manual map[string]bool

var (
	code = regexp.MustCompile("(?s)```.*?```|`[^`]+`")
	word = regexp.MustCompile(`\w+`)
)

func readManual(t *testing.T, tree string) manual {
	m := manual{}
	for _, pattern := range []string{"README.md", "sdk/*/README.md", "docs/concepts/*.md", "docs/using/*.md", "docs/operating/*.md", "docs/reference/*.md"} {
		pages, _ := fs.Glob(os.DirFS(tree), pattern)
		if len(pages) == 0 {
			t.Fatalf("%s has no page %s", tree, pattern)
		}
		for _, page := range pages {
			for _, name := range word.FindAllString(strings.Join(code.FindAllString(read(t, tree, page), -1), " "), -1) {
				m[name] = true
			}
		}
	}
	return m
}

// filter keeps the lines about a name that the manual shows. The name of a line is the last word before
// the separator. The manual does not say which type a method belongs to, so a name counts for all types.
// Users call a Python constructor without writing its name.
func (m manual) filter(lines []string, separator string) []string {
	return slices.DeleteFunc(lines, func(line string) bool {
		subject, _, _ := strings.Cut(line, separator)
		words := word.FindAllString(strings.TrimSuffix(subject, ".__init__"), -1)
		return !m[words[len(words)-1]]
	})
}

func TestOnlyShownNamesCount(t *testing.T) {
	got := readManual(t, release(t)).filter([]string{
		"- ./client.(*Client).Increase: removed",
		"- ./client.(*Client).NeverShown: removed",
		"- package tally/server/servertest: removed",
	}, ": ")
	if len(got) != 2 || !strings.Contains(got[0], "Increase") || !goAPI.MatchString(got[0]) || !goAPI.MatchString(got[1]) {
		t.Errorf("got %q, want the first line and the last, both as parts of the Go API", got)
	}
}
