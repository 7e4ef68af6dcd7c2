//go:build linux

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/command"
)

// judge runs the checkers on the run's files. It adds two results that the files cannot show: node
// misbehaviour, such as panics, and failures of the test harness.
func judge(r *record, s settings, folder string) (checker.Verdict, error) {
	verdict := checker.Verdict{Outcome: checker.Unknown}
	if !r.Interrupted && !r.Began.IsZero() {
		var err error
		if verdict, err = check(s, folder); err != nil {
			r.Troubles = append(r.Troubles, "the run cannot be checked: "+err.Error())
		}
	}
	nodes := checker.Result{Name: "nodes", Outcome: checker.Valid, Checked: r.Nodes, Violations: len(r.Violations), Findings: r.Violations,
		Summary: "no node ended or panicked without a reason, and all restarted"}
	if len(r.Violations) > 0 {
		nodes.Outcome = checker.Invalid
		nodes.Summary = "nodes broke a guarantee"
	}
	harness := checker.Result{Name: "harness", Outcome: checker.Valid, Checked: len(r.Faults), Findings: r.Troubles,
		Summary: "the run had no problems of its own"}
	if len(r.Troubles) > 0 {
		harness.Outcome = checker.Unknown
		harness.Summary = "the run itself had problems"
	}
	for _, result := range []checker.Result{nodes, harness} {
		verdict.Add(result)
	}
	return verdict, writeJSON(filepath.Join(folder, "verdict.json"), verdict)
}

func check(s settings, folder string) (checker.Verdict, error) {
	if len(s.Shipped) > 0 {
		return checker.CheckShipped(folder, checker.Floors{Faults: min(1, len(s.Nemeses))})
	}
	if s.Exec != "" {
		if _, err := command.Load(folder); err != nil {
			return checker.Verdict{Outcome: checker.Unknown}, fmt.Errorf("the command has no result: %w", err)
		}
	}
	// With fewer than three nodes, a full disk can erase the only copy of the history.
	return checker.Check(folder, checker.Config{Floors: floors(s), GapsAllowed: s.Nodes < 3 && slices.Contains(s.Nemeses, "disk-full")})
}

// conclude prints the verdict and returns the exit code.
func conclude(r *record, verdict checker.Verdict) int {
	proven := 0
	for _, f := range r.Faults {
		if f.Proven() {
			proven++
		}
	}
	fmt.Printf("\n%d operations, %d events, %d log entries; %d faults, %d of them proved; %.0f s\n\n",
		verdict.Stats.Operations, verdict.Stats.Events, verdict.Stats.Entries, len(r.Faults), proven, r.Seconds)
	for _, result := range verdict.Results {
		fmt.Printf("%-10s %-8s %s\n", result.Name, result.Outcome, shorten(result.Summary))
		for _, finding := range result.Findings {
			fmt.Println("           -", shorten(finding))
		}
	}
	fmt.Printf("\nverdict: %s%s\n", verdict.Outcome, blame(verdict))
	switch verdict.Outcome {
	case checker.Valid:
		return exitValid
	case checker.Invalid:
		return exitInvalid
	}
	return exitUnknown
}

// blame says whether the command or the cluster made a run with --exec invalid.
func blame(verdict checker.Verdict) string {
	var own checker.Outcome
	var others []string
	for _, result := range verdict.Results {
		if result.Name == command.Check {
			own = result.Outcome
		} else if result.Outcome == checker.Invalid {
			others = append(others, result.Name)
		}
	}
	switch {
	case own == "" || verdict.Outcome != checker.Invalid:
		return ""
	case len(others) == 0:
		return " (your command failed; no check of the cluster did)"
	case own == checker.Invalid:
		return " (your command failed, and so did the cluster: " + strings.Join(others, ", ") + ")"
	}
	return " (the cluster failed: " + strings.Join(others, ", ") + ")"
}
