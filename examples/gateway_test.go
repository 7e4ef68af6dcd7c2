package examples

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tally/client"
	"tally/internal/testkit/need"
	"tally/server/servertest"
)

// These have the values of gateway.py and testdata/gateway_worker.py.
const (
	gatewayPrice    = 2
	gatewayEstimate = 100
	stallsFrom      = 500
)

// gateway is one worker of examples/gateway.
type gateway struct {
	t     *testing.T
	url   string
	cmd   *exec.Cmd
	input io.Closer
	log   strings.Builder // complete after stop
}

// startGateway starts a worker. keys is JSON with the arguments of each Key.
func startGateway(t *testing.T, keys string, nodes ...string) *gateway {
	cmd := exec.CommandContext(t.Context(), "asyncio-python", "-B", "testdata/gateway_worker.py", keys)
	cmd.Env = append(os.Environ(), "PYTHONPATH=../sdk/python", "TALLY_ENDPOINTS="+strings.Join(nodes, ","))
	g := &gateway{t: t, cmd: cmd}
	cmd.Stderr = io.MultiWriter(os.Stderr, &g.log)
	input, inErr := cmd.StdinPipe()
	output, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it, or stop has waited already
	g.input = input
	if err := json.NewDecoder(output).Decode(&g.url); err != nil {
		t.Fatal(err)
	}
	return g
}

// stop shuts the worker down, which waits for its settlements.
func (g *gateway) stop() {
	if err := errors.Join(g.input.Close(), g.cmd.Wait()); err != nil {
		g.t.Error(err)
	}
}

// gatewayResponse has the start of a response. hangUp closes its connection.
type gatewayResponse struct {
	status, retryAfter int
	body               string
	hangUp             func()
}

// post reads the whole body of the response, or length bytes of a successful one if length is not negative.
func (g *gateway) post(path, header, secret string, length int) gatewayResponse {
	request, _ := http.NewRequestWithContext(g.t.Context(), http.MethodPost, g.url+path, nil) // the URL is valid
	request.Header.Set(header, secret)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		g.t.Error(err)
		return gatewayResponse{hangUp: func() {}}
	}
	hangUp := func() { _ = response.Body.Close() }
	var reader io.Reader = response.Body
	if length >= 0 && response.StatusCode == http.StatusOK {
		reader = io.LimitReader(reader, int64(length))
	} else {
		defer hangUp()
	}
	body, err := io.ReadAll(reader)
	if err != nil {
		g.t.Error(err)
	}
	retryAfter, _ := strconv.Atoi(response.Header.Get("Retry-After")) // 0 if there is none
	return gatewayResponse{response.StatusCode, retryAfter, string(body), hangUp}
}

func (g *gateway) topUp(organization, payment string, micros int) {
	path := fmt.Sprintf("/top-up?organization=%s&payment=%s&micros=%d", organization, payment, micros)
	if got := g.post(path, "X-Payment-Secret", "demo-payments", -1); got.status != http.StatusNoContent {
		g.t.Errorf("%s: %d %s", path, got.status, got.body)
	}
}

// call receives some words. If the model stalls after them, the call runs until hangUp.
func (g *gateway) call(key string, words int, stalls bool) (hangUp func()) {
	want, length := strings.Repeat("word ", words), -1
	if stalls {
		words, length = words+stallsFrom, len(want)
	}
	got := g.post(fmt.Sprint("/complete?words=", words), "X-API-Key", key, length)
	if got.status != http.StatusOK || got.body != want {
		g.t.Errorf("%s, %d words: %d %s", key, words, got.status, got.body)
	}
	return got.hangUp
}

// gatewayNumbers returns the counters of a key and its organization. It adds up the budgets of all months.
func gatewayNumbers(t *testing.T, c *client.Client, organization, key string, since time.Time) map[string]int64 {
	numbers := map[string]int64{}
	groups := map[string]bool{"credit:" + organization: true, "limits:" + key: true}
	for _, at := range []time.Time{since, time.Now()} {
		groups["budget:"+key+":"+at.UTC().Format("2006-01")] = true
	}
	for group := range groups {
		reading, err := c.Get(t.Context(), group)
		if err != nil {
			t.Fatal(err)
		}
		for _, one := range reading.Counters {
			numbers[one.Key] += one.Value
		}
	}
	return numbers
}

// TestGatewayLimits lets a running call exhaust each limit, and ends these calls after their minute.
func TestGatewayLimits(t *testing.T) {
	need.Program(t, "asyncio-python")
	node, started := servertest.Start(t), time.Now()
	g := startGateway(t, `{
		"credit": {"organization": "credit"},
		"budget": {"organization": "budget", "budget": 399},
		"requests": {"organization": "requests", "requests": 1},
		"tokens": {"organization": "tokens", "tokens": 199},
		"concurrent": {"organization": "concurrent", "concurrent": 1}}`, node.URL())
	year, month, _ := started.UTC().Date()
	untilNextMonth := int(time.Until(time.Date(year, month+1, 1, 0, 0, 0, 0, time.UTC)).Seconds()) + 2
	waits := map[string]int{"credit": 60, "budget": untilNextMonth, "requests": 3600, "tokens": 3600, "concurrent": 1}
	credits := map[string]int{"credit": 399, "budget": 1000, "requests": 1000, "tokens": 1000, "concurrent": 1000}
	var running []func()
	for limit, wait := range waits {
		g.topUp(limit, "payment", credits[limit])
		running = append(running, g.call(limit, 7, true))
		before := gatewayNumbers(t, node.Client(), limit, limit, started)
		got := g.post("/complete", "X-API-Key", limit, -1)
		soonest := max(1, wait-int(time.Since(started).Seconds())-3)
		if got.status != http.StatusTooManyRequests || got.body != `{"detail":{"limit":"`+limit+`"}}` || got.retryAfter < soonest || got.retryAfter > wait {
			t.Errorf("%s: got %d %s with Retry-After %d, want about %d", limit, got.status, got.body, got.retryAfter, wait)
		}
		if after := gatewayNumbers(t, node.Client(), limit, limit, started); !maps.Equal(after, before) {
			t.Errorf("%s: the refusal has changed %v to %v", limit, before, after)
		}
	}
	for path, header := range map[string]string{"/complete": "X-API-Key", "/top-up?organization=credit&payment=p&micros=1": "X-Payment-Secret"} {
		if got := g.post(path, header, "wrong", -1); got.status != http.StatusUnauthorized {
			t.Errorf("%s with a wrong secret: %d", path, got.status)
		}
	}

	// The minute ends while the holds are open.
	for limit := range waits {
		if _, err := node.Client().Increase(t.Context(), "limits:"+limit, map[string]int64{"tokens": 0, "requests": 0}, client.TTL(time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	node.Advance(time.Minute)
	for _, hangUp := range running {
		hangUp()
	}
	g.stop()
	for limit, credit := range credits {
		want := map[string]int64{"credit": int64(credit) - 14, "budget": 14, "tokens": 7, "concurrent": 0}
		if got := gatewayNumbers(t, node.Client(), limit, limit, started); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", limit, got, want)
		}
	}
}

// TestGatewayBillsBeyondTheLimits makes a call that costs more than its estimate, and more than the
// credit, the budget and the tokens of the minute allow.
func TestGatewayBillsBeyondTheLimits(t *testing.T) {
	need.Program(t, "asyncio-python")
	node, started := servertest.Start(t), time.Now()
	g := startGateway(t, `{"key": {"organization": "acme", "budget": 200, "tokens": 100}}`, node.URL())
	g.topUp("acme", "payment", 200)
	g.call("key", 150, false)
	g.stop()
	// The holds would have expired by now. The test's minute is an hour long, so it must still be running.
	node.Advance(10 * time.Minute)
	want := map[string]int64{"credit": -100, "budget": 300, "requests": 1, "tokens": 150, "concurrent": 0}
	if got := gatewayNumbers(t, node.Client(), "acme", "key", started); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	node.Advance(time.Hour)
	want = map[string]int64{"credit": -100, "budget": 300, "concurrent": 0}
	if got := gatewayNumbers(t, node.Client(), "acme", "key", started); !maps.Equal(got, want) {
		t.Errorf("after the minute: got %v, want %v", got, want)
	}
}

// TestGatewayBillsCallsThatAShutdownEnds stops a worker while its callers still wait for more words.
func TestGatewayBillsCallsThatAShutdownEnds(t *testing.T) {
	need.Program(t, "asyncio-python")
	node, started := servertest.Start(t), time.Now()
	g := startGateway(t, `{"key": {"organization": "acme"}}`, node.URL())
	g.topUp("acme", "payment", 1000)
	defer g.call("key", 7, true)()
	defer g.call("key", 8, true)()
	g.stop()
	want := map[string]int64{"credit": 970, "budget": 30, "requests": 2, "tokens": 15, "concurrent": 0}
	if got := gatewayNumbers(t, node.Client(), "acme", "key", started); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestGatewayDoesNotBillAConfirmedCallAgain(t *testing.T) {
	need.Program(t, "asyncio-python")
	node, started := servertest.Start(t), time.Now()
	g := startGateway(t, `{"key": {"organization": "acme"}}`, node.URL())
	g.topUp("acme", "payment", 1000)
	hangUp := g.call("key", 7, true)
	for hold, err := range node.Client().Holds(t.Context(), "credit:acme") {
		if err == nil {
			_, err = node.Client().ConfirmHold(t.Context(), "credit:acme", hold.ID)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	hangUp()
	g.stop()
	if got, want := gatewayNumbers(t, node.Client(), "acme", "key", started)["credit"], int64(1000-gatewayEstimate*gatewayPrice); got != want {
		t.Errorf("the credit is %d, want %d", got, want)
	}
	if strings.Contains(g.log.String(), "Refused") {
		t.Error("the settlement has raised an exception")
	}
}

// TestGatewayLedger compares every number with a ledger. Every third caller hangs up, top-ups arrive
// twice, and the leader and a worker are killed.
func TestGatewayLedger(t *testing.T) {
	need.Program(t, "asyncio-python")
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	c, started := openCluster(ctx, t), time.Now()
	const calls, lostCalls, payment = 240, 3, 100_000
	const keys = `{"key": {"organization": "acme", "budget": 1000000, "requests": 1000, "tokens": 1000000, "concurrent": 1000}}`
	endpoints := append([]string{c.leader(ctx).URL}, c.urls...)
	survivors := []*gateway{startGateway(t, keys, endpoints...), startGateway(t, keys, endpoints...)}
	victim := startGateway(t, keys, endpoints...)
	victim.topUp("acme", "first", payment)
	for range lostCalls {
		defer victim.call("key", 5, true)()
	}

	var next, tokens, payments atomic.Int64
	var callers sync.WaitGroup
	for range 16 {
		callers.Go(func() {
			for n := int(next.Add(1)); n <= calls; n = int(next.Add(1)) {
				words := n * 7 % (2 * gatewayEstimate)
				hangUp := survivors[n%2].call("key", words, n%3 == 0)
				if n == calls/3 {
					c.killLeader(ctx)
					c.check(victim.cmd.Process.Kill())
				}
				hangUp()
				tokens.Add(int64(words))
				if n%20 == 0 {
					payments.Add(1)
					survivors[0].topUp("acme", fmt.Sprint(n), payment)
					survivors[1].topUp("acme", fmt.Sprint(n), payment)
				}
			}
		})
	}
	callers.Wait()
	for _, g := range survivors {
		g.stop()
	}

	// The estimates of the killed worker's calls stay reserved until their holds expire.
	counted := tokens.Load() + lostCalls*gatewayEstimate
	want := map[string]int64{
		"credit": (1+payments.Load())*payment - counted*gatewayPrice, "budget": counted * gatewayPrice,
		"requests": calls + lostCalls, "tokens": counted, "concurrent": lostCalls,
	}
	if got := gatewayNumbers(t, c.client, "acme", "key", started); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	expiring := 0
	for hold, err := range c.client.Holds(ctx, "credit:acme") {
		c.check(err)
		if time.Until(time.UnixMilli(hold.ExpiresMs)) <= 5*time.Minute {
			expiring++
		}
	}
	if expiring != lostCalls {
		t.Errorf("%d holds on the credit expire within five minutes, want %d", expiring, lostCalls)
	}
}
