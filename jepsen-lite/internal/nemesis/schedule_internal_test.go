//go:build linux

package nemesis

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"tally/jepsen-lite/history"
	"tally/jepsen-lite/internal/proc"
	"tally/jepsen-lite/internal/schedule"
)

// runSchedule runs faults that strand requests and need no nodes, in virtual time.
func runSchedule(t *testing.T, s schedule.Schedule, until time.Duration, kinds ...string) (faults []Fault) {
	synctest.Test(t, func(t *testing.T) {
		clock := history.NewClock()
		recorder, err := history.Open(filepath.Join(t.TempDir(), "history.jsonl"), clock)
		if err != nil {
			t.Fatal(err)
		}
		config := Config{Cluster: &proc.Cluster{}, Recorder: recorder, Clock: clock, Schedule: s, Probe: context.Context.Err}
		for _, name := range kinds {
			config.Kinds = append(config.Kinds, Kind{Name: name, Inject: func(i *Injection) error {
				i.Begin(nil, "a test")
				i.strandRequests()
				time.Sleep(time.Second) // for the proof
				return i.Hold()
			}})
		}
		if faults, err = Run(t.Context(), config, until); err != nil {
			t.Error(err)
		}
		if err := recorder.Close(); err != nil {
			t.Error(err)
		}
	})
	return faults
}

func TestScenarioIsExact(t *testing.T) {
	steps, err := schedule.ParseSteps("b:5s, a:2s,b:1m")
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, f := range runSchedule(t, schedule.Schedule{Steps: steps, Long: 6 * time.Second}, time.Second, "a", "b") {
		got += f.Kind + ":" + (f.End - f.Begin).String() + " "
	}
	if want := "b:5s a:2s b:1m0s "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSomeFaultsOutlastRequests(t *testing.T) {
	const long = 6 * time.Second
	faults := runSchedule(t, schedule.Schedule{Long: long}, time.Minute, "a")
	for n, want := range []bool{true, false, false, true} {
		if took := faults[n].End - faults[n].Begin; (took == long) != want {
			t.Errorf("fault %d took %v", n, took)
		}
	}
}

func TestEveryKindGetsATurn(t *testing.T) {
	if faults := runSchedule(t, schedule.Schedule{EveryKind: true}, time.Second, "a", "b", "c"); len(faults) != 3 {
		t.Errorf("got %+v, want three faults", faults)
	}
}
