package docs_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
	"tally/server/servertest"
)

// losingProxy returns the URL of a proxy that closes the connection instead of answering the first change.
func losingProxy(t *testing.T, node *servertest.Node) string {
	target, err := url.Parse(node.URL())
	check(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	var changes atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header["X-Forwarded-For"] = nil // it stands for the network, so the node must not notice it
		if r.Method != http.MethodGet && changes.Add(1) == 1 {
			proxy.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// wantOutput runs a program, which must succeed and print want.
func wantOutput(t *testing.T, want, program string, args ...string) {
	t.Helper()
	command := exec.CommandContext(t.Context(), program, args...)
	command.Env = append(command.Environ(), "no_proxy=*")
	if got, err := command.CombinedOutput(); err != nil || !strings.Contains(string(got), want) {
		t.Errorf("%s printed %q (%v), want %q", program, got, err, want)
	}
}

func TestCurlResendsChangesSilently(t *testing.T) {
	need.Program(t, "curl")
	node := servertest.Start(t)
	const (
		increase = `/n/increase -X POST`
		set      = `/n -X PUT -H If-Match:"0" -H Content-Type:application/json -d {"value":1}`
	)
	for group, test := range map[string]struct{ change, want string }{
		"increase":          {increase, `"value":2,`},
		"increase-with-key": {increase + " -H Idempotency-Key:a", `"value":1,`},
		"set":               {set, `"status":412,`},
		"set-with-key":      {set + " -H Idempotency-Key:b", `"value":1,`},
	} {
		t.Run(group, func(t *testing.T) {
			counters := losingProxy(t, node) + "/v1/groups/" + group + "/counters"
			// curl resends only on a connection that it has used before, so it reads first.
			wantOutput(t, test.want, "curl", strings.Fields("-sS "+counters+" --next "+counters+test.change)...)
		})
	}
}

func TestReadAndReset(t *testing.T) {
	need.Program(t, "curl")
	api := servertest.Start(t).URL() + "/v1"
	batch := manual.Blocks(t, "using/counters.md", "How do I read and reset a counter in one step?", "json")[0]
	wantOutput(t, `"value":1,`, "curl", "-sSX", "POST", api+"/groups/room/counters/likes/increase")
	wantOutput(t, `[{"group":"room","counters":{"likes":1}},{"group":"room","counters":{"likes":0}}]`,
		"curl", "-sS", api+"/batch", "-H", "Content-Type: application/json", "-d", batch)
}
