package checker

import (
	"testing"

	"tally/jepsen-lite/history"
)

// The requests of a surge neither fail a run, nor make up for workloads that did too little.
func TestFloorsIgnoreSurges(t *testing.T) {
	for _, test := range []struct {
		name           string
		counter, surge KindStats
		want           Outcome
	}{
		{"a crowd that is hardly served", KindStats{OK: 100}, KindStats{OK: 1, Fail: 5000, Info: 5000}, Valid},
		{"too many unknown outcomes", KindStats{OK: 100, Info: 50}, KindStats{OK: 5000}, Unknown},
		{"too few requests", KindStats{OK: 99}, KindStats{OK: 5000}, Unknown},
	} {
		test.counter.Workload, test.surge.Workload = "counter", history.Surge
		stats := Stats{Operations: test.counter.total() + test.surge.total(), ByKind: []KindStats{test.counter, test.surge}}
		if got := checkFloors(stats, Floors{Operations: 100, Served: 0.2}); got.Outcome != test.want {
			t.Errorf("%s: got %s %q, want %s", test.name, got.Outcome, got.Findings, test.want)
		}
	}
}
