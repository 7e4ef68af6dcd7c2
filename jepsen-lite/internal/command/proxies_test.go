package command

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"tally/jepsen-lite/history"
)

func TestOnlyResponsesToAppliedChangesAreLost(t *testing.T) {
	const change, refused = "/v1/groups/a%2Fb/increase", "/v1/batch"
	var applied atomic.Int64
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.RequestURI {
		case change:
			applied.Add(1)
		case refused:
			w.WriteHeader(http.StatusConflict)
		}
	}))
	defer node.Close()
	p, err := Listen(1)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	p.Serve([]string{node.URL}, history.NewClock())
	send := func(count int, path string) (lost int) {
		for range count {
			response, err := http.Post(p.URLs()[0]+path, "", nil)
			if err != nil {
				lost++
				continue
			}
			response.Body.Close()
		}
		return lost
	}

	p.LoseResponses(1, 0)
	if lost := send(1, "/v1/query") + send(1, refused); lost != 0 {
		t.Errorf("%d responses to a read and a refused change were lost", lost)
	}
	first, later := send(1, change), send(49, change)
	p.Heal()
	if healed := send(50, change); first != 1 || later == 0 || later > 15 || healed != 0 {
		t.Errorf("lost %d of the first, %d of 49 later ones, and %d after Heal", first, later, healed)
	}
	recorded := 0
	for _, r := range p.Requests() {
		if r.Lost {
			recorded++
		}
	}
	if recorded != first+later || applied.Load() != 100 {
		t.Errorf("%d of %d losses were recorded, and %d of 100 changes applied", recorded, first+later, applied.Load())
	}
}

// The Go client sends a test's set-up and its increases to the same path.
func TestEachOperationLosesItsFirstResponse(t *testing.T) {
	received := make(chan string, 1)
	node := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the test compares it
		received <- string(body)
	}))
	defer node.Close()
	p, err := Listen(1)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	p.Serve([]string{node.URL}, history.NewClock())
	p.LoseResponses(1, 0)
	const tencent = "/v4/group_open_http_svc/update_group_counter"
	for i, test := range []struct {
		path, body string
		first      bool
	}{
		{"/v1/batch", `{"operations":[{"op":"set"}]}`, true},
		{"/v1/batch", `{"operations":[{"op":"set"},{"op":"increase"},{"op":"delete"}]}`, true},
		{"/v1/batch", `{"operations":[{"op":"delete"}]}`, false},
		{"/v1/bulk", `{"changes":[{"operations":[{"op":"set"}]}]}`, true},
		{"/v1/bulk", `{"changes":[{"operations":[{"op":"increase"}]}]}`, true},
		{tencent, `{"Mode":"Set"}`, true},
		{tencent, `{"Mode":"Increase"}`, true},
		{"/v1/groups/a/increase", "no JSON", true},
		{"/v1/groups/a/decrease", strings.Repeat(" ", 2*peekBytesMax), true},
	} {
		response, err := http.Post(p.URLs()[0]+test.path, "", strings.NewReader(test.body))
		if err == nil {
			response.Body.Close()
		}
		if lost := err != nil; lost != test.first {
			t.Errorf("request %d: lost is %t", i, lost)
		}
		if <-received != test.body {
			t.Errorf("request %d: the node got another body", i)
		}
	}
}
