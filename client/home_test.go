package client_test

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
	"tally/server"
)

// machines is a network of hosts, each of which is down or runs a node of some cluster.
type machines struct {
	mu      sync.Mutex
	nodes   map[string]fakeNode // by host name
	counted map[string]int      // by cluster
}

type fakeNode struct {
	cluster    string // as in X-Tally-Cluster
	leaderless bool
	removed    bool
	deaf       bool // a proxy drops X-Tally-Cluster from requests
}

func (m *machines) run(nodes map[string]fakeNode) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.nodes, m.counted = nodes, map[string]int{}
}

func (m *machines) count(cluster string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.counted[cluster]
}

func (m *machines) RoundTrip(r *http.Request) (*http.Response, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	node, runs := m.nodes[r.URL.Hostname()]
	if !runs {
		httptrace.ContextClientTrace(r.Context()).GetConn("")
		return nil, errors.New("connection refused")
	}
	id, _, _ := strings.Cut(node.cluster, ";")
	answer := increased(7, 1)
	switch wanted := r.Header.Get("X-Tally-Cluster"); {
	case wanted != "" && wanted != id && !node.deaf:
		answer = refuse(counter.WrongCluster, nil)
	case node.removed:
		m.counted["removed"]++
		answer = refuse(counter.NoLeader, map[string]any{"removed": true})
	case node.leaderless:
		answer = refuse(counter.NoLeader, nil)
	case r.Method == http.MethodPost:
		m.counted[id]++
	}
	response, err := (&script{steps: []http.HandlerFunc{answer}}).RoundTrip(r)
	if err == nil {
		response.Header.Set("X-Tally-Cluster", node.cluster)
	}
	return response, err
}

func TestClientUsesOneCluster(t *testing.T) {
	own, lost := fakeNode{cluster: "own"}, fakeNode{cluster: "own", leaderless: true}
	other, restored := fakeNode{cluster: "other"}, fakeNode{cluster: "other; restored from own"}
	for name, c := range map[string]struct {
		nodes  map[string]fakeNode
		counts string // the cluster; "" if calls fail
		within time.Duration
	}{
		"a node has begun its own cluster": {map[string]fakeNode{"a": other, "c": own}, "own", time.Second},
		"a restored copy runs beside it":   {map[string]fakeNode{"a": restored, "c": own}, "own", time.Second},
		"it is down":                       {map[string]fakeNode{"a": other}, "", 0},
		"another one was restored":         {map[string]fakeNode{"a": {cluster: "other; restored"}}, "", 0},
		"it has no leader":                 {map[string]fakeNode{"a": other, "b": other, "c": lost}, "", 0},
		"it was restored on one machine":   {map[string]fakeNode{"b": restored}, "other", 8 * time.Second},
		"one old node outlives a restore":  {map[string]fakeNode{"a": lost, "b": restored}, "other", 8 * time.Second},
		"all nodes were replaced":          {map[string]fakeNode{"a": other, "b": other, "c": other}, "other", time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network, calls := dialMachines(t, map[string]fakeNode{"a": own})
				network.run(c.nodes)
				began := time.Now()
				for range 3 {
					_, err := calls.Increase(t.Context(), "room", map[string]int64{"likes": 1})
					if (err == nil) != (c.counts != "") || errors.Is(err, counter.OutcomeUnknown) {
						t.Fatalf("got %v", err)
					}
					if c.counts == "" && c.nodes["c"] != lost && !errors.Is(err, counter.WrongCluster) {
						t.Errorf("the error does not name the cause: %v", err)
					}
				}
				want := map[string]int{c.counts: 3}
				if network.count("own") != want["own"] || network.count("other") != want["other"] {
					t.Errorf("its cluster has counted %d, and the other one %d", network.count("own"), network.count("other"))
				}
				if took := time.Since(began); c.counts != "" && took > c.within {
					t.Errorf("the calls took %v", took)
				}
			})
		})
	}
}

// dialMachines returns a client for the hosts a, b and c that has made one change on the nodes.
func dialMachines(t *testing.T, nodes map[string]fakeNode) (*machines, *client.Client) {
	t.Helper()
	network := new(machines)
	network.run(nodes)
	calls, err := client.New([]string{"a:1", "b:1", "c:1"}, client.WithoutDiscovery(), client.WithHTTPClient(&http.Client{Transport: network}))
	must(err)
	t.Cleanup(func() { _ = calls.Close() })
	_, err = calls.Increase(t.Context(), "room", map[string]int64{"likes": 1})
	must(err)
	return network, calls
}

func TestRemovedNodeIsAskedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, calls := dialMachines(t, map[string]fakeNode{"a": {cluster: "own"}})
		network.run(map[string]fakeNode{"a": {cluster: "own", removed: true}, "b": {cluster: "own", leaderless: true}})
		if _, err := calls.Increase(t.Context(), "room", map[string]int64{"likes": 1}); !errors.Is(err, counter.NoLeader) || network.count("removed") != 1 {
			t.Errorf("got %v after %d requests to the removed node", err, network.count("removed"))
		}
	})
}

func TestSuccessOfAnotherClusterIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, calls := dialMachines(t, map[string]fakeNode{"a": {cluster: "own"}})
		network.run(map[string]fakeNode{"a": {cluster: "other", deaf: true}})
		if _, err := calls.Increase(t.Context(), "room", map[string]int64{"likes": 1}); !errors.Is(err, counter.OutcomeUnknown) {
			t.Errorf("got %v", err)
		}
	})
}

func TestNodesSayWhichClusterTheyReplace(t *testing.T) {
	original, stop := startNode()
	defer stop()
	calls, err := client.New([]string{original})
	must(err)
	defer func() { must(calls.Close()) }()
	var backup bytes.Buffer
	must(calls.Backup(t.Context(), &backup))
	cluster, err := calls.Cluster(t.Context())
	must(err)
	restore := func(purpose server.Purpose) (url string, stop func()) {
		return startNode(func(c *server.Config) {
			_, err := server.Restore(bytes.NewReader(backup.Bytes()), c.DataDir, c.NodeID, c.LogStore, purpose)
			must(err)
		})
	}
	replacement, stopReplacement := restore(server.Purpose{Replace: true, IDs: []string{cluster.ClusterID}})
	defer stopReplacement()
	copied, stopCopy := restore(server.Purpose{Copy: true})
	defer stopCopy()

	named := func(url string, wanted ...string) string {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"/readyz", nil)
		must(err)
		request.Header["X-Tally-Cluster"] = wanted
		response, err := http.DefaultClient.Do(request)
		must(err)
		must(response.Body.Close())
		return response.Header.Get("X-Tally-Cluster")
	}
	id, restored := strings.CutSuffix(named(replacement), "; restored")
	if !restored || id == cluster.ClusterID {
		t.Errorf("the replacement is named %q", named(replacement))
	}
	for _, test := range []struct{ url, wanted, named string }{
		{original, id, cluster.ClusterID},
		{replacement, cluster.ClusterID, id + "; restored from " + cluster.ClusterID},
		{replacement, "unrelated", id + "; restored"},
		{copied, cluster.ClusterID, named(copied)},
	} {
		if got := named(test.url, test.wanted); got != test.named {
			t.Errorf("a request for %s gets %q, want %q", test.wanted, got, test.named)
		}
	}
}
