package client_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/testkit/await"
	"tally/internal/testkit/need"
)

// pooling is a transport that keeps every connection. Only the leader serves requests.
type pooling struct {
	mu             sync.Mutex
	leader, dead   string
	discards       bool           // it keeps no connection after all
	inFlight, kept map[string]int // by host
	mostKept       int            // for all hosts
}

func (p *pooling) RoundTrip(r *http.Request) (*http.Response, error) {
	reply := p.begin(r.URL.Host)
	if reply == nil {
		httptrace.ContextClientTrace(r.Context()).GetConn("")
		return nil, errors.New("connection refused")
	}
	defer p.locked(func() { p.inFlight[r.URL.Host]-- })
	time.Sleep(50 * time.Millisecond)
	if !p.discards {
		defer httptrace.ContextClientTrace(r.Context()).PutIdleConn(nil)
	}
	return (&script{steps: steps(reply)}).RoundTrip(r)
}

func (p *pooling) begin(host string) http.HandlerFunc {
	p.mu.Lock()
	defer p.mu.Unlock()
	if host == p.dead {
		p.kept[host] = 0
		return nil
	}
	p.inFlight[host]++
	p.kept[host] = max(p.kept[host], p.inFlight[host])
	all := 0
	for _, kept := range p.kept {
		all += kept
	}
	p.mostKept = max(p.mostKept, all)
	if host != p.leader {
		return refuse(counter.NotLeader, map[string]any{"retryAfter": 1})
	}
	return increased(7, 1)
}

func (p *pooling) locked(do func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do()
}

// lead makes a burst of calls while a host is the leader.
func (p *pooling) lead(t *testing.T, c *client.Client, host string) {
	p.locked(func() { p.leader = host })
	time.Sleep(5 * time.Second) // ends all backoffs
	for _, calls := range []int{1, 1000} {
		together(calls, func(int) {
			if _, err := like(c); err != nil {
				t.Error(err)
			}
		})
	}
}

func dialPooling(t *testing.T, hosts ...string) (*client.Client, *pooling) {
	p := &pooling{inFlight: map[string]int{}, kept: map[string]int{}}
	c, err := client.New(hosts, client.WithoutDiscovery(), client.WithHTTPClient(&http.Client{Transport: p}))
	must(err)
	t.Cleanup(func() { must(c.Close()) })
	return c, p
}

func TestConnectionsToAllNodesStayBelowTheFileLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := []string{"a:1", "b:1", "c:1", "d:1", "e:1"}
		c, p := dialPooling(t, hosts...)
		for _, host := range hosts {
			p.lead(t, c, host)
		}
		if p.mostKept > 1000 {
			t.Errorf("the transport kept %d connections: %v", p.mostKept, p.kept)
		}
	})
}

func TestClosedConnectionsLeaveRoom(t *testing.T) {
	for name, test := range map[string]struct {
		dead     string
		idle     time.Duration
		discards bool
	}{
		"the node has died":           {dead: "a:1"},
		"they were idle":              {idle: 2 * time.Minute},
		"the transport discards them": {discards: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, p := dialPooling(t, "a:1", "b:1")
				p.discards = test.discards
				p.lead(t, c, "a:1")
				p.locked(func() { p.dead = test.dead })
				time.Sleep(test.idle)
				p.lead(t, c, "b:1")
				// Requests can end and begin at the same instant, so the peak can be a little lower.
				if p.kept["b:1"] < client.RequestsMax*3/4 {
					t.Errorf("up to %d requests were in flight", p.kept["b:1"])
				}
			})
		})
	}
}

func TestDialsCountAsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int64
		node := &script{steps: steps(increased(7, 1))}
		c := dialTwo(t, roundTripper(func(r *http.Request) (*http.Response, error) {
			if dials.Add(1) <= 700 { // these never end, and their requests find other connections
				httptrace.ContextClientTrace(r.Context()).ConnectStart("tcp", r.URL.Host)
			}
			time.Sleep(50 * time.Millisecond)
			return node.RoundTrip(r)
		}), client.WithTimeout(time.Minute))
		together(700, func(int) { _, _ = like(c) })
		began := time.Now()
		together(680, func(int) { _, _ = like(c) })
		if took := time.Since(began); took != 500*time.Millisecond {
			t.Errorf("680 calls took %v, want 10 round trips with 68 requests", took)
		}
	})
}

// net/http continues a handshake after its request has ended.
func TestStalledHandshakesStayBelowTheFileLimit(t *testing.T) {
	need.Slow(t)
	for _, name := range []string{"own transport", "custom transport"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				options := []client.Option{client.WithoutDiscovery(), client.WithoutSharing(), client.WithTimeout(400 * time.Millisecond)}
				if name == "custom transport" {
					options = append(options, client.WithHTTPClient(&http.Client{Transport: &http.Transport{TLSHandshakeTimeout: 2 * time.Second}}))
				}
				c, err := client.New([]string{"https://a:1", "https://b:1"}, options...)
				must(err)
				defer func() { must(c.Close()) }()
				var dials atomic.Int64
				c.Transport().DialContext = func(context.Context, string, string) (net.Conn, error) {
					dials.Add(1)
					near, far := net.Pipe()
					go func() { _, _ = io.Copy(io.Discard, far) }()
					return near, nil
				}
				offerCalls(1000, 1500*time.Millisecond, func(time.Duration) error {
					_, err := like(c)
					return err
				})
				if dials.Load() > 1000 {
					t.Errorf("%d handshakes are in progress", dials.Load())
				}
				time.Sleep(2 * time.Second) // ends them
			})
		})
	}
}

// A node that restarts after the client has left it gets no request that could fail.
func TestConnectionsThatALeftNodeClosesLeaveRoom(t *testing.T) {
	for name, start := range map[string]func(http.Handler) *httptest.Server{"plain": httptest.NewServer, "TLS": httptest.NewTLSServer} {
		t.Run(name, func(t *testing.T) {
			node := &script{steps: steps(refuse(counter.ShuttingDown, nil), increased(7, 1))}
			a, b := start(node), start(node)
			defer a.Close()
			defer b.Close()
			c, err := client.New([]string{a.URL, b.URL}, client.WithoutDiscovery(), client.WithHTTPClient(a.Client()))
			must(err)
			defer func() { must(c.Close()) }()
			_, err = like(c)
			must(err)
			if room := c.Room(); room >= client.ConnectionsMax {
				t.Fatalf("the room is %d beside an idle connection", room)
			}
			a.CloseClientConnections()
			b.CloseClientConnections()
			closed := time.Now()
			await.True(t, "the room is free", func() bool { return c.Room() == client.ConnectionsMax })
			if time.Since(closed) > time.Minute {
				t.Error("the connection counted until the node's idle timeout")
			}
		})
	}
}

func TestClientThatMayNotFindTheLeaderHasAllRoom(t *testing.T) {
	for name, refusal := range map[string]http.HandlerFunc{"a user": refuse(counter.Forbidden, nil), "a gateway": http.NotFound} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := &script{steps: steps(increased(7, 1), refusal)}
				c, err := client.New([]string{"a:1", "b:1"}, client.WithHTTPClient(&http.Client{Transport: node}))
				must(err)
				defer func() { must(c.Close()) }()
				_, err = like(c)
				must(err)
				synctest.Wait()
				if room := c.Room(); room < client.RequestsMax {
					t.Errorf("only %d requests may be in flight", room)
				}
			})
		})
	}
}
