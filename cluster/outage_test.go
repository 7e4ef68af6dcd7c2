package cluster_test

import (
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"tally/internal/testkit/clustertest"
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
		lines[leader.ID].take()

		follower := c.Others(leader)[0]
		follower.Crash()
		mustIncrease(t, leader, 1)
		time.Sleep(70 * time.Second) // virtual
		follower.Start()
		c.WaitAgree()
		time.Sleep(time.Second)
		want := []string{"a node does not respond", "a node still does not respond", "a node responds again"}
		if got := lines[leader.ID].take(); !slices.Equal(got, want) {
			t.Errorf("the leader has logged %q, want %q", got, want)
		}
	})
}
