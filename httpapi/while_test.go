package httpapi_test

import (
	"fmt"
	"io"
	"maps"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

const gatedRules = `
- {groups: ["live:*"], may: [read, watch]}
- {groups: ["live:*"], keys: [likes], may: [contribute], max: 1, while: open}
- {groups: ["live:*"], keys: [viewers], may: [contribute], max: 1, ttl: 3s, existing: true, while: open}
- {groups: ["live:*"], keys: [claps], may: [increase, set, delete], max: 5, while: open}
- {groups: ["live:*"], keys: [reports], may: [increase], max: 1}
`

// onStream runs a scenario on a follower, with gatedRules. live:1 is open, and live:2 never was.
func onStream(t *testing.T, scenario func(t *testing.T, s site)) {
	configure := func(c *server.Config) { c.RedisAddr, c.UserMutationsMax = c.NodeID+":6381", 0 }
	onSite(t, 3, configure, func(t *testing.T, s site) {
		s.node = s.cluster.Others(s.node)[0]
		s.api = apiOf(t, s.node)
		s.setRules(gatedRules)
		s.admin("PUT", "/v1/groups/live:1/counters", `{"counters":{"open":1,"viewers":0}}`)
		scenario(t, s)
	})
}

func (s site) tokenOf(user string) string {
	token, err := identity.Mint(tokenKey(s.t), identity.Claims{User: user, Issued: virtualDay, Expires: virtualDay.Add(24 * time.Hour)})
	if err != nil {
		s.t.Fatal(err)
	}
	return token
}

func (s site) as(user, method, target, body string, headers ...string) reply {
	s.t.Helper()
	return s.do(method, target, body, append(headers, "Authorization", "Bearer "+s.tokenOf(user))...)
}

func (s site) setOpen(value int) {
	s.admin("PUT", "/v1/groups/live:1/counters/open", fmt.Sprintf(`{"value":%d}`, value))
}

func (s site) wantCounters(group string, want map[string]int64) {
	s.t.Helper()
	if got := s.node.Read(group).Counters; !maps.Equal(got, want) {
		s.t.Errorf("%s has %v, want %v", group, got, want)
	}
}

func TestClosedGroupTakesNoWrites(t *testing.T) {
	onStream(t, func(t *testing.T, s site) {
		const likes, claps = "/v1/groups/live:1/counters/likes/contributions/", "/v1/groups/live:1/counters/claps"
		s.as("ann", "PUT", likes+"ann", `{"value":1}`, "Idempotency-Key", "like").ok()
		s.as("ann", "POST", claps+"/increase", `{"value":3}`).has(200, 3)
		s.setOpen(-77)
		for _, write := range [][3]string{
			{"PUT", likes + "ann", `{"value":0}`},
			{"DELETE", likes + "ann", ""},
			{"POST", likes + "ann/increase", ""},
			{"POST", claps + "/increase", ""},
			{"PUT", claps, `{"value":1}`},
			{"DELETE", claps, ""},
			{"POST", "/v1/groups/live:1/counters/reports/increase", ""},
			{"PUT", "/v1/groups/live:2/counters/viewers/contributions/ann", `{"value":1}`},
		} {
			got := s.as("ann", write[0], write[1], write[2])
			if strings.Contains(write[1], "reports") { // its rule has no while
				got.ok()
			} else if p := got.problem(counter.GroupClosed); !p.Definite || p.Operation != nil || p.Value != "" || strings.Contains(p.Detail, "77") {
				t.Errorf("%v: got %+v", write, p)
			}
		}
		// A retry gets the result of its first attempt, whatever has happened since.
		s.as("ann", "PUT", likes+"ann", `{"value":1}`, "Idempotency-Key", "like").ok()
		s.as("bob", "PUT", likes+"bob", `{"value":1}`, "Idempotency-Key", "late").problem(counter.GroupClosed)
		s.as("ann", "GET", likes+"ann", "").has(200, 1)
		s.admin("POST", claps+"/increase", "") // services are not under rules
		s.setOpen(1)
		s.as("bob", "PUT", likes+"bob", `{"value":1}`, "Idempotency-Key", "late").problem(counter.GroupClosed)
		s.as("ann", "PUT", likes+"ann", `{"value":1}`).ok()
		s.wantCounters("live:1", map[string]int64{"open": 1, "viewers": 0, "likes": 1, "claps": 4, "reports": 1})
	})
}

func TestGatesAreInvisibleInBatches(t *testing.T) {
	onStream(t, func(t *testing.T, s site) {
		const (
			clap   = `{"op":"increase","group":"live:1","counters":{"claps":1}}`
			closed = `{"op":"increase","group":"live:2","counters":{"claps":1}}`
			unmet  = `{"op":"require","group":"live:1","counters":{"claps":99}}`
		)
		batch := func(operations ...string) string { return `{"operations":[` + strings.Join(operations, ",") + `]}` }
		got := s.as("ann", "POST", "/v1/bulk", bulkOf(batch(clap, clap), batch(clap, clap, closed, closed), batch(clap, unmet))).bulk()
		if results := got[0].Results; len(results) != 2 || results[0].Counters["claps"] != 1 || results[1].Counters["claps"] != 2 {
			t.Errorf("the open group: got %+v", got[0])
		}
		if err := got[1].Error; err == nil || err.Code != string(counter.GroupClosed) || *err.Operation != 2 {
			t.Errorf("the closed group: got %+v", err)
		}
		if err := got[2].Error; err == nil || err.Code != string(counter.ConditionFailed) || *err.Operation != 1 {
			t.Errorf("the user's own precondition: got %+v", err)
		}
		if p := s.as("ann", "POST", "/v1/groups/live:1/counters/claps/increase", `{"value":1,"max":2}`).problem(counter.OutOfBounds); p.Operation != nil {
			t.Errorf("a single write has the index %d", *p.Operation)
		}
		s.wantCounters("live:1", map[string]int64{"open": 1, "viewers": 0, "claps": 2})
	})
}

func TestClosedGroupOnTheRedisPort(t *testing.T) {
	onStream(t, func(t *testing.T, s site) {
		conn, err := s.cluster.Network().Host("client").Dial(t.Context(), s.node.ID+":6381")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		commands := "AUTH " + s.tokenOf("ann") + `;HINCRBY live:1 claps 1;HINCRBY live:2 claps 1;HINCRBY live:2 reports 1;` +
			`MULTI;HINCRBY live:1 claps 1;HINCRBY live:2 claps 1;EXEC;QUIT;`
		if _, err := io.WriteString(conn, strings.ReplaceAll(commands, ";", "\r\n")); err != nil {
			t.Fatal(err)
		}
		replies, _ := io.ReadAll(conn)
		const closed = ` the group "live:2" is closed, and nothing was changed; this write is allowed only while its counter "open" is above 0;`
		want := "+OK;:1;-ERR" + closed + ":1;+OK;+QUEUED;+QUEUED;-EXECABORT" + closed + "+OK;"
		if got := strings.ReplaceAll(string(replies), "\r\n", ";"); got != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
		s.wantCounters("live:1", map[string]int64{"open": 1, "viewers": 0, "claps": 1})
		s.wantCounters("live:2", map[string]int64{"reports": 1})
	})
}

// Scripts and transactions check their operations without adding gates, so users must not reach them.
func TestUsersHaveNoWayAroundAClosedGroup(t *testing.T) {
	onStream(t, func(t *testing.T, s site) {
		s.setOpen(0)
		conn, err := s.cluster.Network().Host("client").Dial(t.Context(), s.node.ID+":6381")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		commands := "AUTH " + s.tokenOf("ann") + `;EVAL "return redis.call('HINCRBY', KEYS[1], 'claps', 1)" 1 live:1;HSETNX live:1 claps 1;WATCH live:1;QUIT;`
		if _, err := io.WriteString(conn, strings.ReplaceAll(commands, ";", "\r\n")); err != nil {
			t.Fatal(err)
		}
		if replies, _ := io.ReadAll(conn); strings.Count(string(replies), "-NOPERM") != 3 {
			t.Errorf("got %s, want three refusals", replies)
		}
		s.as("ann", "POST", "/v4/group_open_http_svc/update_group_counter", `{"GroupId":"live:1","Mode":"Increase","GroupCounter":[{"Key":"claps","Value":1}]}`)
		s.wantCounters("live:1", map[string]int64{"open": 0, "viewers": 0})
	})
}

func TestPresenceEndsWhenItsGroupCloses(t *testing.T) {
	onStream(t, func(t *testing.T, s site) {
		s.admin("PUT", "/v1/groups/live:3/counters", `{"counters":{"open":1}}`)
		enter := func(user, group, want string) {
			t.Helper()
			messages := make(chan clustertest.Message, 100)
			header := map[string]string{"Authorization": "Bearer " + s.tokenOf(user)}
			go s.node.StreamQuery(header, "/v1/query", reads(`{"group":"`+group+`","present":"viewers"}`), func(m clustertest.Message) bool { messages <- m; return true })
			wantMessage(t, messages, "", want)
		}
		enter("ann", "live:1", `"ttl"`)
		enter("bob", "live:1", `"ttl"`)
		enter("cy", "live:2", `"code":"group_closed"`)
		enter("cy", "live:3", `"code":"counter_not_found"`)
		for _, step := range []struct{ open, viewers int64 }{{1, 2}, {0, 0}, {1, 2}} {
			s.setOpen(int(step.open))
			time.Sleep(10 * time.Second)
			s.wantCounters("live:1", map[string]int64{"open": step.open, "viewers": step.viewers})
		}
	})
}
