package client_test

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/clustertest"
)

type tenantKey struct{}

func asTenant(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, tenantKey{}, name)
}

// tenantOf panics without a tenant, as many programs do.
func tenantOf(ctx context.Context) string { return ctx.Value(tenantKey{}).(string) }

func tenantToken(ctx context.Context) (string, error) { return tenantOf(ctx), nil }

func TestTransportSeesEachCallWithItsContext(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		endpoints := []string{c.WaitLeader().ID + ":8101"}
		for _, hook := range []string{"RoundTrip", "Proxy", "dialer", "trace", "plain"} {
			var ann, all atomic.Int64
			see := func(ctx context.Context) {
				all.Add(1)
				if ctx.Value(tenantKey{}) == "ann" {
					ann.Add(1)
				}
			}
			standard := &http.Transport{DisableKeepAlives: hook == "dialer", DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
				if hook == "dialer" || hook == "plain" {
					see(ctx)
				}
				time.Sleep(tapDelay)
				return c.Network().Host("client").Dial(ctx, addr)
			}}
			given := &http.Client{Transport: standard}
			switch hook {
			case "RoundTrip":
				given.Transport = roundTripper(func(r *http.Request) (*http.Response, error) {
					see(r.Context())
					return standard.RoundTrip(r)
				})
			case "Proxy":
				standard.Proxy = func(r *http.Request) (*url.URL, error) {
					see(r.Context())
					return nil, nil
				}
			}
			calls, err := client.New(endpoints, client.WithoutDiscovery(), client.WithHTTPClient(given))
			must(err)
			together(crowd, func(i int) {
				own := asTenant(t.Context(), []string{"ann", "bob"}[i%2])
				ctx := own
				if hook == "trace" {
					ctx = httptrace.WithClientTrace(own, &httptrace.ClientTrace{GetConn: func(string) { see(own) }})
				}
				var err error
				if i < crowd/2 {
					_, err = plusOne(ctx, calls, "g")
				} else {
					_, err = calls.Get(ctx, "g")
				}
				if err != nil {
					t.Error(err)
				}
			})
			if each := all.Load() == crowd && ann.Load() == crowd/2; each == (hook == "plain") {
				t.Errorf("%s has seen %d of %d calls, and %d of them as Ann's", hook, all.Load(), crowd, ann.Load())
			}
			must(calls.Close())
			time.Sleep(time.Second)
			standard.CloseIdleConnections()
		}
	})
}

func TestOnlyAdditionsWithOneTokenCoalesce(t *testing.T) {
	tapped(t, func(t *testing.T, calls *client.Client, p *tap) {
		var requests atomic.Int64
		p.instead = func(r *http.Request, _ string) http.HandlerFunc {
			if r.Context().Value(tenantKey{}) != nil {
				t.Error("the transport sees one caller's values for a batch")
			}
			if requests.Add(1) <= 2 {
				return proxy(http.StatusBadGateway)
			}
			return nil
		}
		n := calls.Counter("g", "n")
		together(crowd, func(i int) {
			if _, err := n.Add(asTenant(t.Context(), []string{"ann", "bob"}[i%2]), int64(1+i%2)); err != nil {
				t.Error(err)
			}
		})
		sums := map[string]string{"Bearer ann": `"n":50}`, "Bearer bob": `"n":100}`}
		for _, r := range p.requests("/v1/") {
			if sum, known := sums[r.header.Get("Authorization")]; !known || !strings.Contains(r.body, sum) {
				t.Errorf("%s has sent %s", r.header.Get("Authorization"), r.body)
			}
		}
		if requests.Load() != 4 {
			t.Errorf("%d requests, want two attempts for each tenant", requests.Load())
		}
	}, client.WithCoalescing(10*time.Millisecond), client.WithTokenSource(tenantToken))
}

func TestAdditionsCoalesceIfTheSourceIgnoresTheCaller(t *testing.T) {
	var signed atomic.Int64
	sign := func(context.Context) (string, error) { return strconv.FormatInt(signed.Add(1), 10), nil }
	tapped(t, func(t *testing.T, calls *client.Client, p *tap) {
		add := func(i int) {
			if _, err := calls.Counter("g", "n").Add(asTenant(t.Context(), strconv.Itoa(i)), 1); err != nil {
				t.Error(err)
			}
		}
		together(crowd, add)
		before := signed.Load()
		together(crowd, add)
		if requests, tokens := len(p.requests("/v1/")), signed.Load()-before; requests != 2 || tokens != 1 {
			t.Errorf("two rounds took %d requests, and the second took %d tokens; want 2 and 1", requests, tokens)
		}
	}, client.WithCoalescing(10*time.Millisecond), client.WithTokenSource(sign))
}

func TestDiscoveryAndProbesHaveOnlyTheTokenOfACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newSite(), asTenant(t.Context(), "ann")
		s.inspect = func(r *http.Request) {
			if r.Context().Value(tenantKey{}) != nil && r.Method == http.MethodGet {
				t.Errorf("%s has the values of a call", r.URL)
			}
		}
		c := s.dial(ctx, t, "old-follower", client.WithTokenSource(tenantToken))
		wantOnly(t, s.likeFor(ctx, t, c, 5*time.Second), "old at old-leader")
		s.point("old-follower", "new")
		s.likeFor(ctx, t, c, 10*time.Second)
		wantOnly(t, s.likeFor(ctx, t, c, time.Second), "new at ")
	})
}

func TestDiscoveryForCallersWhoMayNotFindNodes(t *testing.T) {
	orService := func(ctx context.Context) (string, error) {
		name, _ := ctx.Value(tenantKey{}).(string)
		return cmp.Or(name, "service"), nil
	}
	for place, source := range map[string]func(context.Context) (string, error){"old at old-leader": orService, "old at old-follower": tenantToken} {
		synctest.Test(t, func(t *testing.T) {
			s, ctx := newSite(), asTenant(t.Context(), "user")
			c := s.dial(ctx, t, "old-follower", client.WithTokenSource(source))
			wantOnly(t, s.likeFor(ctx, t, c, time.Minute), place)
		})
	}
}

// recycled is a context that a web framework reuses after its call.
type recycled struct {
	t      *testing.T
	caller context.Context
	over   atomic.Bool
}

func (r *recycled) use() context.Context {
	if r.over.Load() {
		r.t.Error("a context is used after its call")
	}
	return r.caller
}

func (r *recycled) Deadline() (time.Time, bool) { return r.use().Deadline() }
func (r *recycled) Done() <-chan struct{}       { return r.use().Done() }
func (r *recycled) Err() error                  { return r.use().Err() }
func (r *recycled) Value(key any) any           { return r.use().Value(key) }

// Half of the callers leave while their batches, dials and probes continue.
func TestNoContextIsUsedAfterItsCall(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		for _, option := range []client.Option{client.WithDirectLeader(), client.WithoutSharing(), client.WithCoalescing(50 * time.Millisecond)} {
			transport := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
				time.Sleep(100 * time.Millisecond)
				_ = ctx.Value(tenantKey{})
				return c.Network().Host("client").Dial(ctx, addr)
			}}
			calls, err := client.New([]string{c.WaitLeader().ID + ":8101"}, option, client.WithTokenSource(tenantToken), client.WithHTTPClient(&http.Client{Transport: transport}))
			must(err)
			together(30, func(i int) {
				time.Sleep(time.Duration(i))
				caller, cancel := impatient(asTenant(t.Context(), "ann"), 30*time.Millisecond+time.Duration(i%2)*time.Second)
				defer cancel()
				ctx := &recycled{t: t, caller: caller}
				defer ctx.over.Store(true)
				if _, err := calls.Counter("g", "n").Add(ctx, 1); (err == nil) != (i%2 == 1) {
					t.Errorf("call %d: got %v", i, err)
				}
				_, _ = calls.Cluster(ctx)
				for _, err := range calls.Watch(ctx, "g") {
					_ = err // the cancellation
				}
			})
			time.Sleep(time.Second)
			must(calls.Close())
		}
	})
}

func TestProbesSurviveATransportThatNeedsACaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newSite(), asTenant(t.Context(), "ann")
		s.inspect = func(r *http.Request) { tenantOf(r.Context()) }
		c := s.dial(ctx, t, "old-follower")
		wantOnly(t, s.likeFor(ctx, t, c, time.Minute), "old at old-leader")
	})
}

func TestDiscoveryWithCredentialsFromTheTransport(t *testing.T) {
	for name, anonymous := range map[string]roundTripper{
		"the transport refuses": func(*http.Request) (*http.Response, error) { return nil, errors.New("no tenant") },
		"a gateway refuses":     (&script{steps: steps(proxy(http.StatusForbidden))}).RoundTrip,
		"the node refuses":      (&script{steps: steps(refuse(counter.Unauthenticated, nil))}).RoundTrip,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, ctx := newSite(), asTenant(t.Context(), "ann")
				transport := roundTripper(func(r *http.Request) (*http.Response, error) {
					if r.Context().Value(tenantKey{}) == nil {
						return anonymous(r)
					}
					return s.RoundTrip(r)
				})
				c, err := client.New([]string{"old-follower:1"}, client.WithHTTPClient(&http.Client{Transport: transport}))
				must(err)
				defer func() { must(c.Close()) }()
				once := &recycled{t: t, caller: ctx}
				_, err = c.Counter("room", "likes").Add(once, 1)
				must(err)
				once.over.Store(true)
				time.Sleep(time.Second)
				s.point("old-follower", "")
				if _, err := c.Counter("room", "likes").Add(ctx, 1); err != nil {
					t.Errorf("the client has not found the leader: %v", err)
				}
			})
		})
	}
}

// net/http dials in a goroutine of its own, where a panic ends the program.
func TestDialerHasTheValuesThatItNeeds(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		var dials atomic.Int64
		transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			dials.Add(1)
			time.Sleep(100 * time.Millisecond)
			if ctx.Value(tenantKey{}) != "ann" {
				t.Errorf("a dial of %s has no tenant", addr)
			}
			return c.Network().Host("client").Dial(ctx, addr)
		}}
		calls, err := client.New([]string{c.WaitLeader().ID + ":8101"}, client.WithHTTPClient(&http.Client{Transport: transport}))
		must(err)
		for _, patience := range []time.Duration{time.Second, time.Millisecond} { // the second dial outlasts its call
			caller, cancel := impatient(asTenant(t.Context(), "ann"), patience)
			ctx := &recycled{t: t, caller: caller}
			_, _ = calls.Get(ctx, "g")
			ctx.over.Store(true)
			cancel()
			time.Sleep(time.Second)
		}
		must(calls.Close())
		if dials.Load() <= 2 {
			t.Error("no probe has dialled")
		}
	})
}
