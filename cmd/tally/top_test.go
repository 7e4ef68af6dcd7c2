package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/client"
	"tally/cmd/tally/internal/top"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/pipenet"
	"tally/server"
)

// distantTop runs "tally top --once" with a round trip of 600 ms.
func distantTop(t *testing.T, c *clustertest.Cluster) (shown top.Snapshot, notes string) {
	t.Helper()
	c.Network().Delay("far", "n1", 300*time.Millisecond)
	c.Network().Delay("n1", "far", 300*time.Millisecond)
	transport := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.Network().Host("far").Dial(ctx, addr)
	}}
	calls, err := client.New([]string{"n1:8101"}, client.WithoutDiscovery(), client.WithHTTPClient(&http.Client{Transport: transport}))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = calls.Close() }()
	m := top.Open(top.Config{Client: calls})
	defer m.Close()

	var stdout, stderr strings.Builder
	p := &program{Stdout: &stdout, Stderr: &stderr}
	p.settings.Output = "json"
	if err := p.topOnce(t.Context(), m, time.Second, 10); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(stdout.String()), &shown); err != nil {
		t.Fatal(err)
	}
	return shown, stderr.String()
}

func TestTopDoesNotCountItsOwnStart(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		node := c.WaitLeader()
		for i := range 100 {
			node.Increase(fmt.Sprint("quiet", i), "likes", 1)
		}
		c.Network().Lag("n1", "far", func(bytes int) pipenet.Lag { // the state takes its time
			return pipenet.Lag{Delay: time.Duration(min(bytes/2000, 1)) * 600 * time.Millisecond}
		})
		var traffic sync.WaitGroup
		defer traffic.Wait()
		traffic.Go(func() {
			ticks := time.Tick(time.Second / 20)
			for range 240 {
				node.Increase("room", "likes", 1)
				<-ticks
			}
		})
		if shown, notes := distantTop(t, c); shown.PerSecond < 18 || shown.PerSecond > 22 || notes != "" {
			t.Errorf("%v changes per second, want 20; notes: %q", shown.PerSecond, notes)
		}
	})
}

func TestTopEndsWithoutAWatch(t *testing.T) {
	options := clustertest.Options{Nodes: 1, Configure: func(c *server.Config) { c.MaxWatchers = 1 }}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		node := c.WaitLeader()
		if shown, notes := distantTop(t, c); shown.Watched != 0 || notes != "" {
			t.Errorf("without groups: got %+v, %q", shown, notes)
		}
		node.Increase("a", "likes", 1)
		node.Increase("b", "likes", 1)
		if _, notes := distantTop(t, c); !strings.Contains(notes, "too_many_watchers") {
			t.Errorf("with too many groups: got %q", notes)
		}
	})
}
