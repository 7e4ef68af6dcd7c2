package lifecycle_test

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"tally/internal/testkit/need"
)

var update = flag.Bool("update", false, "record the output of the scenarios in testdata")

// quickScenarios is how many scenarios of each file run unless TEST_TIER is "all".
const quickScenarios = 2

// isQuestion matches a line whose events change nothing.
var isQuestion = regexp.MustCompile(`^(why|check|the log has) `)

// TestScenarios runs the scenarios in testdata on real nodes. The events of a line happen at once. The nodes then
// settle, and the indented lines that follow record what the events have printed, and what each machine does.
//
// A scenario must have the same output in every layout, unless its title ends with some of them in parentheses.
// "TLS" there gives the nodes certificates.
func TestScenarios(t *testing.T) {
	paths, _ := filepath.Glob("testdata/*.txtar")
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txtar"), func(t *testing.T) {
			t.Parallel()
			archive, err := txtar.ParseFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for i := range archive.Files {
				if i == quickScenarios && !need.All() && !*update {
					break
				}
				runScenario(t, &archive.Files[i], i+int(need.Seeds(t, 1)[0]%3))
			}
			if *update {
				if err := os.WriteFile(path, txtar.Format(archive), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// runScenario compares a scenario's output with its file, or updates the file. turn varies the layout and the machines.
func runScenario(t *testing.T, file *txtar.File, turn int) {
	title, options, _ := strings.Cut(file.Name, " (")
	chosen := slices.DeleteFunc(slices.Clone(layouts), func(layout string) bool { return options != "" && !strings.Contains(options, layout) })
	for i := range need.ByTier(1, len(chosen)) {
		layout := chosen[(turn+i)%len(chosen)]
		t.Run(title+"/"+layout, func(t *testing.T) {
			onRack(t, layout, turn+2*i, strings.Contains(options, "TLS"), func(r *rack) {
				got := r.play(string(file.Data))
				if *update && i == 0 {
					file.Data = []byte(got)
				} else if got != string(file.Data) {
					r.t.Errorf("the output differs; if it is right, run this test with -update:\n%s", markNewLines(got, string(file.Data)))
				}
			})
		})
	}
}

// play returns a scenario with its present output.
func (r *rack) play(script string) string {
	var result strings.Builder
	for line := range strings.Lines(script) {
		if strings.HasPrefix(line, "\t") {
			continue
		}
		result.WriteString(line)
		if events := strings.TrimSpace(line); events != "" && events[0] != '#' {
			r.output = nil
			r.do(events)
			if !isQuestion.MatchString(events) {
				r.settle()
				r.observe()
			}
			for _, text := range r.output {
				result.WriteString("\t" + text + "\n")
			}
		}
	}
	return result.String()
}

// markNewLines puts "!" before each line of got that want does not have at the same place.
func markNewLines(got, want string) string {
	lines, wanted := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i, line := range lines {
		if i >= len(wanted) || line != wanted[i] {
			lines[i] = "!" + line
		}
	}
	return strings.Join(lines, "\n")
}
