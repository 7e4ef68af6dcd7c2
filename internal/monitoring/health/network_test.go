package health_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/monitoring/health"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/metrictest"
	"tally/server"
)

func TestAdviceForTimeouts(t *testing.T) {
	defaults := server.Default()
	heartbeat, lease := defaults.HeartbeatTimeout.Seconds(), defaults.LeaderLeaseTimeout.Seconds()
	flags := func(heartbeat, lease any) string {
		return fmt.Sprintf("--heartbeat-timeout %v --election-timeout %[1]v --leader-lease-timeout %v", heartbeat, lease)
	}
	for _, test := range []struct {
		roundTrip, heartbeat, lease float64
		want                        string
	}{
		{0.104, heartbeat, lease, ""},
		{0.14, heartbeat, lease, flags("1.4s", "1.2s")},
		{0.144, 1.4, 1.2, ""},
		{0.3, 1.4, 1.2, flags("3s", "2.57s")},
		{0.3, 3, lease, flags("3s", "2.57s")},
		{0.05, 0.1, 0.08, flags(defaults.HeartbeatTimeout, defaults.LeaderLeaseTimeout)},
	} {
		facts := healthy()
		facts.Reports["n2"] = counter.NodeReport{
			VoterRoundTripSeconds: test.roundTrip, HeartbeatTimeoutSeconds: test.heartbeat, LeaderLeaseTimeoutSeconds: test.lease,
		}
		var got []string
		for _, finding := range health.Judge(facts, health.DefaultLimits()) {
			got = append(got, strings.TrimPrefix(finding.Next, "restart each node with "))
		}
		if strings.Join(got, "; ") != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

// playQuickly runs a scene without alerts, in which n1 leads at first.
func playQuickly(t *testing.T, play func(*scene)) {
	t.Helper()
	s := &scene{metrics: newScraper(t)}
	clustertest.Run(t, clustertest.Options{Configure: s.configureNode}, func(t *testing.T, c *clustertest.Cluster) {
		s.t, s.Cluster = t, c
		s.makeLeader(c.Node("n1"))
		play(s)
	})
}

func (s *scene) wantFindings(codes ...string) []counter.Finding {
	s.t.Helper()
	console, client := s.judge()
	wantCodes(s.t, console, codes...)
	wantCodes(s.t, client, codes...)
	return console
}

// moveAway gives a node a round trip to all others, and waits until they have measured it.
func (s *scene) moveAway(n *clustertest.Node, roundTrip time.Duration) {
	for _, other := range s.Others(n) {
		s.Delay(n, other, roundTrip/2)
		s.Delay(other, n, roundTrip/2)
	}
	time.Sleep(12 * time.Second)
}

// stallLeader cuts the leader off until another one is elected.
func (s *scene) stallLeader() {
	leader := s.WaitLeader()
	s.Isolate(leader)
	s.WaitLeader(s.Others(leader)...)
	s.Heal()
	s.WaitAgree()
}

func (s *scene) transferAround() {
	for _, id := range []string{"n2", "n3", "n1"} {
		s.makeLeader(s.Node(id))
	}
}

// readFromN3 makes changes, and reads them from n3 with little patience, for a minute.
func (s *scene) readFromN3() {
	var calls sync.WaitGroup
	for range 180 {
		calls.Go(func() {
			s.Node("n1").Increase("traffic", "n", 1)
			s.Node("n3").DoWith(map[string]string{"X-Tally-Timeout": "500ms"}, http.MethodGet, "/v1/groups/traffic/counters", "")
		})
		time.Sleep(time.Second / 3)
	}
	calls.Wait()
}

func TestRoundTripsAreReported(t *testing.T) {
	playQuickly(t, func(s *scene) {
		const gauge = "tally_cluster_member_round_trip_seconds n3"
		replica := s.Add("n4")
		replica.Configure(func(c *server.Config) { c.Join, c.NonVoter = []string{"n1:9101"}, true })
		replica.Start()
		s.WaitAgree()
		s.moveAway(s.Node("n3"), 100*time.Millisecond)
		s.moveAway(replica, 140*time.Millisecond)
		s.wantFindings()
		member, _ := s.Node("n1").Member("n3")
		exported := metrictest.All(s.t, s.metrics.registries["n1"])[gauge]
		if member.RoundTripSeconds != 0.1 || exported != 0.1 {
			s.t.Errorf("the status has %v and the metric %v, want 0.1", member.RoundTripSeconds, exported)
		}

		s.moveAway(s.Node("n3"), 140*time.Millisecond)
		s.wantFindings("timeouts_too_short")

		s.Node("n3").Crash()
		time.Sleep(10 * time.Second)
		if old, ok := metrictest.All(s.t, s.metrics.registries["n1"])[gauge]; ok {
			s.t.Errorf("a dead member has a round trip of %v", old)
		}
	})
}

func TestOnlyNeedlessElectionsAreNamed(t *testing.T) {
	playQuickly(t, func(s *scene) {
		s.Node("n1").Restart()
		// The nodes ask for each other's status once a second. If one learned of the restart only after it
		// had lost its leadership, it would take the restart for the cause, and not count that election.
		time.Sleep(2 * time.Second)
		s.transferAround()
		s.stallLeader()
		s.stallLeader()
		s.wantFindings()
		s.stallLeader()
		if got := fmt.Sprint(s.wantFindings("repeated_elections")); !strings.Contains(got, "--heartbeat-timeout 700ms") {
			s.t.Error(got)
		}
	})
}
