package fsm_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/fsm"
	"tally/internal/testkit/metrictest"
)

// Only a key without a timestamp can count twice, so only its early eviction is reported.
func TestEarlyEvictionIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry := prometheus.NewRegistry()
		n := newNode(t, fsm.Config{})
		n.Machine = fsm.NewMachineWithin(fsm.Config{Registerer: registry}, fsm.Limits{Entries: 1, ResultBytes: 100, AgedPerCommand: 256})
		n.time = time.Now().UnixMilli()
		for i, step := range []struct {
			wait    time.Duration
			key     string // "" is a new UUIDv7
			wantAge float64
		}{
			{time.Second, "", 0},
			{time.Second, "bare", 0},
			{10 * time.Minute, "after its time", 0},
			{28 * time.Second, "", 28},
			{10*time.Minute - time.Millisecond, "", 28},
			{time.Millisecond, "", 0},
		} {
			time.Sleep(step.wait) // virtual
			now := time.Now().UnixMilli()
			if step.key == "" {
				step.key = uuidv7(now, uint32(i))
			}
			if applied := n.apply(at(now, under(step.key, mutation(increase("g", by("a", 1)))))); applied.Err != nil {
				t.Fatal(applied.Err)
			}
			if age := metrictest.Value(t, registry, "tally_fsm_idempotency_early_eviction_age_seconds"); age != step.wantAge {
				t.Errorf("step %d: the age is %v, want %v", i, age, step.wantAge)
			}
		}
	})
}
