package report

import (
	"strings"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/finding"
)

// failedCheck is a check that is invalid or unknown.
type failedCheck struct {
	checker.Result
	Placed []placedFinding
}

// placedFinding is a finding with its place on the timeline.
type placedFinding struct {
	Text   string
	At     time.Duration // the end of the run, if the finding is about all of it
	Faults string        // the faults of that time, in words
}

// failedChecks returns the invalid checks, and then the unknown ones.
func failedChecks(verdict checker.Verdict, h *history.History) (failed []failedCheck) {
	faults := faultsOf(h)
	for _, outcome := range []checker.Outcome{checker.Invalid, checker.Unknown} {
		for _, result := range verdict.Results {
			if result.Outcome != outcome {
				continue
			}
			check := failedCheck{Result: result}
			for _, text := range result.Findings {
				placed := placedFinding{Text: text, At: h.Duration}
				if at, found := finding.Time(text); found {
					placed.At, placed.Faults = min(at, h.Duration), faultsAt(faults, at)
				}
				check.Placed = append(check.Placed, placed)
			}
			failed = append(failed, check)
		}
	}
	return failed
}

// faultsAt names the faults at a time, or else the last one before it.
func faultsAt(faults []fault, at time.Duration) string {
	var during []string
	otherwise := "before any fault"
	for _, f := range faults {
		name := strings.Join(append([]string{f.Kind}, f.Targets...), " ")
		switch {
		case f.End < at:
			otherwise = "after " + name
		case f.Begin <= at:
			during = append(during, name)
		}
	}
	if len(during) == 0 {
		return otherwise
	}
	return "during " + strings.Join(during, " and ")
}

// String returns the finding with its faults.
func (f placedFinding) String() string {
	if f.Faults == "" {
		return f.Text
	}
	return f.Text + " (" + f.Faults + ")"
}

// drawViolations draws a lane for each invalid check, with a mark for each of its findings.
func drawViolations(d *drawing, h *history.History, failed []failedCheck) {
	var invalid []failedCheck
	for _, check := range failed {
		if check.Outcome == checker.Invalid {
			invalid = append(invalid, check)
		}
	}
	if len(invalid) == 0 {
		return
	}
	p := d.panel(h, float64(len(invalid)*laneHeight))
	p.title("Violations; those without a time are at the end")
	for lane, check := range invalid {
		top := p.top + float64(lane*laneHeight)
		p.text("mark", "end", point{p.left - 6, top + 13}, "%s", check.Name)
		for _, f := range check.Placed {
			x := p.x(f.At)
			p.rectangle("violation", point{x - 2, top + 2}, point{x + 2, top + laneHeight - 2}, f.String())
		}
	}
}
