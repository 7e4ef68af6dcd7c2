package sim_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/testkit/need"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/sim"
	"tally/server"
)

// surgePlan has slow syncs, so that a crowd must wait.
func surgePlan(duration time.Duration) sim.Plan {
	plan := sim.NewPlan(1)
	plan.Nodes, plan.Operated = 3, false
	plan.Duration, plan.Rate, plan.Workloads = duration, 100, []string{"counter", "retry"}
	plan.SyncTime, plan.AppendEntriesMax = 8*time.Millisecond, 16
	return plan
}

func TestSurges(t *testing.T) {
	need.Slow(t)
	faults := sim.Planted{Only: []string{"surge", "kill-leader", "isolate-leader"}}
	plan := surgePlan(15 * time.Second)
	plan.Seed = 2 // its first turn has two faults; the number of later turns varies
	report := run(t, plan, faults)
	for repeats := 0; report.Outcome() == checker.Unknown && repeats < repeatsMax; repeats++ {
		report = run(t, plan, faults)
	}
	if report.Outcome() != checker.Valid {
		t.Error(report)
	}
	if !slices.ContainsFunc(report.Made, func(m sim.Made) bool { return m.Kind == "surge" && m.With != "" }) {
		t.Errorf("no surge came with another fault: %v", report.Made)
	}
}

// TestSurgeFindsWrongAnswers plants bugs that show only under overload.
func TestSurgeFindsWrongAnswers(t *testing.T) {
	need.Slow(t)
	for finding, plant := range map[string]func(httpapi.Backend) httpapi.Backend{
		"but is in the log": func(b httpapi.Backend) httpapi.Backend { return refusingLate{b} },
		"it is lost":        func(b httpapi.Backend) httpapi.Backend { return hidingOverload{b} },
	} {
		t.Run(finding, func(t *testing.T) {
			planted := sim.Planted{Only: []string{"surge"}, Configure: func(c *server.Config) { c.Between.Backend = plant }}
			report := sim.Run(t, t.TempDir(), surgePlan(time.Millisecond), planted)
			for _, result := range report.Verdict.Results {
				if result.Outcome == checker.Invalid && strings.Contains(strings.Join(result.Findings, "\n"), finding) {
					return
				}
			}
			t.Errorf("the bug was not found:\n%s", report)
		})
	}
}

// refusingLate refuses a change at its deadline, even if it was proposed.
type refusingLate struct{ httpapi.Backend }

func (b refusingLate) ProposeAll(ctx context.Context, list []*counter.Mutation) ([]counter.Result, []*counter.Error) {
	results, errs := b.Backend.ProposeAll(ctx, list)
	for i, err := range errs {
		if err != nil && err.Code == counter.OutcomeUnknown {
			errs[i] = counter.Errorf(counter.Overloaded, "the change waited until its deadline")
		}
	}
	return results, errs
}

// hidingOverload acknowledges the changes without an idempotency key that it had no time for.
type hidingOverload struct{ httpapi.Backend }

func (b hidingOverload) ProposeAll(ctx context.Context, list []*counter.Mutation) ([]counter.Result, []*counter.Error) {
	results, errs := b.Backend.ProposeAll(ctx, list)
	for i, m := range list {
		if o := m.Operations[0]; errs[i] != nil && m.IdempotencyKey == "" {
			results[i], errs[i] = counter.Result{Revision: 1, Outcomes: []counter.Outcome{{Group: o.Group, Counters: o.Counters}}}, nil
		}
	}
	return results, errs
}
