package sim_test

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
	"time"

	"tally/internal/testkit/need"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/sim"
	"tally/jepsen-lite/internal/workload"
)

var (
	simTime  = flag.Duration("sim.time", time.Second, "how long to run seeds, in wall time")
	simSeed  = flag.Uint64("sim.seed", 1, "the first seed")
	simSeeds = flag.Int("sim.seeds", 1, "number of seeds; 0: as many as the time allows")
	simOnly  = flag.String("sim.only", "", "the only `kind` of fault (default: all)")
	simOut   = flag.String("sim.out", "", "`folder` for runs that are not valid (default: the folder for temporary files)")
)

const (
	memoryLimitBytes = 1 << 30
	// repeatsMax is how often a seed is repeated if its outcome is unknown.
	repeatsMax = 2
)

// TestSimulation runs the seeds one after another.
func TestSimulation(t *testing.T) {
	// A cluster is small and creates much garbage, so a high GOGC saves time. It needs a memory
	// limit, because sync.Pools keep closed clusters in memory for two collections.
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(memoryLimitBytes))
	var planted sim.Planted
	if *simOnly != "" {
		planted.Only = []string{*simOnly}
	}
	var total sim.Total
	start, busy := time.Now(), processorTime(t)
	for seed := *simSeed; !enough(total.Seeds, start); seed++ {
		fmt.Printf("seed %d\n", seed) // shows the seed of a panic
		plan := sim.NewPlan(seed)
		if *simOnly != "" {
			plan.Nodes = max(plan.Nodes, 3) // most faults are impossible with fewer
		}
		report := run(t, plan, planted)
		// A fault without an effect may have one the next time, because the seed does not decide
		// when each goroutine runs.
		for repeats := 0; report.Outcome() == checker.Unknown && repeats < repeatsMax; repeats++ {
			fmt.Printf("%srepeating it\n", report)
			report = run(t, plan, planted)
		}
		total.Add(report)
		if report.Outcome() != checker.Valid {
			t.Error(report)
		}
	}
	fmt.Print(total.Summary(time.Since(start), processorTime(t)-busy))
}

// TestAllWorkloads runs all workloads together, with many requests and few faults.
func TestAllWorkloads(t *testing.T) {
	need.Slow(t)
	plan := sim.NewPlan(1)
	plan.Duration, plan.Rate, plan.Workloads = 10*time.Second, 200, workload.Names()
	// The simulation has no port for Redis clients.
	plan.Workloads = slices.DeleteFunc(plan.Workloads, func(name string) bool { return name == "redis" })
	restarts := sim.Planted{Only: []string{"rolling-restart"}}
	report := run(t, plan, restarts)
	// All requests of a rare kind can meet a restart. Such a run proves nothing about that kind.
	for repeats := 0; report.Outcome() == checker.Unknown && repeats < repeatsMax; repeats++ {
		plan.Seed++
		report = run(t, plan, restarts)
	}
	if report.Outcome() != checker.Valid {
		t.Error(report)
	}
}

// The fault "snapshot-install" succeeds only if nodes delete entries. With ScaledLogs, the Raft
// library never does that by itself.
func TestScaledLogs(t *testing.T) {
	need.Slow(t)
	plan := shortLogs(4)
	plan.ScaledLogs, plan.Operated, plan.Workloads = true, false, []string{"counter", "retry"}
	plan.Duration, plan.Rate = 20*time.Second, 40
	faults := sim.Planted{Only: []string{"snapshot-install"}}
	report := run(t, plan, faults)
	for repeats := 0; report.Outcome() == checker.Unknown && repeats < repeatsMax; repeats++ {
		report = run(t, plan, faults)
	}
	if report.Outcome() != checker.Valid {
		t.Error(report)
	}
}

func enough(seeds int, start time.Time) bool {
	if *simSeeds > 0 {
		return seeds >= *simSeeds
	}
	return seeds > 0 && time.Since(start) > *simTime
}

// run runs a plan. It keeps the folder of a run that is not valid, and prints where it is and how
// to repeat the run.
func run(t *testing.T, plan sim.Plan, planted sim.Planted) *sim.Report {
	t.Helper()
	dir, err := os.MkdirTemp(*simOut, fmt.Sprintf("tally-sim-%d-", plan.Seed)) //nolint:usetesting // it must outlive the test
	if err != nil {
		t.Fatal(err)
	}
	report := sim.Run(t, dir, plan, planted)
	if report.Outcome() != checker.Valid {
		t.Logf("seed %d is %s and saved in %s\nrepeat it: %s", plan.Seed, report.Outcome(), dir, plan.Command())
		return report
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Error(err)
	}
	return report
}

// processorTime returns the processor time of this process.
func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
