package health_test

import (
	"testing"
	"time"

	"tally/counter"
	"tally/fsm"
	"tally/internal/monitoring/health"
	"tally/server"
)

// restartWithClock restarts a node with a clock that is ahead.
func (s *scene) restartWithClock(ahead time.Duration, id string) {
	n := s.Node(id)
	n.Configure(func(c *server.Config) { c.Clock = func() time.Time { return time.Now().Add(ahead) } })
	s.must(n.Close())
	n.Start()
	s.WaitAgree()
}

func TestLogTimeAheadIsCriticalOnceKeysAreRefused(t *testing.T) {
	const keyAgeSeconds = fsm.IdempotencyAgeMaxMs / 1000
	for seconds, want := range map[float64]counter.Severity{0: "", keyAgeSeconds - 1: counter.SeverityWarning, keyAgeSeconds: counter.SeverityCritical} {
		facts := health.Facts{
			Cluster: counter.Cluster{Node: "n1", Leader: &counter.Leader{ID: "n1"}, Members: []counter.Member{{ID: "n1", Voter: true, Reachable: true}}},
			Reports: map[string]counter.NodeReport{"n1": {Symptoms: counter.Symptoms{LogTimeAheadSeconds: seconds}}},
		}
		var got counter.Severity
		for _, finding := range health.Judge(facts, health.DefaultLimits()) {
			if finding.Code == "log_time_ahead" {
				got = finding.Severity
			}
		}
		if got != want {
			t.Errorf("%v s ahead: got %q, want %q", seconds, got, want)
		}
	}
}
