package httpapi_test

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/manual"
)

// pagesOnANode lists the pages whose examples run on a real node. Each list begins with an empty one.
var pagesOnANode = [][]manualPage{
	{{path: "../docs/using/counters.md"}},
	{{path: "../docs/using/counters.md", until: "## Questions about counters"}, {path: "../docs/using/watches.md"}},
	{{path: "../docs/using/contributions.md"}},
	{{path: "../docs/using/holds.md"}},
	{{path: "../docs/using/queries.md"}},
	{{path: "../docs/using/recipes.md"}},
	{{path: "../docs/using/retries.md"}},
	{{path: "../docs/using/timeline.md"}},
}

// A manualPage selects the examples of one page.
type manualPage struct {
	path  string
	until string // a heading at which the reader moves on to the next page, or "" to run all examples
}

// clusterPage shows addresses, indexes and terms, which differ on every real cluster.
const clusterPage = "../docs/reference/http.md"

// TestDocument runs the examples of the manual, and compares the replies. With -update the test
// writes the replies.
func TestDocument(t *testing.T) {
	(&reader{api: newAPI(t), prepare: func() {}}).run(manualPage{path: clusterPage})
	for _, pages := range pagesOnANode {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(time.Date(2030, 1, 1, 9, 15, 0, 0, time.UTC))) // the time in the manual
			c := clustertest.New(t, clustertest.Options{Nodes: 1})
			n := c.WaitLeader()
			c.WaitFor("the node has recorded itself as a member", func() bool { return len(n.Machine().Members()) == 1 })
			r := &reader{api: apiOf(t, n), prepare: func() { waitRankings(c) }}
			for _, p := range pages {
				r.run(p)
			}
		})
	}
}

// A reader types the examples of the manual. Where one has the cursor of an earlier reply, the
// reader sends the cursor that the node really gave.
type reader struct {
	*api
	prepare          func()   // called before each example
	toNode, toManual []string // pairs of cursors, for strings.NewReplacer
}

// cursorText matches the part of a cursor that depends on the cluster's random ID.
var cursorText = regexp.MustCompile(`"cursor":"(?:[0-9]+-)?([^"]+)"`)

func (r *reader) run(p manualPage) {
	r.t.Helper()
	rest, updated := readPage(r.t, p.path), ""
	for _, e := range exampleCommands(r.t, p.path) {
		command := "$ " + e.command + "\n"
		before, after, _ := strings.Cut(rest, command+e.output)
		if p.until != "" && strings.Contains(before, "\n"+p.until+"\n") {
			break
		}
		output := r.answer(e)
		if got, want := withoutRandom(output), withoutRandom(e.output); got == want {
			output = e.output
		} else if !*manual.Update {
			r.t.Errorf("%s: $ %s\ngot  %swant %s", p.path, e.command, got, want)
		}
		updated, rest = updated+before+command+output, after
	}
	if *manual.Update {
		if err := os.WriteFile(p.path, []byte(updated+rest), 0o644); err != nil {
			r.t.Fatal(err)
		}
	}
}

// answer runs an example, and returns its output with the manual's cursors.
func (r *reader) answer(e example) string {
	r.t.Helper()
	r.prepare()
	command := strings.NewReplacer(r.toNode...).Replace(e.command)
	reply := r.curl(strings.Replace(command, " -i ", " ", 1))
	output := reply.body
	if strings.Contains(command, " -i ") {
		output = withHeaders(reply)
	}
	if got, want := cursorText.FindStringSubmatch(output), cursorText.FindStringSubmatch(e.output); got != nil && want != nil &&
		len(got[1]) == len(want[1]) && !slices.Contains(r.toNode, want[1]) {
		r.toNode, r.toManual = append(r.toNode, want[1], got[1]), append(r.toManual, got[1], want[1])
	}
	return strings.NewReplacer(r.toManual...).Replace(output)
}

// TestAllExamplesRun fails for a page with examples that no test runs.
func TestAllExamplesRun(t *testing.T) {
	const runByScript = "../docs/using/testing.md" // scripts/cluster_test.sh
	paths, err := filepath.Glob("../docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	withExamples := slices.DeleteFunc(paths, func(path string) bool {
		return path == runByScript || !strings.Contains(readPage(t, path), "```console\n$ curl")
	})
	listed := []string{clusterPage}
	for _, p := range slices.Concat(pagesOnANode...) {
		if p.until == "" {
			listed = append(listed, p.path)
		}
	}
	slices.Sort(listed)
	if !slices.Equal(withExamples, listed) {
		t.Errorf("the pages with examples are\n%v, but TestDocument runs\n%v", withExamples, listed)
	}
}

func readPage(t testing.TB, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// example is one command of a console block with its output.
type example struct{ command, output string }

// prompted matches a command, which continues after a backslash and inside single quotes.
var prompted = regexp.MustCompile(`(?m)^\$ ((?:'[^']*'|\\\n|[^\n])*)\n`)

func exampleCommands(t testing.TB, path string) (list []example) {
	text := strings.Join(manual.Blocks(t, path, "", "console"), "")
	outputs := prompted.Split(text, -1)[1:]
	for i, match := range prompted.FindAllStringSubmatch(text, -1) {
		list = append(list, example{command: match[1], output: outputs[i]})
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

// random matches what differs from run to run. Of a time, that is only the seconds.
var random = regexp.MustCompile(`("requestId":"|X-Request-Id: |X-Tally-Cluster: |retry: )[\w-]+|(T\d\d:\d\d:)[\d.]+|("timeMs":\d{8})\d{5}`)

func withoutRandom(text string) string { return random.ReplaceAllString(text, "$1$2${3}any") }
