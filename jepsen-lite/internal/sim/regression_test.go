package sim_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"tally/internal/replication/storage"
	"tally/internal/testkit/need"
	"tally/jepsen-lite/internal/checker"
	"tally/jepsen-lite/internal/sim"
	"tally/server"
)

// TestSeedsThatFoundBugs repeats runs that found bugs. Each makes only the faults that matter,
// because a new kind of fault changes the order of the others. nil means all faults.
func TestSeedsThatFoundBugs(t *testing.T) {
	need.Slow(t)
	for _, tt := range []struct {
		seed  uint64
		only  []string
		found string
	}{
		{102, []string{"damaged-log"}, "a node used a damaged entry with the configuration of the cluster"},
		{3, []string{"damaged-covered"}, "a leader sent a damaged entry to a node without damage"},
		{3, []string{"damaged-snapshot"}, "a node with a damaged snapshot panicked at every start"},
		{7000056, nil, "a follower applied an entry of a deposed leader that was never committed"},
	} {
		t.Run(strings.TrimSpace(fmt.Sprintf("%d %s", tt.seed, strings.Join(tt.only, " "))), func(t *testing.T) {
			plan := shortLogs(tt.seed)
			plan.Workloads = []string{"register", "ticket"} // so short a run may confirm no hold
			if tt.only == nil {
				plan = sim.NewPlan(tt.seed)
				plan.Peers = false
				plan.Workloads = []string{"ticket", "batch", "watch"} // as when it found the bug
			}
			if report := run(t, plan, sim.Planted{Only: tt.only}); report.Outcome() != checker.Valid {
				t.Errorf("the old bug was that %s; this run found:\n%s", tt.found, report)
			}
		})
	}
}

// shortLogs is a short plan with snapshots all the time.
func shortLogs(seed uint64) sim.Plan {
	plan := sim.NewPlan(seed)
	plan.Nodes, plan.Duration, plan.ShortLogs = 3, 40*time.Second, true
	return plan
}

// TestDamagedEntriesAreFound turns off the check of log entries. A leader then sends damaged
// entries to others, and a run must find that.
func TestDamagedEntriesAreFound(t *testing.T) {
	unverified := func(config *server.Config) {
		open := config.OpenStorage
		config.OpenStorage = func(c storage.Config) (*storage.Store, error) {
			c.Verify = nil
			return open(c)
		}
	}
	for seed := range uint64(10) {
		report := sim.Run(t, t.TempDir(), shortLogs(seed), sim.Planted{Configure: unverified, Only: []string{"damaged-covered"}})
		for _, violation := range report.Violations {
			if strings.Contains(violation, "CRC-32C") {
				return
			}
		}
	}
	t.Error("no run found the damaged entries")
}
