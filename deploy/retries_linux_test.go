package deploy

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"tally/internal/testkit/need"
)

// fakeNodes are three servers behind the shipped nginx configuration. Each echoes a request, with the
// status that the test has set for it. Status 503 stands for the error no_leader.
type fakeNodes struct {
	*site
	addresses [3]string
	statuses  [3]atomic.Int64 // 0 breaks the connection
	attempts  [3]atomic.Int64
	isPublic  atomic.Bool // nginx may cache the responses
	// keep503 makes the nodes ignore X-Tally-Proxy-Retries. So do nodes up to 0.18.0, overloaded nodes,
	// and nodes at which a request has used up its time.
	keep503 atomic.Bool
}

func nginxWithFakeNodes(t *testing.T, statuses ...int64) *fakeNodes {
	return editedNginxWithFakeNodes(t, nil, statuses...)
}

// editedNginxWithFakeNodes makes replacements in the configuration, as localSettings does.
func editedNginxWithFakeNodes(t *testing.T, replacements []string, statuses ...int64) *fakeNodes {
	f, settings := startFakeNodes(t, statuses...)
	f.startNginxFrom(f.write("nodes.conf", settings), replacements...)
	f.awaitProxy()
	return f
}

// startFakeNodes also returns the shipped configuration with the nodes' addresses. It does not start nginx.
func startFakeNodes(t *testing.T, statuses ...int64) (*fakeNodes, string) {
	need.Program(t, "nginx")
	f := &fakeNodes{site: siteWithoutNode(t)}
	settings := read(t, "nginx/nginx.conf")
	for i, status := range statuses {
		f.statuses[i].Store(status)
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/readyz" {
				return
			}
			body, _ := io.ReadAll(r.Body)
			f.attempts[i].Add(1)
			if f.statuses[i].Load() == 0 {
				panic(http.ErrAbortHandler)
			}
			status := int(f.statuses[i].Load())
			if retries := r.Header.Get("X-Tally-Proxy-Retries"); status == http.StatusServiceUnavailable && retries != "" && !f.keep503.Load() {
				status = http.StatusBadGateway
				if retries == "redirect" {
					w.Header().Set("X-Accel-Redirect", "@retry")
				}
			}
			if f.isPublic.Load() {
				w.Header().Set("Cache-Control", "public, max-age=60")
			}
			w.WriteHeader(status)
			_, _ = fmt.Fprintf(w, "%s %s %s", r.Method, r.RequestURI, body)
		}))
		node.Config.SetKeepAlivesEnabled(false)
		t.Cleanup(node.Close)
		f.addresses[i] = node.Listener.Addr().String()
		settings = strings.ReplaceAll(settings, fmt.Sprintf("10.0.0.%d:8101", i+1), f.addresses[i])
	}
	return f, settings
}

// send sends a request such as "POST /v1/query", and returns the response's status and how many nodes
// have received the request. It checks that a node's response is about the unchanged request.
func (f *fakeNodes) send(request, accept string) (status int, attempts int64) {
	f.t.Helper()
	method, target, _ := strings.Cut(request, " ")
	body := ""
	if method == http.MethodPost {
		body = `{"a":1}`
	}
	r, err := http.NewRequestWithContext(f.ctx, method, f.url+target, strings.NewReader(body))
	if err != nil {
		f.t.Fatal(err)
	}
	r.Header.Set("Accept", accept)
	before := f.total()
	response, err := f.visitor("127.0.0.1").Do(r)
	if err != nil {
		f.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	if response.Header.Get("Content-Type") != "text/html" { // nginx's own pages
		f.want(response, response.StatusCode, strings.Replace(request, "/tally", "", 1)+" "+body)
	}
	return response.StatusCode, f.total() - before
}

func (f *fakeNodes) total() int64 {
	return f.attempts[0].Load() + f.attempts[1].Load() + f.attempts[2].Load()
}

func readRequests() []string {
	return []string{
		"GET /v1/groups/a%2Fb/counters", "GET /tally/v1/groups/%2Fg/counters?key=a", "GET /v1/groups/g/counters?consistency=stale",
		"GET /v1/groups/a%2Fb/watch?after=1", "POST /v1/query", "POST /tally/v1/watch?int64=string", "POST /v1/batch/check",
	}
}

func writeRequests() []string {
	return []string{
		"POST /v1/batch", "POST /v1/bulk", "POST /v1/groups/query/increase", "POST /v1/query/../batch", "POST /v1/batch?a=/v1/query",
		"PUT /v1/groups/g/counters", "DELETE /tally/v1/groups/g/counters", "POST /v4/group_open_http_svc/update_group_counter",
	}
}

func TestNginxRetriesReadsOnAnotherNode(t *testing.T) {
	for name, status := range map[string]int64{"refuses": http.StatusServiceUnavailable, "breaks off": 0} {
		t.Run("a node "+name, func(t *testing.T) {
			nginxWithFakeNodes(t, status, http.StatusOK, http.StatusOK).wantReadsServed()
		})
	}
}

// wantReadsServed checks that reads succeed although the first node fails.
func (f *fakeNodes) wantReadsServed() {
	f.t.Helper()
	for _, request := range readRequests() {
		for _, accept := range []string{"*/*", "text/event-stream"} {
			for range 9 { // so that each list of nodes has begun with each node
				if got, _ := f.send(request, accept); got != http.StatusOK {
					f.t.Fatalf("%s, %s: status %d", request, accept, got)
				}
			}
		}
	}
	if f.attempts[0].Load() == 0 {
		f.t.Error("no request has reached the failing node")
	}
}

// A write must reach only one node, whatever its Accept says. A read is retried on each node, and
// once more for the status that the caller expects.
func TestNginxNeverRetriesWrites(t *testing.T) {
	for nodes, want := range map[int64]int{http.StatusServiceUnavailable: http.StatusServiceUnavailable, 0: http.StatusBadGateway} {
		f := nginxWithFakeNodes(t, nodes, nodes, nodes)
		for _, accept := range []string{"*/*", "text/event-stream"} {
			for _, request := range writeRequests() {
				if status, attempts := f.send(request, accept); status != want || attempts != 1 {
					t.Errorf("%s: status %d after %d attempts, want %d after 1", request, status, attempts, want)
				}
			}
			for _, request := range readRequests() {
				wantAttempts := int64(5)
				if nodes == 0 { // the last attempt looks for a node that answers
					wantAttempts = 7
				}
				if accept == "text/event-stream" && !strings.HasSuffix(request, "/check") {
					wantAttempts = 3
				}
				if status, attempts := f.send(request, accept); status != want || attempts != wantAttempts {
					t.Errorf("%s: status %d after %d attempts, want %d after %d", request, status, attempts, want, wantAttempts)
				}
			}
		}
	}
}

// After a 503, the caller's time may be used up, so nginx must not wait for a further node.
func TestNginxPassesOnTheFirst503(t *testing.T) {
	const refuses = http.StatusServiceUnavailable
	for _, statuses := range [][]int64{{refuses, refuses, refuses}, {0, refuses, refuses}, {0, 0, refuses}} {
		f := nginxWithFakeNodes(t, statuses...)
		f.keep503.Store(true)
		refusals := func() (sum int64) {
			for i, status := range statuses {
				if status == refuses {
					sum += f.attempts[i].Load()
				}
			}
			return sum
		}
		for _, request := range readRequests() {
			for range 9 {
				before := refusals()
				if status, _ := f.send(request, "*/*"); status != refuses || refusals() != before+1 {
					t.Fatalf("nodes %v, %s: status %d after %d refusals", statuses, request, status, refusals()-before)
				}
			}
		}
	}
}

func TestNginxReportsTheRefusalOfTheOnlyNodeThatRuns(t *testing.T) {
	f := nginxWithFakeNodes(t, 0, 0, http.StatusServiceUnavailable)
	for _, request := range readRequests() {
		for range 9 {
			if status, _ := f.send(request, "*/*"); status != http.StatusServiceUnavailable {
				t.Fatalf("%s: status %d", request, status)
			}
		}
	}
}

// If nginx avoided a node after a refusal, it could avoid all nodes after an election.
func TestNginxKeepsUsingANodeThatRefusedARead(t *testing.T) {
	f := nginxWithFakeNodes(t, http.StatusServiceUnavailable, http.StatusOK, http.StatusOK)
	for range 6 {
		f.send("GET /v1/groups/g/counters", "*/*")
	}
	f.statuses[0].Store(http.StatusOK)
	before := f.attempts[0].Load()
	for range 6 {
		f.send("POST /v1/batch", "*/*")
	}
	if got := f.attempts[0].Load() - before; got != 2 {
		t.Errorf("the node got %d of 6 requests, want 2", got)
	}
}

// A site that serves the nodes below /tally/ may have a /v1/ of its own.
func TestNginxLeavesOtherPathsToTheSite(t *testing.T) {
	need.Program(t, "nginx")
	s := siteWithoutNode(t)
	root := regexp.MustCompile(`(?s)location / \{.*?\n        \}`)
	settings := root.ReplaceAllString(read(t, "nginx/nginx.conf"), `location / { return 200 "the site"; }`)
	s.startNginxFrom(s.write("site.conf", settings))
	s.awaitProxy()
	visitor := s.visitor("127.0.0.1")
	s.want(s.open(visitor, "GET", "/v1/articles"), http.StatusOK, "the site")
	s.want(s.open(visitor, "GET", "/v1/articles?consistency=stale"), http.StatusOK, "the site")
	s.want(s.open(visitor, "GET", "/v1/articles", "Accept", "text/event-stream"), http.StatusOK, "the site")
}
