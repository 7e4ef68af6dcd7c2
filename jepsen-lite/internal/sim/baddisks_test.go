package sim

import (
	"testing"
	"time"

	"tally/internal/testkit/need"
	"tally/jepsen-lite/internal/checker"
)

// TestBadDisks repeats runs in which slow or stalled disks stopped the cluster.
func TestBadDisks(t *testing.T) {
	need.Slow(t)
	for _, tt := range []struct {
		name     string
		seed     uint64
		fault    string
		throttle throttle
	}{
		{"slow nodes keep their leader", 3, "disks-slow", throttle{}},
		{"slow nodes elect a leader", 3, "disks-slow-crash", throttle{}},
		{"no node exits during a stall", 3, "disks-stall", throttle{}},
		{"slow nodes bootstrap and restart", 3, "disks-stall-crash", throttle{syncTime: slowSyncMax, all: true}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			plan := NewPlan(tt.seed)
			plan.Nodes, plan.Duration, plan.throttle = 3, 40*time.Second, tt.throttle
			plan.Workloads = []string{"counter"}
			if report := Run(t, t.TempDir(), plan, Planted{Only: []string{tt.fault}}); report.Outcome() != checker.Valid {
				t.Error(report)
			}
		})
	}
}
