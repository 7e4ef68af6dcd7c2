package cluster_test

import (
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/cluster"
	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// outageLines collects warnings, errors, and the ends of outages.
type outageLines struct {
	mu       sync.Mutex
	messages []string
}

func (l *outageLines) Accept(_ string, level hclog.Level, message string, _ ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if level >= hclog.Warn || message == "a node responds again" {
		l.messages = append(l.messages, message)
	}
}

func (l *outageLines) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	messages := l.messages
	l.messages = nil
	return messages
}

func TestDeadPeerIsReportedOnce(t *testing.T) {
	need.Slow(t)
	lines := map[string]*outageLines{"n1": {}, "n2": {}, "n3": {}}
	collect := func(config *server.Config) {
		logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard})
		logger.RegisterSink(lines[config.NodeID])
		config.Logger = logger
	}
	clustertest.Run(t, clustertest.Options{Configure: collect}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		mustIncrease(t, leader, 1)
		c.WaitAgree()
		time.Sleep(time.Second) // so that the crash interrupts no handshake
		lines[leader.ID].take()

		follower := c.Others(leader)[0]
		follower.Crash()
		mustIncrease(t, leader, 1)
		time.Sleep(70 * time.Second) // virtual
		follower.Start()
		c.WaitAgree()
		time.Sleep(time.Second)
		want := []string{"a node does not respond; check that it is running and reachable", "a node still does not respond; check that it is running and reachable", "a node responds again"}
		if got := lines[leader.ID].take(); !slices.Equal(got, want) {
			t.Errorf("the leader has logged %q, want %q", got, want)
		}
	})
}

func TestFailedElectionsAreSummarized(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		survivor := c.WaitLeader()
		c.WaitAgree()
		for _, n := range c.Others(survivor) {
			n.Crash()
		}
		linesAfter := func(wait time.Duration) []string {
			before := strings.Count(c.Log(), "\n")
			time.Sleep(wait) // virtual
			lines := slices.Collect(strings.Lines(c.Log()))[before:]
			return slices.DeleteFunc(lines, func(line string) bool { return !strings.Contains(line, " "+survivor.ID+".") })
		}
		if lines := linesAfter(30 * time.Second); len(lines) == 0 || len(lines) > 15 {
			t.Errorf("%d lines in the first 30 s:\n%s", len(lines), lines)
		}
		if lines := linesAfter(time.Minute); len(lines) > 5 || !strings.Contains(strings.Join(lines, ""), "times_since_last_line=") {
			t.Errorf("%d lines in the next minute:\n%s", len(lines), lines)
		}
	})
}

func TestFullStateIsLoggedOnceAMinute(t *testing.T) {
	tiny := func(config *server.Config) {
		config.Between.Settings = func(s cluster.Settings) cluster.Settings { s.StateBytesMax = 1; return s }
	}
	clustertest.Run(t, clustertest.Options{Nodes: 1, Configure: tiny}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		n.Increase("first", key, 1) // fills the state
		for range 9 {
			if reply := n.Increase("new", key, 1); reply.Code != counter.StateFull {
				t.Fatal(reply)
			}
			time.Sleep(10 * time.Second) // virtual
		}
		if lines := strings.Count(c.Log(), "the memory for counters is full"); lines != 2 {
			t.Errorf("%d lines in 80 s", lines)
		}
	})
}
