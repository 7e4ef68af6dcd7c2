package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
)

// TestFailuresOfOthersStopNobody checks that a call uses an endpoint at once, even if it failed
// for other calls.
func TestFailuresOfOthersStopNobody(t *testing.T) {
	room := ok(`{"group":"room","revision":7,"modRevision":7,"counters":{"likes":1}}`)
	slowly := func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-time.After(20 * time.Millisecond): // virtual
			room(w, r)
		case <-r.Context().Done():
		}
	}
	for name, test := range map[string]struct {
		others func(context.Context, *client.Client)
		answer http.HandlerFunc // to the others
	}{
		"watches are refused": {
			func(ctx context.Context, c *client.Client) {
				for _, err := range c.Watch(ctx, "room") {
					_ = err // refused, again and again
				}
			},
			refuse(counter.TooManyWatchers, map[string]any{"retryAfter": 60}),
		},
		"there is no leader for changes": {
			func(ctx context.Context, c *client.Client) {
				_, _ = c.Increase(ctx, "room", map[string]int64{"likes": 1})
			},
			refuse(counter.NoLeader, map[string]any{"retryAfter": 60}),
		},
		"callers wait for less time than an answer takes": {
			func(ctx context.Context, c *client.Client) {
				for ctx.Err() == nil {
					short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
					_, _ = c.Get(short, "hall")
					cancel()
					time.Sleep(5 * time.Millisecond) // virtual
				}
			},
			slowly,
		},
		"connections break": {
			func(ctx context.Context, c *client.Client) {
				_, _ = c.Increase(ctx, "room", map[string]int64{"likes": 1})
			},
			reset,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := &script{steps: steps(func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path == "/v1/groups/room/counters" {
						slowly(w, r)
						return
					}
					test.answer(w, r)
				})}
				c := virtually(t, server)
				life, end := context.WithCancel(t.Context())
				defer end()
				var others sync.WaitGroup
				for range 30 {
					others.Go(func() { test.others(life, c) })
				}
				time.Sleep(5 * time.Second)
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				if _, err := c.GetStale(ctx, "room"); err != nil {
					t.Error(err)
				}
				end()
				others.Wait()
			})
		})
	}
}

// TestManyCallsRecoverAsOne checks that many concurrent calls recover from a failure as fast as
// one.
func TestManyCallsRecoverAsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started := time.Now()
		server := &script{steps: steps(func(w http.ResponseWriter, r *http.Request) {
			if time.Since(started) == 0 {
				time.Sleep(time.Millisecond) // virtual: until all have come
				reset(w, r)
			}
			increased(7, 1)(w, r)
		})}
		c := virtually(t, server)
		var callers sync.WaitGroup
		for range 100 {
			callers.Go(func() {
				if _, err := like(c); err != nil {
					t.Error(err)
				}
			})
		}
		callers.Wait()
		if took := time.Since(started); took > 100*time.Millisecond {
			t.Errorf("recovered after %v", took)
		}
	})
}

// TestAnotherClusterIsNotTakenForAMember checks advertised URLs that lead to another cluster, for
// example behind a forwarded port.
func TestAnotherClusterIsNotTakenForAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := func(url string, answer http.HandlerFunc, id string) *script {
			return &script{steps: steps(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/v1/nodes" {
					answer(w, r)
					return
				}
				_, _ = fmt.Fprintf(w, `{"clusterId":%q,"node":"n1","leader":{"id":"n1","url":%q},"members":[{"id":"n1","url":%q}]}`, id, url, url)
			})}
		}
		for name, test := range map[string]struct {
			other *script
			used  bool
		}{
			"another cluster":  {answers("http://local:8101", increased(7, 1), "b"), false},
			"no answer":        {&script{steps: steps(hang)}, false},
			"the same cluster": {answers("http://local:8101", increased(7, 1), "a"), true},
		} {
			given := answers("http://local:8101", increased(7, 1), "a")
			transport := roundTripper(func(r *http.Request) (*http.Response, error) {
				if r.URL.Host == "local:8101" {
					return test.other.RoundTrip(r)
				}
				return given.RoundTrip(r)
			})
			c, err := client.New([]string{"forwarded:9000"}, client.WithDirectLeader(), client.WithHTTPClient(&http.Client{Transport: transport}))
			if err != nil {
				t.Fatal(err)
			}
			for range 10 {
				if _, err := like(c); err != nil {
					t.Error(err)
				}
				time.Sleep(10 * time.Second) // virtual
			}
			if err := c.Close(); err != nil {
				t.Error(err)
			}
			changes := slices.DeleteFunc(test.other.requests(), func(r seen) bool { return r.method == http.MethodGet })
			if (len(changes) > 0) != test.used {
				t.Errorf("%s: it was sent %d changes", name, len(changes))
			}
		}
	})
}

// TestTokensStayOffTheNetwork: through a forwarded port on this machine, the client learns URLs of
// another network. It must not send its token there without TLS.
func TestTokensStayOffTheNetwork(t *testing.T) {
	token := client.WithToken("secret")
	for _, test := range []struct {
		given, advertised string
		options           []client.Option
		called            bool
	}{
		{"127.0.0.1:9000", "http://10.0.0.1:8101", []client.Option{token}, false},
		{"localhost:9000", "http://10.0.0.1:8101", []client.Option{token}, false},
		{"127.0.0.1:9000", "http://10.0.0.1:8101", nil, true},
		{"127.0.0.1:9000", "http://127.0.0.1:8102", []client.Option{token}, true},
		{"127.0.0.1:9000", "https://10.0.0.1:8101", []client.Option{token}, true},
		{"10.0.0.2:8101", "http://10.0.0.1:8101", []client.Option{token}, true},
		{"https://10.0.0.2:8101", "http://127.0.0.1:8101", []client.Option{token}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			node := &script{steps: steps(func(w http.ResponseWriter, _ *http.Request) {
				_, _ = fmt.Fprintf(w, `{"clusterId":"a","node":"n1","leader":{"id":"n1","url":%q},"members":[{"id":"n1","url":%[1]q}]}`, test.advertised)
			})}
			var called atomic.Bool
			transport := roundTripper(func(r *http.Request) (*http.Response, error) {
				if strings.HasSuffix(test.advertised, "//"+r.URL.Host) {
					called.Store(true)
				}
				return node.RoundTrip(r)
			})
			c, err := client.New([]string{test.given}, append(test.options, client.WithHTTPClient(&http.Client{Transport: transport}))...)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := c.Cluster(t.Context()); err != nil {
				t.Error(err)
			}
			synctest.Wait()
			if err := c.Close(); err != nil {
				t.Error(err)
			}
			if called.Load() != test.called {
				t.Errorf("%s advertises %s: called %v", test.given, test.advertised, called.Load())
			}
		})
	}
}

// TestWithoutDiscoveryNobodyElseIsCalled checks that the client sends nothing, in particular no
// token, to a leader's advertised URL.
func TestWithoutDiscoveryNobodyElseIsCalled(t *testing.T) {
	advertised := serve(t, increased(7, 1))
	leader := counter.Leader{ID: "n1", URL: advertised.URL}
	given := serve(t, refuse(counter.NoLeader, map[string]any{"leader": leader}), increased(7, 1))
	if _, err := like(dial(t, nil, given)); err != nil {
		t.Error(err)
	}
	if n := len(advertised.requests()); n != 0 {
		t.Errorf("%d requests went to the advertised URL", n)
	}
}

func TestEndpointWithAZone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &script{steps: steps(increased(7, 1))}
		c, err := client.New([]string{"[fe80::1%25eth0]:8101"}, client.WithoutDiscovery(), client.WithHTTPClient(&http.Client{Transport: server}))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		if _, err := like(c); err != nil {
			t.Error(err)
		}
	})
}

// TestRedirectsAreTold checks that redirects are reported and not followed.
func TestRedirectsAreTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const elsewhere = "https://example.org/"
		server := &script{steps: steps(http.RedirectHandler(elsewhere, http.StatusPermanentRedirect).ServeHTTP)}
		_, err := virtually(t, server).Get(t.Context(), "room")
		if !errors.Is(err, client.ErrUnreachable) || !strings.Contains(err.Error(), "redirects to "+elsewhere) {
			t.Error(err)
		}
	})
}

// TestHeadersThatCannotBeSent checks that invalid headers are reported as not sent. The error of
// net/http would not say so.
func TestHeadersThatCannotBeSent(t *testing.T) {
	server := serve(t, increased(7, 1))
	if _, err := like(dial(t, []client.Option{client.WithToken(" abc\r\n")}, server)); err != nil || server.requests()[0].header.Get("Authorization") != "Bearer abc" {
		t.Errorf("a token with its line end: %v", err)
	}
	_, err := like(dial(t, append(within(100*time.Millisecond), client.WithToken("a\nb")), server))
	if !errors.Is(err, client.ErrUnreachable) || errors.Is(err, counter.OutcomeUnknown) {
		t.Errorf("two tokens: %v", err)
	}
	if _, err := client.New(nil, client.WithUser("ann\n")); err == nil {
		t.Error("a user with a line end is taken")
	}
}
