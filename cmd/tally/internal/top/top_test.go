package top

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/await"
	"tally/server"
)

func increase(group string, value int64) client.Event {
	return client.Event{Kind: counter.Increase, Group: group, Key: "a", Value: value, Delta: 1}
}

// TestRatesAreThoseSinceTheLastCall: ten changes in one second, then none in the next.
func TestRatesAreThoseSinceTheLastCall(t *testing.T) {
	begin := time.Now()
	r := newRates(begin)
	r.add(client.Event{Group: "busy", Reset: &counter.Reading{Counters: []counter.Counter{{Key: "a"}, {Key: "b"}}}})
	for range 10 {
		r.add(increase("busy", 1))
	}
	for i, want := range []float64{10, 0} {
		groups, total := r.busiest(10, begin.Add(time.Duration(i+1)*time.Second))
		if total != want || len(groups) != 1 || groups[0] != (Group{"busy", want, 10, 2}) {
			t.Errorf("second %d: got %v, %v in all, want %v", i, groups, total, want)
		}
	}
}

func TestBusiestComeFirst(t *testing.T) {
	begin := time.Now()
	r := newRates(begin)
	for i, group := range []string{"a", "b", "c"} {
		for range i + 1 {
			r.add(increase(group, 1))
		}
	}
	groups, _ := r.busiest(2, begin.Add(time.Second))
	if len(groups) != 2 || groups[0].Group != "c" || groups[1].Group != "b" {
		t.Errorf("got %v", groups)
	}
	r.keep([]string{"a", "b"})
	if groups, _ := r.busiest(5, begin.Add(time.Second)); len(groups) != 2 {
		t.Errorf("a group that is gone is shown: %v", groups)
	}
}

func TestMonitorSeesGroupsThatComeLater(t *testing.T) {
	config := server.Default()
	config.DataDir, config.HTTPAddr, config.PeerAddr = t.TempDir(), "127.0.0.1:0", "127.0.0.1:0"
	config.Fatal = func(err error) { t.Error(err) }
	node, err := server.Open(config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := node.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	calls, err := client.New([]string{node.HTTPURL()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = calls.Close() }()
	m := Open(Config{Client: calls})
	defer m.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for _, group := range []string{"first", "second"} {
		for !changesSeen(m.Snapshot(ctx, 10), group) {
			if _, err := calls.Increase(ctx, group, map[string]int64{"a": 1}); err != nil {
				t.Fatal(err)
			}
		}
	}
	s := m.Snapshot(ctx, 10)
	if s.Cluster.Leader == nil || len(s.Cluster.Members) != 1 || s.Watched != 2 || s.Err != nil {
		t.Errorf("got %+v", s)
	}
}

func TestRefusedWatchIsRepeated(t *testing.T) {
	var watches atomic.Int64
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/groups" {
			fmt.Fprint(w, `{"revision":1,"groups":[{"group":"room","size":1,"modRevision":1}]}`)
			return
		}
		watches.Add(1)
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `{"code":"forbidden","definite":true}`)
	}))
	defer node.Close()
	calls, err := client.New([]string{node.URL}, client.WithoutDiscovery())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = calls.Close() }()
	m := Open(Config{Client: calls})
	defer m.Close()
	await.True(t, "a second watch", func() bool { return watches.Load() > 1 })
}

// A group that was created before --refuse-groups named it is listed, but cannot be watched.
func TestRefusedGroupHidesNoOthers(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case r.URL.Path == "/v1/groups":
			fmt.Fprint(w, `{"revision":1,"groups":[{"group":"room"},{"group":"spam"}]}`)
		case strings.Contains(string(body), "spam"):
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, `{"code":"unsupported_group","definite":true,"operation":1}`)
		default:
			fmt.Fprint(w, "id: 2\ndata: "+`{"events":[{"revision":2,"type":"set","group":"room","key":"a","value":1}]}`+"\n\n")
		}
	}))
	defer node.Close()
	calls, err := client.New([]string{node.URL}, client.WithoutDiscovery())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = calls.Close() }()
	m := Open(Config{Client: calls})
	defer m.Close()
	await.True(t, "a change of room", func() bool {
		groups, _ := m.rates.busiest(1, time.Now())
		return len(groups) > 0
	})
}

func changesSeen(s Snapshot, group string) bool {
	for _, g := range s.Groups {
		if g.Group == group && g.Changes > 0 {
			return true
		}
	}
	return false
}

func snapshot() Snapshot {
	s := Snapshot{
		Cluster: counter.Cluster{Leader: &counter.Leader{ID: "n2"}, Term: 7, Members: []counter.Member{
			{ID: "n1", Role: counter.RoleFollower, Voter: true, Reachable: true, CommitIndex: 95, AppliedIndex: 90, URL: "http://127.0.0.1:8101"},
			{ID: "n2", Role: counter.RoleLeader, Voter: true, Reachable: true, CommitIndex: 100, AppliedIndex: 100},
			{ID: "n3", Voter: true},
		}},
		PerSecond: 12.5, Watched: 40,
	}
	for i := range 40 {
		s.Groups = append(s.Groups, Group{Group: fmt.Sprintf("room:%d", i), PerSecond: float64(40 - i)})
	}
	return s
}

func TestScreen(t *testing.T) {
	const height = 20
	latest := snapshot()
	s := newScreen(func(int) Snapshot { return latest }, time.Second)
	text := func() string { return s.Text(s.Fetch(height), 100, height) }
	shows := func(when string, wanted ...string) {
		t.Helper()
		for _, want := range wanted {
			if got := text(); !strings.Contains(got, want) {
				t.Errorf("%s: %q is not in:\n%s", when, want, got)
			}
		}
	}
	shows("at first", "n2 leads  term 7", "12.5 changes/s in 40 groups", "n1    follower     7     90       10", "n3    unreachable", "room:0")
	if lines := strings.Count(text(), "\n") + 1; lines > height {
		t.Errorf("%d lines on a terminal of %d:\n%s", lines, height, text())
	}

	s.Key("p")
	latest.PerSecond = 99
	shows("while it is paused", "12.5 changes/s", "paused")
	s.Key("p")
	latest.Err = errors.New("client: no node answers: all of them")
	shows("afterwards", "99.0 changes/s", "no node answers")
}
