package client_test

import (
	"errors"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tally/client"
	"tally/counter"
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
