//go:build compatibility

package compatibility

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// intendedBreak is a difference from the newest release that was made on purpose.
type intendedBreak struct {
	reported  string // a part of the lines that the test reports
	changelog string // words of its upgrade step in the section "Unreleased"
}

// intendedBreaks has the breaks by the name of the test that finds them. A release empties it.
var intendedBreaks = map[string][]intendedBreak{
	"TestGo":      {{"(*Client).WithdrawAll", "`WithdrawAll` takes no keys"}},
	"TestOpenAPI": {{".sum is always present", "`RankingPage.sum` is optional"}},
	"TestPython":  {{"Client.set returns None", "Python's `set` returns"}},
}

// report fails unless the breaks that a test has found are exactly its intendedBreaks.
func report(t *testing.T, found []string) {
	t.Helper()
	for _, problem := range checkBreaks(found, intendedBreaks[t.Name()], read(t, checkout, "CHANGELOG.md")) {
		t.Error(problem)
	}
}

func checkBreaks(found []string, intended []intendedBreak, changelog string) (problems []string) {
	_, unreleased, _ := strings.Cut(changelog, "\n## Unreleased\n")
	unreleased, _, _ = strings.Cut(unreleased, "\n## ")
	unreleased = strings.Join(strings.Fields(unreleased), " ")
	for _, b := range intended {
		if !slices.ContainsFunc(found, func(line string) bool { return strings.Contains(line, b.reported) }) {
			problems = append(problems, fmt.Sprintf("no break matches %q; delete it from intendedBreaks", b.reported))
		}
		if b.changelog == "" || !strings.Contains(unreleased, b.changelog) {
			problems = append(problems, fmt.Sprintf("the changelog lacks %q; add the upgrade step for %q", b.changelog, b.reported))
		}
	}
	for _, line := range found {
		if !slices.ContainsFunc(intended, func(b intendedBreak) bool { return strings.Contains(line, b.reported) }) {
			problems = append(problems, "changed since the release; undo that, or add it to intendedBreaks: "+line)
		}
	}
	return problems
}

func TestBreaksNeedAnUpgradeStep(t *testing.T) {
	const changelog = "# Changelog\n\n## Unreleased\n\n- Remove\n  `--fast`.\n\n## 0.1.0\n\n- Remove `--slow`.\n"
	for _, c := range []struct {
		found    []string
		intended []intendedBreak
		want     string
	}{
		{[]string{"flag --fast"}, []intendedBreak{{"--fast", "Remove `--fast`"}}, ""},
		{[]string{"flag --fast"}, nil, "changed since the release"},
		{[]string{"flag --slow"}, []intendedBreak{{"--slow", "Remove `--slow`"}}, "the changelog lacks"},
		{[]string{"flag --fast"}, []intendedBreak{{"--fast", ""}}, "the changelog lacks"},
		{nil, []intendedBreak{{"--fast", "Remove `--fast`"}}, "no break matches"},
	} {
		got := strings.Join(checkBreaks(c.found, c.intended, changelog), "\n")
		if (got == "") != (c.want == "") || !strings.HasPrefix(got, c.want) {
			t.Errorf("%q with %q: got %q, want %q", c.found, c.intended, got, c.want)
		}
	}
}
