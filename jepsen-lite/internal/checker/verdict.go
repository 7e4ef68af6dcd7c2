package checker

import (
	"fmt"
	"slices"
	"time"

	"tally/jepsen-lite/internal/finding"
)

// Outcome is the result of a check or a run.
type Outcome string

// The outcomes. Only Valid is a pass.
const (
	Valid   Outcome = "valid"
	Unknown Outcome = "unknown"
	Invalid Outcome = "invalid"
)

// worse returns the worse of two outcomes. Invalid is worse than Unknown, which is worse than
// Valid.
func worse(a, b Outcome) Outcome {
	order := []Outcome{Valid, Unknown, Invalid}
	return order[max(slices.Index(order, a), slices.Index(order, b))]
}

// Verdict is the result of all checks of a run.
type Verdict struct {
	Outcome Outcome  `json:"outcome"`
	Results []Result `json:"results"`
	Stats   Stats    `json:"stats"`
	// Failed has the partitions that are not linearizable, or not known to be, for porcupine's
	// visualization.
	Failed []Partition `json:"-"`
}

// Add adds the result of a check made outside this package.
func (v *Verdict) Add(result Result) {
	v.Results = append(v.Results, result)
	v.Outcome = worse(v.Outcome, result.Outcome)
}

// Result is the result of one check.
type Result struct {
	Name    string  `json:"name"`
	Outcome Outcome `json:"outcome"`
	// Checked is the number of operations, events or entries that were checked.
	Checked int `json:"checked"`
	// Summary describes in one sentence what was checked.
	Summary string `json:"summary"`
	// Violations is the number of violations. Findings describes the first few.
	Violations int      `json:"violations"`
	Findings   []string `json:"findings,omitempty"`
}

// findingsMax is how many violations of a check are described.
const findingsMax = 20

// newResult returns a valid result.
func newResult(name string) *Result { return &Result{Name: name, Outcome: Valid} }

// violation records a violated guarantee and marks the result invalid.
func (r *Result) violation(format string, arguments ...any) {
	r.Outcome = Invalid
	r.Violations++
	r.tell(format, arguments...)
}

// violationAt is like violation, for one that has a time in the history.
func (r *Result) violationAt(at time.Duration, format string, arguments ...any) {
	r.violation("%s", finding.At(at, fmt.Sprintf(format, arguments...)))
}

// unknown records a reason why the check cannot decide.
func (r *Result) unknown(format string, arguments ...any) {
	r.Outcome = worse(r.Outcome, Unknown)
	r.tell(format, arguments...)
}

func (r *Result) tell(format string, arguments ...any) {
	if len(r.Findings) < findingsMax {
		r.Findings = append(r.Findings, fmt.Sprintf(format, arguments...))
	}
}

// summarize sets the summary.
func (r *Result) summarize(format string, arguments ...any) {
	r.Summary = fmt.Sprintf(format, arguments...)
}
