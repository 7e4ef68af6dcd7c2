package flow

import (
	"encoding/json"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// The JavaScript client replays the same file. Package client has the scenarios that justify the rules.
func TestBothClientsHaveTheSameLimit(t *testing.T) {
	var file struct {
		TimeoutMs int
		Cases     map[string][]struct {
			AfterMs, DelayMs, AttemptMs, Calls, Load, NeededMs int
			Outcome                                            string
			Limit                                              float64
			Hard                                               bool
		}
		Holds []struct{ TimeoutMs, AttemptMs, HoldMs int }
	}
	text, err := os.ReadFile("testdata/limit.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &file); err != nil || len(file.Cases) == 0 {
		t.Fatalf("no cases: %v", err)
	}
	ms := func(count int) time.Duration { return time.Duration(count) * time.Millisecond }
	outcomes := map[string]Outcome{"failed": Failed, "served": Served, "refused": Refused, "timedOut": TimedOut}
	for name, steps := range file.Cases {
		synctest.Test(t, func(t *testing.T) {
			var l limit
			for i, step := range steps {
				time.Sleep(ms(step.AfterMs))
				result := Result{Outcome: outcomes[step.Outcome], Delay: ms(step.DelayMs)}
				l.record(sample{Result: result, calls: step.Calls, load: step.Load, attemptTime: ms(step.AttemptMs)}, step.Load)
				needed := l.timeNeeded(ms(file.TimeoutMs))
				if l.calls() != step.Limit || l.isHard() != step.Hard || needed != ms(step.NeededMs) {
					t.Errorf("%s, step %d: the limit is %v, hard: %v, and a call needs %v", name, i, l.calls(), l.isHard(), needed)
				}
			}
		})
	}
	for _, hold := range file.Holds {
		if got := holdTime(ms(hold.TimeoutMs), ms(hold.AttemptMs)); got != ms(hold.HoldMs) {
			t.Errorf("%+v: got %v", hold, got)
		}
	}
}
