package docs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/client"
	"tally/counter"
	"tally/internal/launch"
	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
	"tally/internal/testkit/recipetest"
)

const pythonPage = "using/other-clients.md"

// pythonProgram returns the manual's functions, set up for the nodes at urls, followed by code.
func pythonProgram(t *testing.T, urls []string, code string) string {
	functions := manual.Blocks(t, pythonPage, "", "python")[0]
	return fmt.Sprintf("%s\nNODES = %q.split()\n%s", functions, strings.Join(urls, " "), code)
}

func TestPythonCountsThroughAKilledLeader(t *testing.T) {
	need.Program(t, "python3")
	nodes, err := launch.Nodes(t.TempDir(), 3, 0, need.Tally(t), "serve")
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for _, node := range nodes {
		check(t, node.Start())
		t.Cleanup(func() { check(t, node.Kill()) })
	}
	leader := awaitLeader(ctx, t, nodes)
	urls := []string{leader.URL(), nodes[0].URL(), nodes[1].URL(), nodes[2].URL()}

	// The program counts until it gets a line, so the kill finds it at work.
	program := pythonProgram(t, urls, manual.Blocks(t, pythonPage, "", "python")[1]+`
import sys, threading
killed = threading.Thread(target=lambda: "killed\n" in sys.stdin, daemon=True)
killed.start()
count, remaining = 1, 5
while remaining:
    remaining -= not killed.is_alive()
    count += 1
    assert post("/v1/batch", {"operations": [like]})["results"][0]["counters"] == {"likes": count}
    assert next(events)["value"] == count
print("exact")
`)
	ask := recipetest.Start(ctx, t, "python3", "-u", "-c", program)
	if got := ask("") + " " + ask(""); got != "reset 1" {
		t.Fatalf("the example printed %q", got)
	}
	check(t, leader.Kill())
	if got := ask("killed"); got != "exact" {
		t.Errorf("the program printed %q", got)
	}
}

func awaitLeader(ctx context.Context, t *testing.T, nodes []*launch.Node) *launch.Node {
	for _, node := range nodes {
		check(t, node.AwaitReady(ctx))
	}
	c, err := client.New([]string{nodes[0].URL()}, client.WithTimeout(time.Minute))
	check(t, err)
	defer func() { check(t, c.Close()) }()
	for {
		status, err := c.Cluster(ctx)
		check(t, err)
		for _, node := range nodes {
			if status.Leader != nil && status.Leader.ID == node.ID {
				return node
			}
		}
	}
}

// TestPythonReportsOutcomes answers the attempts of one change from a script.
func TestPythonReportsOutcomes(t *testing.T) {
	need.Program(t, "python3")
	success := func(w http.ResponseWriter) { _, _ = io.WriteString(w, `{"results":[]}`) }
	truncated := func(w http.ResponseWriter) { _, _ = io.WriteString(w, `{"res`) }
	lost := func(http.ResponseWriter) { panic(http.ErrAbortHandler) }
	proxy := func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusBadGateway)
		_, _ = io.WriteString(w, `{"title":"Bad Gateway","status":502}`)
	}
	tooLate := func(w http.ResponseWriter) {
		w.Header().Set("Retry-After", "3600")
		problem(counter.Overloaded, 0)(w)
	}
	for name, test := range map[string]struct {
		answers []answer
		want    string
	}{
		"transient failures":    {[]answer{lost, truncated, proxy, problem(counter.RateLimited, 0), problem(counter.NoLeader, 0), success}, "applied"},
		"duplicate":             {[]answer{problem(counter.AlreadyApplied, 7)}, "applied"},
		"forbidden":             {[]answer{problem(counter.NoLeader, 0), problem(counter.Forbidden, 0)}, "refused"},
		"forbidden after loss":  {[]answer{lost, problem(counter.Forbidden, 0)}, "outcome unknown"},
		"bound after loss":      {[]answer{lost, problem(counter.OutOfBounds, 7)}, "refused"},
		"expired key":           {[]answer{problem(counter.IdempotencyKeyExpired, 7)}, "refused"},
		"expired after loss":    {[]answer{lost, problem(counter.IdempotencyKeyExpired, 7)}, "outcome unknown"},
		"deadline":              {[]answer{tooLate}, "refused"},
		"deadline when unknown": {[]answer{problem(counter.OutcomeUnknown, 0), tooLate}, "outcome unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			program := pythonProgram(t, []string{scriptedNode(t, test.answers)}, `
time.sleep = lambda seconds: None
try:
    post("/v1/batch", {})
    print("applied")
except RuntimeError as error:
    print(error.args[0])
`)
			output, err := exec.CommandContext(t.Context(), "python3", "-c", program).CombinedOutput()
			if got := strings.TrimSpace(string(output)); err != nil || got != test.want {
				t.Errorf("got %q (%v), want %q", got, err, test.want)
			}
		})
	}
}

type answer func(http.ResponseWriter)

// problem returns an error of a node. The revision 0 means none.
func problem(code counter.Code, revision int) answer {
	return func(w http.ResponseWriter) {
		info := code.Info()
		body := map[string]any{"code": code, "status": info.Status, "definite": info.Definite}
		if revision != 0 {
			body["revision"] = revision
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(info.Status)
		_ = json.NewEncoder(w).Encode(body)
	}
}

// scriptedNode returns the URL of a server that expects one attempt for each answer, all with one UUIDv7.
func scriptedNode(t *testing.T, answers []answer) string {
	var mu sync.Mutex
	var keys []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		mu.Lock()
		defer mu.Unlock()
		keys = append(keys, r.Header.Get("Idempotency-Key"))
		answers[min(len(keys), len(answers))-1](w)
	}))
	t.Cleanup(func() {
		server.Close()
		uuidV7 := regexp.MustCompile(`^\w{8}-\w{4}-7\w{3}-[89ab]\w{3}-\w{12}$`)
		if len(keys) != len(answers) || slices.Min(keys) != slices.Max(keys) || !uuidV7.MatchString(keys[0]) {
			t.Errorf("the attempts had the keys %q, want one UUIDv7 %d times", keys, len(answers))
		}
	})
	return server.URL
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
