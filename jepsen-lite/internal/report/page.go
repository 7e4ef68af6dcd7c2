package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"strings"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/command"
)

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{
	"count":   count,
	"ms":      milliseconds,
	"seconds": func(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) },
	"join":    func(list []string) string { return strings.Join(list, " ") },
	"command": commandLine,
}).Parse(pageText))

// page has the data of page.html.
type page struct {
	Run     Run
	Verdict checker.Verdict
	// Sentence is the verdict in words.
	Sentence string
	// Command is the summary of the user's command, if the run had one.
	Command      string
	Output       string // the end of the command's output
	FailedChecks []failedCheck
	Kinds        []kindRow
	Total        checker.KindStats
	Faults       []faultKind
	// Begun and Proved count faults.
	Begun, Proved int
	Failed        []failedPage
	Messages      int
	Picture       template.HTML
	Families      []string // of faults
	Sampled       int      // total unanswered operations if only a sample is drawn, else 0
}

func newPage(run Run, verdict checker.Verdict, h *history.History, failed []failedPage) page {
	p := page{
		Run: run, Verdict: verdict, Kinds: kindRows(verdict.Stats.ByKind, h), Faults: faultKinds(faultsOf(h)), Failed: failed,
		Messages: len(h.Messages), FailedChecks: failedChecks(verdict, h), Families: families(),
	}
	p.Picture = drawRun(h, run.Leaders, p.FailedChecks)
	for _, r := range verdict.Results {
		if r.Name == command.Check {
			p.Command = r.Summary
		}
	}
	for _, k := range p.Kinds {
		p.Total.OK += k.OK
		p.Total.Decided += k.Decided
		p.Total.Fail += k.Fail
		p.Total.Info += k.Info
	}
	for _, k := range p.Faults {
		p.Begun += k.Begun
		p.Proved += k.Proved
	}
	if n := len(unanswered(h)); n > dotsMax {
		p.Sampled = n
	}
	p.Sentence = p.sentence()
	return p
}

// sentence puts the verdict into words. It never claims correctness, only that no violation was
// found.
func (p *page) sentence() string {
	seen := fmt.Sprintf("%s operations, %s events and %s log entries, with %s proved faults of %s kinds",
		count(p.Verdict.Stats.Operations), count(p.Verdict.Stats.Events), count(p.Verdict.Stats.Entries), count(p.Proved), count(len(p.Faults)))
	violations, commandFailed := 0, ""
	for _, r := range p.Verdict.Results {
		if r.Name != command.Check {
			violations += r.Violations
		} else if r.Outcome == checker.Invalid {
			commandFailed = "Your command failed. "
		}
	}
	switch p.Verdict.Outcome {
	case checker.Valid:
		return "We found no violation in " + seen + "."
	case checker.Invalid:
		if commandFailed != "" && violations == 0 {
			return commandFailed + "We found no violation by the cluster."
		}
		return commandFailed + fmt.Sprintf("The cluster broke its promises: %s violations in %s.", count(violations), seen)
	}
	return "Unknown: the run proves too little. It had " + seen + "."
}

// count formats a number with thousands separators.
func count(n int) string {
	text := fmt.Sprint(n)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "\u202f" + text[at:]
	}
	return text
}

func milliseconds(d time.Duration) string {
	ms := float64(d) / float64(time.Millisecond)
	if ms >= 100 {
		return fmt.Sprintf("%.0f", ms)
	}
	return fmt.Sprintf("%.1f", ms)
}

// commandLine quotes words for a shell.
func commandLine(words []string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		if w == "" || strings.ContainsAny(w, " \t\n'\"\\$&|;<>()*?[]#~`!{}") {
			w = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
		}
		quoted[i] = w
	}
	return strings.Join(quoted, " ")
}
