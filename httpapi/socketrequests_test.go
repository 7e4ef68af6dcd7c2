package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/server"
)

const (
	tapPath           = "/v1/groups/g/counters/n/increase"
	socketRequestsMax = 16
)

func withSocketRequests(c *httpapi.Config) { c.SocketRequests = true }

func tapMessage(id int) string { return requestMessage(id, "POST", tapPath, "") }

// requestMessage takes the same arguments as api.do.
func requestMessage(id int, method, path, body string, headers ...string) string {
	others := map[string]string{}
	message := map[string]any{"type": "request", "id": id, "method": method, "path": path, "headers": others}
	if body != "" {
		message["body"] = json.RawMessage(body)
	}
	for pair := range slices.Chunk(headers, 2) {
		if pair[0] == "Idempotency-Key" {
			message["idempotencyKey"] = pair[1]
		} else {
			others[pair[0]] = pair[1]
		}
	}
	text, _ := json.Marshal(message)
	return string(text)
}

// response reads the next message, which must be a response.
func (c *socketClient) response() reply {
	c.t.Helper()
	m := c.want(`"type":"response"`)
	got := reply{t: c.t, status: m.Status, header: http.Header{}}
	for name, value := range m.Headers {
		got.header.Set(name, value)
	}
	if m.Body != nil {
		got.body = string(m.Body) + "\n"
	}
	return got
}

func (c *socketClient) do(method, path, body string, headers ...string) reply {
	c.t.Helper()
	c.send(requestMessage(1, method, path, body, headers...))
	return c.response()
}

// slowChanges is a backend whose changes take commitTime.
type slowChanges struct{ *memory }

const commitTime = 3 * time.Second

func (b slowChanges) ProposeAll(ctx context.Context, m []*counter.Mutation) ([]counter.Result, []*counter.Error) {
	select {
	case <-time.After(commitTime):
		return b.memory.ProposeAll(ctx, m)
	case <-ctx.Done():
		return make([]counter.Result, 1), []*counter.Error{counter.Errorf(counter.Overloaded, "cancelled")}
	}
}

func withSlowChanges(c *httpapi.Config) { c.Backend = slowChanges{c.Backend.(*memory)} }

func TestBothTransportsRespondAlike(t *testing.T) {
	const (
		counters = "/v1/groups/g/counters"
		batch    = `{"operations":[{"op":"increase","group":"g","counters":{"n":1}}]}`
	)
	requests := []struct {
		status             int
		method, path, body string
		headers            []string
	}{
		{200, "POST", tapPath, "", nil},
		{200, "POST", tapPath + "?int64=string", `{"value":9007199254740993}`, []string{"Idempotency-Key", "a"}},
		{200, "POST", tapPath, `{"value":9007199254740993}`, []string{"Idempotency-Key", "a"}},
		{422, "POST", tapPath, `{"value":2}`, []string{"Idempotency-Key", "a"}},
		{200, "PUT", counters + "/%E8%B5%9E%2F%2525", `{"value":3}`, []string{"X-Tally-Timeout", "2s"}},
		{412, "PUT", counters, `{"counters":{"n":1}}`, []string{"If-Match", `"7"`}},
		{200, "GET", counters, "", nil},
		{200, "HEAD", counters, "", nil},
		{304, "GET", counters, "", []string{"If-None-Match", "*"}},
		{200, "PUT", counters + "/likes/contributions/ann", `{"value":1}`, nil},
		{200, "GET", counters + "/likes/contributions", "", nil},
		{200, "POST", "/v1/query", reads(groupG), nil},
		{200, "POST", "/v1/batch", batch, nil},
		{200, "POST", "/v1/bulk", `{"changes":[` + batch + `]}`, nil},
		{200, "DELETE", counters + "?key=n", "", nil},
		{403, "POST", "/v1/groups/secret/counters/n/increase", "", nil},
		{403, "GET", "/v1/groups/secret/counters", "", nil},
		{421, "POST", tapPath, "", []string{"X-Tally-Cluster", "another"}},
		{400, "POST", tapPath, `{"detla":1}`, nil},
		{400, "POST", tapPath, `[1]`, nil},
		{400, "POST", tapPath + "?delta=2", "", nil},
		{400, "POST", tapPath, "", []string{"X-Tally-Timeout", "soon"}},
		{400, "POST", tapPath, "", []string{"Idempotency-Key", strings.Repeat("k", 300)}},
		{400, "PUT", counters, "", nil},
		{400, "GET", counters, `{}`, nil},
		{413, "POST", tapPath, `{"once":"` + strings.Repeat("x", 64<<10) + `"}`, nil},
		{404, "GET", "/v1/group/g", "", nil},
		{405, "PATCH", counters, "", nil},
	}
	notOnSockets := []string{"Allow", "Cache-Control", "Content-Length", "Vary"}
	inCluster := func(c *httpapi.Config) { c.Origin = func() (string, bool) { return "own", false } }
	onPipes(t, func(t *testing.T, a *api, p port) {
		token := restricted(t, []string{"g"}, nil)
		socket, overHTTP := p.open(token), newAPI(t, withTokens(t), inCluster)
		a.backend.quota = &counter.Quota{Name: "mutations", CallsMax: 20, Window: 5 * time.Second, Remaining: 7}
		overHTTP.backend.quota = a.backend.quota
		for _, r := range requests {
			headers := append(r.headers, "X-Request-Id", "same")
			got := socket.do(r.method, r.path, r.body, headers...)
			want := overHTTP.do(r.method, r.path, r.body, append(headers, "Authorization", token)...)
			for _, name := range notOnSockets {
				want.header.Del(name)
			}
			if got.status != r.status || want.status != r.status || got.body != want.body || fmt.Sprint(got.header) != fmt.Sprint(want.header) {
				t.Errorf("%s %s, want %d:\nsocket %d %v %sHTTP   %d %v %s",
					r.method, r.path, r.status, got.status, got.header, got.body, want.status, want.header, want.body)
			}
		}
		counted := func(a *api) []string {
			isOther := func(line string) bool {
				return !strings.HasPrefix(line, "tally_http_requests_total") || strings.Contains(line, "openSocket")
			}
			return slices.DeleteFunc(strings.Split(a.get("/metrics").body, "\n"), isOther)
		}
		if got, want := counted(a), counted(overHTTP); len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("the socket counted %q, and HTTP %q", got, want)
		}
	}, withTokens(t), inCluster, withSocketRequests)
}

func TestRetryCanChangeItsTransport(t *testing.T) {
	onPipes(t, func(_ *testing.T, a *api, p port) {
		c, _ := p.handshake("Idempotency-Key", "of the handshake", "Accept", "text/event-stream")
		c.auth("")
		c.want(`"ready"`)
		c.do("POST", tapPath, "", "Idempotency-Key", "a ").has(200, 1)
		a.do("POST", tapPath, "", "Idempotency-Key", "a").has(200, 1)
		a.do("POST", tapPath, "", "Idempotency-Key", "b").has(200, 2)
		c.do("POST", tapPath, "", "Idempotency-Key", "b").has(200, 2)
		c.do("GET", "/v1/groups/g/counters", "").ok()
	}, withSocketRequests)
}

func TestSocketRequestsAreOptIn(t *testing.T) {
	onPipes(t, func(t *testing.T, a *api, p port) {
		c := p.connect()
		c.auth("")
		if m := c.want(`"ready"`); m.Requests != 0 {
			t.Errorf("got %s", m.text)
		}
		c.send(tapMessage(1))
		c.want(`"status":400`, "--socket-requests")
		a.do("POST", tapPath, "").has(200, 1)
	})
}

func TestSocketOutlivesRefusedRequests(t *testing.T) {
	onPipes(t, func(_ *testing.T, _ *api, p port) {
		c := p.open("")
		for message, detail := range map[string]string{
			requestMessage(2, "DELETE", "/v1/groups?all=true", ""):                  "use HTTP",
			requestMessage(2, "POST", "/v1/cluster/leader", ""):                     "use HTTP",
			requestMessage(2, "GET", "/v1/backup", ""):                              "use HTTP",
			requestMessage(2, "GET", "/v1/groups/g/watch", ""):                      "use HTTP",
			requestMessage(2, "GET", "/v1/socket", ""):                              "use HTTP",
			requestMessage(2, "GET", "/metrics", ""):                                "use HTTP",
			requestMessage(2, "OPTIONS", tapPath, ""):                               "use HTTP",
			requestMessage(2, "GET", "/v1/groups/g/counters?wait=1s", ""):           "cannot wait",
			requestMessage(2, "POST", "http://localhost"+tapPath, ""):               "not a path",
			requestMessage(2, "GET", "/v1/%zz", ""):                                 "not a path",
			requestMessage(2, "GET", strings.Repeat("/", 32<<10+1), ""):             "32768 bytes",
			requestMessage(2, "POST", tapPath, "", "authorization", "Bearer other"): "takes no header",
			requestMessage(2, "POST", tapPath, "", "X-Forwarded-For", "192.0.2.1"):  "takes no header",
			requestMessage(2, "POST", tapPath, "", "Idempotency-Key", ""):           "is empty",
			requestMessage(2, "POST", tapPath, `{"value":1,"value":2}`):             "value",
			`{"type":"request","id":2,"path":"/v1/query"}`:                          "method",
			`{"type":"request","id":2,"method":"POST","body":{`:                     "JSON",
			`{"url":"/","type":"request","id":2}`:                                   "url",
		} {
			c.send(message)
			c.want(`"type":"response","id":2,"status":400`, `"definite":true`, detail)
		}
		c.send(tapMessage(0))
		c.want(`"type":"response","status":400`, "from 1")
		c.do("POST", tapPath, "").has(200, 1)
	}, withSocketRequests)
}

func TestWaitingRequestsAreBoundedAndDelayNothing(t *testing.T) {
	onPipes(t, func(t *testing.T, a *api, p port) {
		c, began := p.open(mint(t, "ann", identity.RoleUser, time.Now().Add(time.Hour))), time.Now()
		for id := 1; id <= socketRequestsMax+1; id++ {
			c.send(tapMessage(id))
		}
		c.want(`"id":17,"status":503`, `"definite":true`)
		c.auth(mint(t, "bob", identity.RoleUser, time.Now().Add(time.Hour)))
		c.want(`"ready"`, `"requests":16`)
		c.send(queryMessage(99, `{"group":"other"}`))
		c.want(`"results"`)
		if took := time.Since(began); took >= commitTime {
			t.Errorf("a token and a subscription took %v", took)
		}
		for range socketRequestsMax {
			c.response().ok()
		}
		c.do("POST", tapPath, "").has(200, socketRequestsMax+1)
		for i, m := range a.backend.proposed {
			if (m.Caller.User == "ann") != (i < socketRequestsMax) {
				t.Errorf("change %d is by %s", i, m.Caller.User)
			}
		}
	}, withTokens(t), withSocketRequests, withSlowChanges)
}

func TestRequestsHaveNoPaceAndKeepTheirSocketOpen(t *testing.T) {
	onPipes(t, func(t *testing.T, _ *api, p port) {
		c, began := p.open(""), time.Now()
		for range 1100 {
			c.do("POST", tapPath, "").ok()
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("the requests waited for %v", took)
		}
		for range 100 {
			time.Sleep(2 * time.Second)
			c.do("POST", tapPath, "").ok()
		}
	}, withSocketRequests)
}

func TestSocketAnswersBeforeItEnds(t *testing.T) {
	onPipes(t, func(t *testing.T, a *api, p port) {
		c := p.open(mint(t, "ann", identity.RoleUser, time.Now().Add(time.Second)))
		c.send(tapMessage(1))
		c.response().has(200, 1)
		c.wantError(0, counter.Unauthenticated)
		c.wantClose(websocket.StatusPolicyViolation)

		token := mint(t, "ann", identity.RoleUser, time.Now().Add(time.Hour))
		leaving := p.open(token)
		leaving.send(tapMessage(1))
		if err := leaving.conn.Close(websocket.StatusGoingAway, ""); websocket.CloseStatus(err) != websocket.StatusNormalClosure && err != nil {
			t.Error(err)
		}
		a.get("/v1/groups/g/counters/n", "Authorization", token).has(200, 2)
	}, withTokens(t), withSocketRequests, withSlowChanges)
}

func TestShutdownWaitsForRequestsOnSockets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t, withSocketRequests, withSlowChanges)
		listener := newPipes()
		server := httpapi.Open(httpapi.ServerConfig{Handler: a.handler, Listener: listener})
		page, caller := listener.port(t).open(""), listener.port(t).open("")
		page.send(queryMessage(1, `{"group":"other"}`))
		page.want(`"results"`)
		page.send(tapMessage(2))
		caller.send(tapMessage(1))
		synctest.Wait()

		a.hub.Close()
		stopped := make(chan error)
		go func() { stopped <- server.Shutdown(t.Context()) }()
		synctest.Wait()
		caller.send(tapMessage(2))
		caller.want(`"id":2`, `"shutting_down"`, `"definite":true`)
		caller.response().ok()
		page.response().ok()
		page.wantError(0, counter.ShuttingDown)
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}

func TestRequestOnASocketChecksTheToken(t *testing.T) {
	var revoked atomic.Bool
	revocable := func(c *httpapi.Config) {
		c.Authenticate = func(header http.Header) (identity.Principal, error) {
			if revoked.Load() {
				return identity.Principal{}, counter.Errorf(counter.Unauthenticated, "revoked")
			}
			return identity.None(header)
		}
	}
	onPipes(t, func(_ *testing.T, _ *api, p port) {
		early := p.connect()
		early.send(tapMessage(1))
		early.wantError(0, counter.InvalidRequest)

		c := p.open("")
		c.do("POST", tapPath, "").has(200, 1)
		revoked.Store(true)
		c.send(tapMessage(2))
		c.want(`"id":2,"status":401`)
	}, revocable, withSocketRequests)
}

func TestRequestsOnASocketHaveRulesAndTheHandshakesAddress(t *testing.T) {
	const proxy, visitor, read = "192.0.2.1", "203.0.113.7", "/v1/groups/live:1/counters"
	configure := func(c *server.Config) {
		c.SocketRequests, c.AddressRequestsMax, c.TrustedProxies = true, 3, []string{proxy}
	}
	onSite(t, 1, configure, func(t *testing.T, s site) {
		behindProxy := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.RemoteAddr = net.JoinHostPort(proxy, "1234")
			s.handler.ServeHTTP(w, r)
		})
		c, _ := pipePort(t, behindProxy, 0).handshake("X-Forwarded-For", visitor)
		c.auth("")
		c.want(`"ready"`)
		c.do("GET", read, "").ok()
		c.send(requestMessage(2, "GET", "/v1/groups/secret/counters", ""))
		c.want(`"status":401`)
		s.from(visitor, "GET", read).problem(counter.RateLimited)
		s.from(proxy, "GET", read).ok()
	})
}
