package manual_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tally/internal/testkit/manual"
)

type recorder struct{ failed bool }

func (r *recorder) Fatalf(string, ...any) { r.failed = true }

func TestBlocks(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.md")
	text := "# Page\n```sh\na\n```\n## One\n```sh\n# b\n```\n```\nc\n```\n### Below\n```sh\nd\n```\n## Two\n```sh\ne\n```\n"
	if err := os.WriteFile(page, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ heading, language, want string }{
		{"", "sh", "a\n# b\nd\ne\n"},
		{"One", "sh", "# b\nd\n"},
		{"One", "", "c\n"},
		{"Below", "sh", "d\n"},
		{"Two", "go", ""},
		{"b", "sh", ""},
	} {
		r := new(recorder)
		if got := strings.Join(manual.Blocks(r, page, test.heading, test.language), ""); got != test.want || r.failed != (got == "") {
			t.Errorf("%+v: got %q; failed: %t", test, got, r.failed)
		}
	}
}

func TestGenerated(t *testing.T) {
	defer func(before bool) { *manual.Update = before }(*manual.Update)
	const (
		outdated = "Above\n<!-- generated: pets -->\n\n- cat\n\n<!-- end of pets -->\nBelow\n"
		current  = "Above\n<!-- generated: pets -->\n\n- dog\n\n<!-- end of pets -->\nBelow\n"
		unmarked = "Above\n<!-- generated: pets -->\n"
	)
	for _, test := range []struct {
		before, after string
		update, fails bool
	}{
		{before: current, after: current},
		{before: outdated, after: outdated, fails: true},
		{before: outdated, after: current, update: true},
		{before: unmarked, after: unmarked, update: true, fails: true},
	} {
		page := filepath.Join(t.TempDir(), "page.md")
		if err := os.WriteFile(page, []byte(test.before), 0o600); err != nil {
			t.Fatal(err)
		}
		r := new(recorder)
		*manual.Update = test.update
		manual.Generated(r, page, "pets", manual.Item("dog"))
		if got, err := os.ReadFile(page); err != nil || string(got) != test.after || r.failed != test.fails {
			t.Errorf("%+v: got %q, %v; failed: %t", test, got, err, r.failed)
		}
	}
}
