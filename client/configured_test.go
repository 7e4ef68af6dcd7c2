package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
)

// site has two clusters, "old" and "new". Each has a leader and a follower, such as old-leader. The
// host "gateway" leads to one of them.
type site struct {
	apiOnly bool                // the gateway passes only /v1/
	inspect func(*http.Request) // sees each request, unless it is nil

	mu       sync.Mutex
	clusters map[string]string // by host; "" if the host is down
	breaks   int               // number of changes whose connections break next
	seen     map[string]int    // changes and watches, by "CLUSTER at HOST"
	probes   int
}

func newSite() *site {
	return &site{seen: map[string]int{}, clusters: map[string]string{
		"gateway": "old", "old-leader": "old", "old-follower": "old", "new-leader": "new", "new-follower": "new",
	}}
}

func (s *site) point(host, cluster string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clusters[host] = cluster
}

// take returns and forgets the changes and watches so far.
func (s *site) take() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer clear(s.seen)
	return maps.Clone(s.seen)
}

func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	if s.inspect != nil {
		s.inspect(r)
	}
	time.Sleep(time.Millisecond)
	answer, cluster := s.route(r)
	if answer == nil {
		if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
			trace.GetConn("")
		}
		return nil, errors.New("connection refused")
	}
	recorder := httptest.NewRecorder()
	recorder.Header().Set("X-Tally-Cluster", cluster)
	answer(recorder, r)
	response := recorder.Result()
	if strings.HasSuffix(r.URL.Path, "/watch") && response.StatusCode == http.StatusOK {
		response.Body = io.NopCloser(heartbeats{r.Context()})
	}
	return response, nil
}

func (s *site) route(r *http.Request) (_ http.HandlerFunc, cluster string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	host, wanted := r.URL.Hostname(), r.Header.Get("X-Tally-Cluster")
	if r.URL.Path == "/readyz" {
		s.probes++
	}
	switch cluster = s.clusters[host]; {
	case cluster == "":
		return nil, ""
	case s.apiOnly && host == "gateway" && r.URL.Path == "/readyz":
		return proxy(http.StatusNotFound), ""
	case wanted != "" && wanted != cluster:
		return refuse(counter.WrongCluster, nil), cluster
	case r.URL.Path == "/readyz":
		return ok("ok"), cluster
	case r.URL.Path == "/v1/nodes" && r.Header.Get("Authorization") == "Bearer user":
		return refuse(counter.Forbidden, nil), cluster
	case r.URL.Path == "/v1/nodes":
		return ok(fmt.Sprintf(`{"clusterId":%q,"node":"n","leader":{"url":"http://%[1]s-leader:1"},
			"members":[{"url":"http://%[1]s-leader:1"},{"url":"http://%[1]s-follower:1"}]}`, cluster)), cluster
	case s.breaks > 0:
		s.breaks--
		return proxy(http.StatusBadGateway), ""
	}
	s.seen[cluster+" at "+host]++
	return increased(7, 1), cluster
}

// heartbeats is the body of a watch without events.
type heartbeats struct{ ctx context.Context }

func (h heartbeats) Read(into []byte) (int, error) {
	select {
	case <-h.ctx.Done():
		return 0, h.ctx.Err()
	case <-time.After(10 * time.Second):
		return copy(into, ":\n\n"), nil
	}
}

// dial returns a client that has had the time to find the members.
func (s *site) dial(ctx context.Context, t *testing.T, host string, options ...client.Option) *client.Client {
	t.Helper()
	c, err := client.New([]string{host + ":1"}, append(options, client.WithHTTPClient(&http.Client{Transport: s}))...)
	must(err)
	t.Cleanup(func() { must(c.Close()) })
	s.likeFor(ctx, t, c, time.Second)
	return c
}

// likeFor makes ten changes per second, and returns where they went.
func (s *site) likeFor(ctx context.Context, t *testing.T, c *client.Client, duration time.Duration) map[string]int {
	t.Helper()
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if _, err := c.Counter("room", "likes").Add(ctx, 1); err != nil {
			t.Fatal(err)
		}
	}
	return s.take()
}

func wantOnly(t *testing.T, seen map[string]int, place string) {
	t.Helper()
	for got := range seen {
		if !strings.HasPrefix(got, place) {
			t.Errorf("requests went to %v, want only %q", seen, place)
		}
	}
	if len(seen) == 0 {
		t.Errorf("no request went to %q", place)
	}
}

func TestCallsStayWithAGatewayWhileItAnswers(t *testing.T) {
	for _, apiOnly := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, ctx := newSite(), t.Context()
			s.apiOnly = apiOnly
			c := s.dial(ctx, t, "gateway")
			s.breaks = 2
			wantOnly(t, s.likeFor(ctx, t, c, time.Minute), "old at gateway")

			s.point("gateway", "")
			wantOnly(t, s.likeFor(ctx, t, c, time.Minute), "old at old-leader")
			s.point("gateway", "old")
			s.likeFor(ctx, t, c, 3*time.Second)
			wantOnly(t, s.likeFor(ctx, t, c, time.Second), "old at gateway")

			s.point("gateway", "new")
			wantOnly(t, s.likeFor(ctx, t, c, 5*time.Second), "new at gateway")
			s.point("gateway", "")
			wantOnly(t, s.likeFor(ctx, t, c, time.Second), "new at new-leader")
		})
	}
}

func TestClientOfTheLeaderFollowsItsEndpoint(t *testing.T) {
	for host, options := range map[string][]client.Option{"gateway": {client.WithDirectLeader()}, "old-follower": nil} {
		for _, idle := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s, ctx := newSite(), t.Context()
				c := s.dial(ctx, t, host, options...)
				wantOnly(t, s.likeFor(ctx, t, c, time.Minute), "old at old-leader")
				s.point(host, "new")
				if idle {
					time.Sleep(10 * time.Second)
				} else {
					s.likeFor(ctx, t, c, 10*time.Second)
				}
				wantOnly(t, s.likeFor(ctx, t, c, time.Minute), "new at ")
			})
		}
	}
}

func TestStrayNodeBehindAGatewayMovesNoClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newSite(), t.Context()
		c := s.dial(ctx, t, "gateway")
		s.point("gateway", "new")
		time.AfterFunc(600*time.Millisecond, func() { s.point("gateway", "old") })
		wantOnly(t, s.likeFor(ctx, t, c, 5*time.Second), "old at gateway")
	})
}

func TestWatchOfAMemberFollowsTheGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite()
		ctx, cancel := context.WithCancel(t.Context())
		c := s.dial(ctx, t, "gateway")
		s.point("gateway", "")
		var watching sync.WaitGroup
		watching.Go(func() {
			for _, err := range c.Watch(ctx, "room") {
				if ctx.Err() == nil {
					t.Errorf("the watch yields %v", err)
				}
			}
		})
		time.Sleep(time.Minute)
		wantOnly(t, s.take(), "old at old-")
		s.point("gateway", "new")
		time.Sleep(10 * time.Second)
		wantOnly(t, s.take(), "new at gateway")
		cancel()
		watching.Wait()
	})
}

func TestManyCallsProbeOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite()
		c := s.dial(t.Context(), t, "gateway")
		s.point("gateway", "")
		together(crowd, func(int) { _, _ = like(c) })
		if seen := s.take(); seen["old at old-leader"] != crowd || s.probes != 1 {
			t.Errorf("%d probes for %v", s.probes, seen)
		}
	})
}
