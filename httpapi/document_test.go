package httpapi_test

import (
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/testkit/clustertest"
)

var update = flag.Bool("update", false, "write the replies to the examples into the manual")

type manualPage struct {
	path string
	// The revisions of each part start at the next multiple of 100, so a new example changes those
	// of its own part only. A part is a section, or else the whole page.
	bySection bool
}

var pagesWithExamples = []manualPage{
	{"../docs/using/counters.md", true},
	{"../docs/using/watches.md", false}, // all sections use the same positions
	{"../docs/reference/cluster-api.md", true},
}

// TestDocument runs the examples of the manual, page after page on one state, and compares the
// replies. With -update the test writes the replies.
func TestDocument(t *testing.T) {
	a := newAPI(t, func(c *httpapi.Config) { c.ClusterID = func() string { return "documented" } })
	count := 0
	for _, page := range pagesWithExamples {
		page.run(t, a, withoutRandom, func(first bool) {
			if first && count > 0 {
				a.backend.advance((a.backend.revision/100 + 1) * 100)
			}
			count++
		})
	}
}

// pagesOnANode have examples that need a real node. Each begins with an empty one.
var pagesOnANode = []manualPage{{path: "../docs/using/contributions.md"}, {path: "../docs/using/rankings.md"},
	{path: "../docs/using/http.md"},
	{path: "../docs/using/holds.md"}, {path: "../docs/using/once.md"},
	{path: "../docs/using/queries.md"}}

func TestDocumentOnANode(t *testing.T) {
	for _, page := range pagesOnANode {
		clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
			stable := func(text string) string { return ofTheRun.ReplaceAllString(withoutRandom(text), "$1:_") }
			page.run(t, apiOf(t, c.WaitLeader()), stable, func(bool) { waitRankings(c) })
		})
	}
}

// run runs the examples of the page, and compares what stable leaves of the replies. It calls
// prepare before each example, and says whether that is the first of its part.
func (page manualPage) run(t *testing.T, a *api, stable func(string) string, prepare func(first bool)) {
	t.Helper()
	document := readPage(t, page.path)
	if len(exampleCommands(document)) == 0 {
		t.Errorf("%s has no examples", page.path)
	}
	parts := []string{document}
	if page.bySection {
		parts = strings.SplitAfter(document, "\n## ")
	}
	updated := ""
	for _, part := range parts {
		for i, e := range exampleCommands(part) {
			prepare(i == 0)
			reply := a.curl(strings.Replace(e.command, " -i ", " ", 1))
			output := reply.body
			if strings.Contains(e.command, " -i ") {
				output = withHeaders(reply)
			}
			if got, want := stable(output), stable(e.output); got == want {
				output = e.output
			} else if !*update {
				t.Errorf("%s: $ %s\ngot  %swant %s", page.path, e.command, got, want)
			}
			command := "$ " + e.command + "\n"
			before, after, _ := strings.Cut(part, command+e.output)
			updated, part = updated+before+command+output, after
		}
		updated += part
	}
	if *update {
		if err := os.WriteFile(page.path, []byte(updated), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// TestAllExamplesRun fails for a page with examples that no test runs.
func TestAllExamplesRun(t *testing.T) {
	const runByScript = "../docs/using/local-cluster.md" // scripts/cluster_test.sh
	paths, err := filepath.Glob("../docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	withExamples := slices.DeleteFunc(paths, func(path string) bool {
		return path == runByScript || !strings.Contains(readPage(t, path), "```console\n$ curl")
	})
	var listed []string
	for _, page := range slices.Concat(pagesWithExamples, pagesOnANode) {
		listed = append(listed, page.path)
	}
	if slices.Sort(listed); !slices.Equal(withExamples, listed) {
		t.Errorf("the pages with examples are\n%v, but pagesWithExamples and pagesOnANode have\n%v", withExamples, listed)
	}
}

// TestErrorTable compares the table of errors in the manual with counter.Codes.
func TestErrorTable(t *testing.T) {
	_, table, _ := strings.Cut(readPage(t, "../docs/reference/errors.md"), "compares this table with the code -->\n")
	table, _, _ = strings.Cut(table, "<!-- end of errors -->")
	if want := errorTable(); table != want {
		t.Errorf("the table of errors should be\n%s", want)
	}
}

func readPage(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// example is one command of a console block with its output.
type example struct{ command, output string }

func exampleCommands(document string) []example {
	var list []example
	inside := false
	for line := range strings.Lines(document) {
		command, isCommand := strings.CutPrefix(line, "$ ")
		switch {
		case strings.HasPrefix(line, "```"):
			inside = strings.TrimSpace(line) == "```console"
		case inside && isCommand:
			list = append(list, example{command: strings.TrimSpace(command)})
		case inside:
			list[len(list)-1].output += line
		}
	}
	return list
}

// withHeaders formats a reply like curl -i, without Date and sorted by name.
func withHeaders(r reply) string {
	text := fmt.Sprintf("HTTP/1.1 %d %s\n", r.status, http.StatusText(r.status))
	for _, name := range slices.Sorted(maps.Keys(r.header)) {
		text += name + ": " + r.header.Get(name) + "\n"
	}
	return text + "\n" + r.body
}

// withoutRandom replaces what differs from run to run.
func withoutRandom(text string) string {
	return regexp.MustCompile(`("requestId":"|X-Request-Id: |retry: |remembers it until )[!#-~]+`).ReplaceAllString(text, "${1}any")
}

func errorTable() string {
	table := "| code | status | errorCode | definite | meaning |\n|---|---|---|---|---|\n"
	for _, info := range counter.Codes() {
		errorCode, definite := "", "yes"
		if info.ErrorCode != 0 {
			errorCode = fmt.Sprint(info.ErrorCode)
		}
		if !info.Definite {
			definite = "**no**"
		}
		table += fmt.Sprintf("| `%s` | %d | %s | %s | %s |\n", info.Code, info.Status, errorCode, definite, info.Title)
	}
	return table
}
