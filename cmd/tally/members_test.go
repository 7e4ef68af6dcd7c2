package main

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestEndpointsAreAskedAtOnce: each node answers only when all have been asked, so a
// client that asks one after the other never gets an answer.
func TestEndpointsAreAskedAtOnce(t *testing.T) {
	const nodes = 3
	var asked sync.WaitGroup
	asked.Add(nodes)
	p := &program{settings: settings{Timeout: time.Minute}}
	for i := range nodes {
		leader := ""
		if i == nodes-1 {
			leader = `,"leader":{"id":"n1","url":""}`
		}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			asked.Done()
			asked.Wait()
			_, _ = io.WriteString(w, `{"node":"n1","members":[{"id":"n1"}]`+leader+`}`)
		}))
		defer server.Close()
		p.settings.Endpoints = append(p.settings.Endpoints, server.URL)
	}
	cluster, err := p.askCluster(t.Context())
	if err != nil || cluster.Leader == nil {
		t.Errorf("%+v, %v", cluster, err)
	}
}

// A removed node reaches no member. Its answer must not replace an earlier one of a member.
func TestStatusWithoutALeader(t *testing.T) {
	member := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"node":"n1","members":[{"id":"n1","voter":true,"reachable":true},{"id":"n2","voter":true}]}`)
	}))
	answered := make(chan struct{})
	closed := sync.OnceFunc(func() { close(answered) })
	member.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			closed()
		}
	}
	member.Start()
	defer member.Close()
	removed := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		<-answered
		_, _ = io.WriteString(w, `{"node":"n3","members":[{"id":"n1","voter":true},{"id":"n2","voter":true}]}`)
	}))
	defer removed.Close()
	p := &program{settings: settings{Timeout: time.Minute, Endpoints: []string{member.URL, removed.URL}}}
	if cluster, err := p.askCluster(t.Context()); err != nil || cluster.Node != "n1" {
		t.Errorf("%+v, %v", cluster, err)
	}
}

// A node that has lost its disk may have started a cluster of its own.
func TestEndpointsOfTwoClusters(t *testing.T) {
	var endpoints []string
	for _, id := range []string{"first", "second"} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"clusterId":"`+id+`","node":"n1","leader":{"id":"n1","url":""},"members":[{"id":"n1","voter":true,"reachable":true}]}`)
		}))
		t.Cleanup(node.Close)
		endpoints = append(endpoints, node.URL)
	}
	for line, want := range map[string]int{"check": checkCritical, "backup -": exitFailure} {
		var out strings.Builder
		p := &program{Stdout: &out, Stderr: &out}
		code := p.Run(t.Context(), strings.Fields(line+" --timeout 1m -e "+strings.Join(endpoints, ",")))
		if code != want || !strings.Contains(out.String(), "different clusters") {
			t.Errorf("%s: exit code %d, want %d: %s", line, code, want, &out)
		}
	}
}

// Members can advertise the same URL, such as that of a load balancer. A node that is ready there
// says nothing about the others.
func TestWaitIsAnsweredByAnotherMember(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			_, _ = io.WriteString(w, "[+]leader n1\n[+]member n10\nok\n")
			return
		}
		url := `"url":"http://` + r.Host + `"`
		_, _ = io.WriteString(w, `{"node":"n10","members":[{"id":"n1",`+url+`},{"id":"n10",`+url+`}]}`)
	}))
	defer node.Close()
	for id, want := range map[string]int{"n1": exitFailure, "n10": exitOK} {
		var out strings.Builder
		p := &program{Stdout: &out, Stderr: &out}
		if code := p.Run(t.Context(), []string{"wait", "--node", id, "--timeout", "0", "-e", node.URL}); code != want {
			t.Errorf("%s: exit code %d, want %d: %s", id, code, want, &out)
		}
	}
}

// The other members report the old URL of a node until it has restarted.
func TestWaitForAMemberWithANewURL(t *testing.T) {
	var lookups atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/cluster":
			url := "http://" + r.Host
			if lookups.Add(1) == 1 {
				url += "/old"
			}
			_, _ = io.WriteString(w, `{"node":"n1","members":[{"id":"n2","url":"`+url+`"}]}`)
		case "/readyz":
			_, _ = io.WriteString(w, "[+]member n2\nok\n")
		default:
			http.NotFound(w, r)
		}
	}))
	defer node.Close()
	var out strings.Builder
	p := &program{Stdout: &out, Stderr: &out}
	if code := p.Run(t.Context(), []string{"wait", "--node", "n2", "--timeout", "30s", "-e", node.URL}); code != exitOK {
		t.Errorf("exit code %d: %s", code, &out)
	}
}
