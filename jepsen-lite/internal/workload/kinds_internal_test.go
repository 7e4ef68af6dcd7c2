package workload

import (
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"tally/counter"
	"tally/jepsen-lite/history"
)

// refuser refuses every request at once, and collects the bodies.
type refuser struct {
	mu     sync.Mutex
	bodies strings.Builder
}

func (r *refuser) RoundTrip(request *http.Request) (*http.Response, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if request.Body != nil {
		if _, err := io.Copy(&r.bodies, request.Body); err != nil {
			return nil, err
		}
	}
	return &http.Response{StatusCode: http.StatusConflict, Body: io.NopCloser(strings.NewReader(`{"code":"out_of_range","definite":true}`))}, nil
}

// TestKindsAreSent checks that the workloads send every kind of operation, and every option.
func TestKindsAreSent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "history.jsonl")
	recorder, err := history.Open(path, history.NewClock())
	if err != nil {
		t.Fatal(err)
	}
	suite, err := New(Config{Nodes: func() []Node { return nil }, Recorder: recorder})
	if err != nil {
		t.Fatal(err)
	}
	delete(suite.traffic, "redis") // it does not use HTTP
	nodes := new(refuser)
	for name, traffic := range suite.traffic {
		c := suite.newClient(lane{name, 0}, Node{ID: "n1", URL: "http://n1"}, nil, rand.New(rand.NewPCG(1, 1)))
		c.http = &http.Client{Transport: nodes}
		for range 100 {
			traffic.turn(t.Context(), c)
		}
	}
	if err := recorder.Close(); err != nil {
		t.Fatal(err)
	}
	h, err := history.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	sent := map[history.Kind]bool{}
	for _, o := range h.Operations {
		sent[o.Op.Kind] = true
		for _, p := range o.Op.Parts { // only a batch can have these
			if p.Kind == history.Once || p.Kind == history.Require {
				sent[p.Kind] = true
			}
		}
	}
	for _, name := range counter.Kind(0).Options() {
		if !strings.Contains(nodes.bodies.String(), `"`+name+`":`) {
			t.Errorf("no workload sends the option %q; add it to history.Part, to a workload and to the checker's model", name)
		}
	}
	for _, word := range counter.KindWords() {
		if !sent[history.Kind(word)] {
			t.Errorf("no workload sends %s", word)
		}
	}
}
