package health_test

import (
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/monitoring/health"
)

// countFor makes a few changes per second through n1.
func (s *scene) countFor(length time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
		s.Node("n1").Increase("traffic", "n", 1)
	}
}

func (s *scene) breakLink(a, b string) {
	s.Cut(s.Node(a), s.Node(b))
	s.Cut(s.Node(b), s.Node(a))
}

// wantFinding checks the only finding, and returns it.
func (s *scene) wantFinding(code, text string) counter.Finding {
	s.t.Helper()
	findings := s.wantFindings(code)
	if len(findings) != 1 || !strings.HasSuffix(findings[0].Text, text) {
		s.t.Fatalf("got %+v, want %q", findings, text)
	}
	return findings[0]
}

func TestSlowDisksAreNamed(t *testing.T) {
	playQuickly(t, func(s *scene) {
		s.Node("n1").Disk().SetSyncTime(time.Millisecond)
		s.Node("n2").Disk().SetSyncTime(2 * time.Millisecond)
		s.Node("n3").Disk().SetSyncTime(200 * time.Millisecond)
		s.countFor(20 * time.Second)
		finding := s.wantFinding("disk_slow", "200.0 ms on n3, but 1.0 ms on n1 and 2.0 ms on n2")
		if finding.Severity != counter.SeverityNotice || !health.IsAdvice(finding) {
			s.t.Errorf("%+v changes exit codes", finding)
		}

		for _, n := range s.Nodes() {
			n.Disk().SetSyncTime(60 * time.Millisecond)
		}
		s.countFor(10 * time.Second)
		s.wantFinding("disk_slow", "60.0 ms on n1 and 60.0 ms on n2 and 60.0 ms on n3")

		time.Sleep(35 * time.Second) // without changes, nothing could show a recovery
		s.wantFindings()
	})
}

func TestRepeatedStallsAreNamed(t *testing.T) {
	playQuickly(t, func(s *scene) {
		for _, n := range s.Nodes() {
			n.Disk().SetSyncTime(time.Millisecond)
		}
		for range 3 {
			s.Node("n3").Disk().Stall(1500 * time.Millisecond)
			s.countFor(5 * time.Second)
		}
		s.wantFinding("disk_slow", "fsync takes far longer than usual at times on n3, but 1.0 ms on n1 and 1.0 ms on n2")
	})
}

func TestStalledDiskIsNamed(t *testing.T) {
	playQuickly(t, func(s *scene) {
		time.Sleep(3 * time.Second)
		hung := s.Node("n1")
		hung.Disk().Stall(time.Minute)
		go hung.Increase("traffic", "n", 1)
		time.Sleep(15500 * time.Millisecond)
		finding := s.wantFinding("disk_stalled", "n1 has waited 15s for its disk")
		own := hung.Process().Overview(s.t.Context()).Findings
		if finding.Severity != counter.SeverityWarning || len(own) != 1 {
			s.t.Errorf("got %+v, and from the hung node %+v", finding, own)
		}

		s.Node("n2").Disk().Stall(time.Minute)
		s.Node("n2").Increase("traffic", "n", 1)
		if worst := s.Node("n3").Process().Overview(s.t.Context()).Findings[0]; !strings.HasPrefix(worst.Text, "writes have stopped") {
			s.t.Errorf("got %+v", worst)
		}
	})
}

func TestBrokenLinkIsNamed(t *testing.T) {
	for _, end := range []string{"n1", "n2"} {
		playQuickly(t, func(s *scene) {
			s.breakLink(end, "n3")
			time.Sleep(15 * time.Second)
			finding := s.wantFinding("link_broken", "between "+end+" and n3 is broken, although both nodes are running")
			summary := health.Summary(s.Leader().Status(), []counter.Finding{finding})
			if finding.Severity != counter.SeverityWarning || strings.Contains(summary, "can survive") {
				s.t.Errorf("%+v: %s", finding, summary)
			}
		})
	}
}

func TestNodeWithoutALinkToTheLeaderBlamesNoElection(t *testing.T) {
	playQuickly(t, func(s *scene) {
		s.Node("n2").Process().AnnounceStop() // so it does not take over
		s.breakLink("n1", "n3")
		time.Sleep(9500 * time.Millisecond)
		n3 := s.Node("n3")
		if _, detail := n3.Ready("leader"); !strings.Contains(detail, "no link to the leader n1") {
			s.t.Error(detail)
		}
		if worst := n3.Process().Overview(s.t.Context()).Findings[0]; worst.Code != "link_broken" {
			s.t.Errorf("got %+v", worst)
		}
	})
}

func TestCrashedFollowersAreNotBlamedOnTimeouts(t *testing.T) {
	playQuickly(t, func(s *scene) {
		followers := s.Others(s.Node("n1"))
		for range 3 {
			for _, n := range followers {
				n.Crash()
			}
			time.Sleep(2 * time.Second)
			for _, n := range followers {
				n.Start()
			}
			s.makeLeader(s.Node("n1"))
			time.Sleep(3 * time.Second)
		}
		s.wantFindings("member_restarts", "member_restarts")
	})
}
