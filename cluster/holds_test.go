package cluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// TestRulesForSharesOnEveryRoute sends one story through a follower as single calls, as batches and as
// bulk requests.
func TestRulesForSharesOnEveryRoute(t *testing.T) {
	const post, put = http.MethodPost, http.MethodPut
	story := []struct {
		method, path, body string // the single call
		operation          string
		code               counter.Code
		thenWait           time.Duration
	}{
		{post, "increase", `"counters":{"stalls":3},"hold":"ann","ttl":"3s"`, `"op":"increase"`, "", 0},
		{post, "increase", `"counters":{"balcony":1},"hold":"ann","ttl":"10m"`, `"op":"increase"`, "", 4 * time.Second},
		{put, "counters", `"counters":{"stalls":30}`, `"op":"set"`, counter.CounterInUse, 0},
		{post, "holds/ann/confirm", `"counters":{"stalls":3}`, `"op":"confirm","hold":"ann"`, "", 0},
		{post, "increase", `"counters":{"stalls":3},"hold":"ann","ttl":"3s"`, `"op":"increase"`, counter.HoldConfirmed, 0},
		{put, "counters/best/contributions/bob", `"value":2,"keep":"lowest"`, `"op":"contribute","user":"bob"`, "", 0},
		{put, "counters/best/contributions/bob", `"value":0,"keep":"lowest"`, `"op":"contribute","user":"bob"`, counter.InvalidRequest, 0},
		{put, "counters", `"counters":{"best":0}`, `"op":"set"`, counter.CounterInUse, 0},
	}
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Others(c.WaitLeader())[0]
		send := func(route string, operations ...string) string {
			if route == "bulk" {
				return string(n.Do(post, "/v1/bulk", `{"changes":[`+batchOf(operations)+`]}`).Body)
			}
			return string(n.Do(post, "/v1/batch", batchOf(operations)).Body)
		}
		for _, route := range []string{"single", "batch", "bulk"} {
			for _, step := range story {
				var body string
				if route == "single" {
					body = string(n.Do(step.method, "/v1/groups/single/"+step.path, "{"+step.body+"}").Body)
				} else {
					fields := strings.NewReplacer(`"value":2`, `"counters":{"best":2}`, `"value":0`, `"counters":{"best":0}`).Replace(step.body)
					body = send(route, fmt.Sprintf(`{%s,"group":%q,%s}`, step.operation, route, fields))
				}
				if strings.Contains(body, `"code":"`+string(step.code)) != (step.code != "") {
					t.Errorf("%s as a %s: got %s, want the code %q", step.body, route, body, step.code)
				}
				time.Sleep(step.thenWait)
			}
			line := fmt.Sprintf(`{"op":"increase","group":%q,"counters":{"stalls":1},"hold":"cart","ttl":"10m"}`, route)
			if body := send(route, line, line); !strings.Contains(body, "send the sum in one operation") {
				t.Errorf("a cart with two lines as a %s: %s", route, body)
			}
			if got := n.Do(http.MethodGet, "/v1/groups/"+route+"/counters", ""); fmt.Sprint(got.Counters) != "map[balcony:1 best:2 stalls:3]" {
				t.Errorf("%s: %v", route, got)
			}
		}
		c.WaitAgree()
	})
}

func TestConfirmNeedsNoRoom(t *testing.T) {
	for name, configure := range map[string]func(*server.Config){
		"a full quota":   func(config *server.Config) { config.PrefixBytesMax = map[string]uint64{"tenant:*:": 2048} },
		"a full cluster": func(config *server.Config) { config.StateBytesMax = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, clustertest.Options{Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
				n := c.WaitLeader()
				hold := func(group, id string) string {
					return fmt.Sprintf(`{"op":"increase","group":"tenant:acme:%s","counters":{"n":1},"hold":%q,"ttl":"1h"}`, group, id)
				}
				var holds, confirms []string
				for i := range 100 {
					holds = append(holds, hold(fmt.Sprint(i), "order"))
					confirms = append(confirms, fmt.Sprintf(`{"op":"confirm","group":"tenant:acme:%d","hold":"order"}`, i))
				}
				wantOutcome(t, n.Do(http.MethodPost, "/v1/batch", batchOf(holds)), "")
				wantOutcome(t, n.Do(http.MethodPost, "/v1/groups/tenant:acme:0/holds/order/confirm", ""), "")
				wantOutcome(t, n.Do(http.MethodPost, "/v1/groups/tenant:acme:1/holds/order/confirm", `{"counters":{"n":0}}`), "")
				wantOutcome(t, n.Do(http.MethodPost, "/v1/batch", batchOf(confirms[2:50])), "")
				wantOutcome(t, n.Do(http.MethodPost, "/v1/bulk", `{"changes":[`+batchOf(confirms[50:99])+`]}`), "")
				if left := n.Machine().Contents().Holds; left != 1 {
					t.Errorf("%d holds are left, want 1", left)
				}
				wantOutcome(t, n.Do(http.MethodPost, "/v1/batch", batchOf(holds[:1])), counter.HoldConfirmed)
				wantOutcome(t, n.Do(http.MethodPost, "/v1/batch", batchOf([]string{hold("0", "other")})), counter.StateFull)
			})
		})
	}
}
