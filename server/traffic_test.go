package server_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
)

// wantCallers checks the callers in a node's overview, except the admin of the test.
func (c audited) wantCallers(want ...string) {
	c.t.Helper()
	synctest.Wait()
	var overview counter.Overview
	if err := json.Unmarshal(c.Node("n1").Do(http.MethodGet, "/v1/cluster/overview", "").Body, &overview); err != nil {
		c.t.Fatal(err)
	}
	var got []string
	for _, one := range overview.Callers {
		if one.Name != "root" {
			got = append(got, fmt.Sprintf("%s%s/%s %d %v", one.Name, one.Address, one.Role, one.Calls, one.Refusals))
		}
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("got %q, want %q", got, want)
	}
}

func TestCallersOfAllNodesAreAddedUp(t *testing.T) {
	runAudited(t, 3, func(t *testing.T, c audited) {
		c.WaitAgree()
		const change = `{"op":"increase","group":"g","counters":{"n":1}}`
		const tooHigh = `{"op":"increase","group":"g","counters":{"n":1},"max":0}`
		billing, ann := bearer(c.token("billing", identity.RoleService, time.Now())), bearer(c.token("ann", identity.RoleUser, time.Now()))
		for _, n := range c.Nodes() {
			n.DoWith(billing, http.MethodPost, "/v1/batch", `{"operations":[`+change+`,`+change+`]}`)
			n.DoWith(billing, http.MethodPost, "/v1/bulk", `{"changes":[{"operations":[`+change+`]},{"operations":[`+tooHigh+`]}]}`)
			n.DoWith(map[string]string{"Authorization": "Bearer wrong", "X-Forwarded-For": "198.51.100.7"}, http.MethodGet, "/v1/groups/g/counters", "")
			n.DoWith(map[string]string{"Authorization": ""}, http.MethodGet, "/readyz", "") // is not counted
			n.DoWith(billing, http.MethodGet, "/v1/cluster", "")                            // nor is discovery
		}
		for _, path := range []string{"/v1/cluster/overview", "/v1/cluster/usage"} {
			if reply := c.Node("n2").DoWith(ann, http.MethodGet, path, ""); reply.Code != counter.Forbidden {
				t.Errorf("a user got %v for %s", reply, path)
			}
		}
		c.wantCallers("billing/service 12 map[out_of_bounds:3]", "198.51.100.7/ 3 map[unauthenticated:3]", "ann/user 2 map[forbidden:2]")
		time.Sleep(time.Minute)
		c.wantCallers()
	})
}

func TestCallsOverTheRateLimitCount(t *testing.T) {
	runAudited(t, 1, func(t *testing.T, c audited) {
		ann, calls := bearer(c.token("ann", identity.RoleUser, time.Now())), 0
		for reply := (clustertest.Reply{}); reply.Code != counter.RateLimited && calls < 1000; calls++ {
			reply = c.Node("n1").DoWith(ann, http.MethodGet, "/v1/groups/g/counters", "")
		}
		c.wantCallers(fmt.Sprintf("ann/user %d map[rate_limited:1]", calls))
		callers := c.Node("n1").Process().Overview(t.Context()).Callers
		if callers[0].Seconds < counter.RefusalDelay.Seconds() {
			t.Errorf("the time lacks the delay of the refusal: %+v", callers[0])
		}
	})
}

func TestRedisCommandsCountByCallerAndByName(t *testing.T) {
	runAudited(t, 1, func(t *testing.T, c audited) {
		send := func(conn net.Conn, commands ...string) {
			fmt.Fprint(conn, strings.Join(commands, "\r\n")+"\r\n")
			replies := bufio.NewReader(conn)
			for range commands {
				if _, err := replies.ReadString('\n'); err != nil {
					t.Fatal(err)
				}
			}
		}
		send(c.redis([]string{"AUTH", c.token("limiter", identity.RoleService, time.Now())}), "INCR a", "incr b", "INCR a", "MADEUP", "MADEUP2")
		send(c.redis(), "AUTH wrong", "INCR a")
		c.wantCallers("limiter/service 6 map[invalid_request:2]", "/ 2 map[unauthenticated:2]") // this network has no IP addresses

		var got []string
		for line := range strings.Lines(string(c.Node("n1").Do(http.MethodGet, "/metrics", "").Body)) {
			if rest, found := strings.CutPrefix(line, "tally_redis_command_seconds_count"); found {
				got = append(got, strings.TrimSpace(rest))
			}
		}
		if want := []string{`{command="AUTH"} 2`, `{command="INCR"} 4`, `{command="other"} 2`}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestMessagesOfSocketsCount(t *testing.T) {
	runAudited(t, 1, func(t *testing.T, c audited) {
		transport := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return c.Network().Host("client").Dial(ctx, addr)
		}}
		send := func(messages ...string) {
			socket, _, err := websocket.Dial(t.Context(), c.Node("n1").Process().HTTPURL()+"/v1/socket", &websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}}) //nolint:bodyclose // the socket owns it
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = socket.CloseNow() }()
			for _, message := range messages {
				if err := socket.Write(t.Context(), websocket.MessageText, []byte(message)); err != nil {
					t.Fatal(err)
				}
				if _, _, err := socket.Read(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
		send(`{"type":"auth","token":"`+c.token("ann", identity.RoleUser, time.Now())+`"}`,
			`{"type":"query","id":1,"body":{"reads":[{"group":"g"}]}}`, `{"type":"watch","id":2,"body":{"groups":[{"group":"a@TOPIC#b"}]}}`)
		send(`{"type":"auth","token":"wrong"}`)
		c.wantCallers("/ 3 map[unauthenticated:1]", "ann/user 3 map[unsupported_group:1]") // a handshake has no token yet
	})
}

func TestOverviewSelectsActiveGroups(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		for _, group := range []string{"a:1", "a:2", "a:2", "b", "b", "b"} {
			n.Increase(group, "n", 1)
		}
		if got := n.Do(http.MethodGet, "/v1/cluster/overview?prefix=a:&limit=1", "").Body; !strings.Contains(string(got), `"groups":[{"group":"a:2","changes":2}]`) {
			t.Errorf("got %s", got)
		}
	})
}

func TestUsageRefusesWrongParameters(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		for _, query := range []string{"depth=0", "depth=17", "separators=", "separators=%00", "separators=" + strings.Repeat(":", 17), "limit=1001", "cursor=*"} {
			if reply := c.WaitLeader().Do(http.MethodGet, "/v1/cluster/usage?"+query, ""); reply.Code != counter.InvalidRequest {
				t.Errorf("%s: %v", query, reply)
			}
		}
	})
}
