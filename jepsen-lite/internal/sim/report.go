package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"tally/jepsen-lite/internal/checker"
)

// Report is the result of a run.
type Report struct {
	Plan    Plan
	Virtual time.Duration // the whole run, from the first start to the last read
	Made    []Made
	Verdict checker.Verdict
	// Violations lists guarantees that nodes broke. Troubles lists problems that make the run
	// inconclusive.
	Violations, Troubles []string
}

// Outcome returns the worst of the checkers' outcome, violations and troubles.
func (r *Report) Outcome() checker.Outcome {
	switch {
	case len(r.Violations) > 0 || r.Verdict.Outcome == checker.Invalid:
		return checker.Invalid
	case len(r.Troubles) > 0 || r.Verdict.Outcome != checker.Valid:
		return checker.Unknown
	}
	return checker.Valid
}

// String describes everything that is wrong.
func (r *Report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d is %s: %+v\n", r.Plan.Seed, r.Outcome(), r.Plan)
	for _, v := range r.Violations {
		fmt.Fprintf(&b, "  violation: %s\n", v)
	}
	for _, t := range r.Troubles {
		fmt.Fprintf(&b, "  trouble: %s\n", t)
	}
	for _, result := range r.Verdict.Results {
		if result.Outcome != checker.Valid {
			fmt.Fprintf(&b, "  %s is %s: %d violations\n", result.Name, result.Outcome, result.Violations)
			for _, finding := range result.Findings {
				fmt.Fprintf(&b, "    %s\n", finding)
			}
		}
	}
	return b.String()
}

// Total sums up many runs.
type Total struct {
	Seeds, Valid, Unknown, Invalid int
	Virtual                        time.Duration
	Operations, Events             int
	Faults, Together               int
	ByKind                         map[string]int
}

// Add adds a run.
func (t *Total) Add(r *Report) {
	t.Seeds++
	switch r.Outcome() {
	case checker.Valid:
		t.Valid++
	case checker.Unknown:
		t.Unknown++
	case checker.Invalid:
		t.Invalid++
	}
	t.Virtual += r.Virtual
	t.Operations += r.Verdict.Stats.Operations
	t.Events += r.Verdict.Stats.Events
	t.Faults += len(r.Made)
	if t.ByKind == nil {
		t.ByKind = map[string]int{}
	}
	for _, made := range r.Made {
		t.ByKind[made.Kind]++
		if made.With != "" {
			t.Together++
		}
	}
}

// Summary describes all runs. wall and processor are their total wall-clock and CPU time.
func (t *Total) Summary(wall, processor time.Duration) string {
	var b strings.Builder
	line := func(format string, arguments ...any) { fmt.Fprintf(&b, format+"\n", arguments...) }
	line("seeds          %d: %d valid, %d unknown, %d invalid", t.Seeds, t.Valid, t.Unknown, t.Invalid)
	line("simulated      %.2f cluster-hours in %v of wall time and %v of processor time", t.Virtual.Hours(), wall.Round(time.Second), processor.Round(time.Second))
	line("speed          %.0f cluster-hours an hour of wall time, %.0f an hour of processor time", t.Virtual.Hours()/wall.Hours(), t.Virtual.Hours()/processor.Hours())
	line("operations     %d, %.1f per simulated second; watchers received %d events", t.Operations, float64(t.Operations)/t.Virtual.Seconds(), t.Events)
	line("faults         %d, %.2f a simulated second; %d of them two at a time", t.Faults, float64(t.Faults)/t.Virtual.Seconds(), t.Together)
	var kinds []string
	for kind := range t.ByKind {
		kinds = append(kinds, kind)
	}
	slices.Sort(kinds)
	for _, kind := range kinds {
		line("  %-18s %d", kind, t.ByKind[kind])
	}
	return b.String()
}
