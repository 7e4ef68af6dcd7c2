package httpapi_test

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

const (
	forumRules = `
- {who: [guests, users], groups: ["post:*"], may: [read, watch]}
- {who: [guests, users], groups: ["post:*"], keys: [likes], may: [contribute], max: 1}
- {who: [guests, users], groups: ["post:*"], keys: [claps], may: [increase, set, delete], max: 5}
- {who: [guests, users], groups: ["post:*"], keys: [votes], may: [increase], max: 1, while: open}
- {who: [guests, users], groups: ["post:*"], keys: [viewers], may: [contribute], max: 1, ttl: 3s}
- {groups: ["ban:{sub}"], may: [read, watch, set, delete], max: 1}
`
	postClaps = "/v1/groups/post:1/counters/claps"
	postLikes = "/v1/groups/post:1/counters/likes/contributions/"
	clapOnce  = `{"op":"increase","group":"post:1","counters":{"claps":1}}`
)

// onForum runs a scenario on nodes with forumRules and the prefix ban:. It sends requests to a follower,
// if there is one.
func onForum(t *testing.T, nodes int, configure func(*server.Config), scenario func(t *testing.T, s site)) {
	onSite(t, nodes, func(c *server.Config) {
		c.BanPrefix, c.RedisAddr, c.UserMutationsMax = "ban:", c.NodeID+":6381", 0
		if configure != nil {
			configure(c)
		}
	}, func(t *testing.T, s site) {
		s.setRules(forumRules)
		for _, follower := range s.cluster.Others(s.node) {
			s = s.on(follower)
			s.setRules(forumRules)
		}
		scenario(t, s)
	})
}

// on returns the site with another node, or with the new process of its node.
func (s site) on(n *clustertest.Node) site {
	s.node, s.api = n, apiOf(s.t.(*testing.T), n)
	return s
}

func (s site) ban(user string) {
	s.t.Helper()
	s.admin("PUT", "/v1/groups/ban:"+user+"/counters/banned", `{"value":1}`)
}

func (s site) clap(user string, headers ...string) reply {
	s.t.Helper()
	return s.as(user, "POST", postClaps+"/increase", "", headers...)
}

// authorize returns the header for a token with these claims.
func (s site) authorize(claims identity.Claims) []string {
	s.t.Helper()
	claims.Issued, claims.Expires = virtualDay, virtualDay.Add(24*time.Hour)
	token, err := identity.Mint(tokenKey(s.t), claims)
	if err != nil {
		s.t.Fatal(err)
	}
	return []string{"Authorization", "Bearer " + token}
}

// redis sends a pipeline, and returns the replies. In both, a semicolon ends a line.
func (s site) redis(token, commands string) string {
	s.t.Helper()
	conn, err := s.cluster.Network().Host("client").Dial(s.t.Context(), s.node.ID+":6381")
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, strings.ReplaceAll("AUTH "+token+";"+commands+"QUIT;", ";", "\r\n")); err != nil {
		s.t.Fatal(err)
	}
	replies, _ := io.ReadAll(conn)
	return strings.TrimSuffix(strings.TrimPrefix(strings.ReplaceAll(string(replies), "\r\n", ";"), "+OK;"), "+OK;")
}

func batchWith(operations ...string) string {
	return `{"operations":[` + strings.Join(operations, ",") + `]}`
}

func TestNoWriteFollowsABanOnAnyNode(t *testing.T) {
	onForum(t, 3, nil, func(t *testing.T, s site) {
		type response struct {
			Revision uint64
			Code     counter.Code
		}
		send := func(n *clustertest.Node, header map[string]string, method, path, body string) (r response) {
			if err := json.Unmarshal(n.DoWith(header, method, path, body).Body, &r); err != nil {
				t.Error(err)
			}
			return r
		}
		// This follower learns of the ban late.
		s.cluster.Delay(s.cluster.Leader(), s.node, 20*time.Millisecond)
		ann := map[string]string{"Authorization": "Bearer " + s.tokenOf("ann")}
		var writers sync.WaitGroup
		applied := make([][]uint64, 6)
		for i := range applied {
			writers.Go(func() {
				for range 100 {
					got := send(s.cluster.Nodes()[i%3], ann, "POST", postClaps+"/increase", "")
					if got.Code == counter.Banned {
						return
					}
					applied[i] = append(applied[i], got.Revision)
					time.Sleep(10 * time.Millisecond)
				}
				t.Errorf("writer %d was never refused", i)
			})
		}
		time.Sleep(100 * time.Millisecond)
		ban := send(s.cluster.Leader(), s.header, "PUT", "/v1/groups/ban:ann/counters/banned", `{"value":1}`)
		writers.Wait()
		total := 0
		for i, revisions := range applied {
			total += len(revisions)
			if len(revisions) == 0 || revisions[len(revisions)-1] > ban.Revision {
				t.Errorf("writer %d wrote at %v, and the ban is at %d", i, revisions, ban.Revision)
			}
		}
		s.wantCounters("post:1", map[string]int64{"claps": int64(total)})
	})
}

func TestBanRefusesEveryKindOfWrite(t *testing.T) {
	onForum(t, 3, nil, func(t *testing.T, s site) {
		s.as("ann", "PUT", postLikes+"ann", `{"value":1}`).ok()
		s.clap("ann").has(200, 1)
		s.admin("PUT", "/v1/groups/ban:ann/counters/banned", `{"value":77}`)
		for _, write := range [][3]string{
			{"PUT", postLikes + "ann", `{"value":0}`},
			{"DELETE", postLikes + "ann", ""}, // her own withdrawal
			{"POST", postLikes + "ann/increase", ""},
			{"POST", postClaps + "/increase", ""},
			{"PUT", postClaps, `{"value":3}`},
			{"DELETE", postClaps, ""},
			{"POST", "/v1/groups/post:1/counters/votes/increase", ""}, // the group is closed, too
			{"POST", "/v1/batch", batchWith(clapOnce, clapOnce)},
		} {
			got := s.as("ann", write[0], write[1], write[2])
			if p := got.problem(counter.Banned); got.status != 403 || !p.Definite || p.Operation != nil || p.Value != "" || strings.Contains(p.Detail, "77") {
				t.Errorf("%v: got %d %+v", write, got.status, p)
			}
		}
		for _, result := range s.as("ann", "POST", "/v1/bulk", bulkOf(batchWith(clapOnce), batchWith(clapOnce))).bulk() {
			if result.Error == nil || result.Error.Code != string(counter.Banned) {
				t.Errorf("in a bulk request: got %+v", result)
			}
		}
		s.wantCounters("post:1", map[string]int64{"likes": 1, "claps": 1})
		s.clap("anna").has(200, 2)
	})
}

func TestBanIsInvisibleToOtherUsers(t *testing.T) {
	onForum(t, 1, nil, func(t *testing.T, s site) {
		const (
			vote  = `{"op":"increase","group":"post:1","counters":{"votes":1}}`
			unmet = `{"op":"require","group":"post:1","counters":{"claps":99}}`
		)
		got := s.as("ann", "POST", "/v1/bulk", bulkOf(batchWith(clapOnce, clapOnce), batchWith(clapOnce, vote), batchWith(clapOnce, unmet))).bulk()
		if results := got[0].Results; len(results) != 2 || results[0].Counters["claps"] != 1 || results[1].Counters["claps"] != 2 {
			t.Errorf("two claps: got %+v", got[0])
		}
		for i, code := range []counter.Code{counter.GroupClosed, counter.ConditionFailed} {
			if err := got[1+i].Error; err == nil || err.Code != string(code) || *err.Operation != 1 {
				t.Errorf("got %+v, want %s for operation 1", err, code)
			}
		}
		if p := s.as("ann", "POST", postClaps+"/increase", `{"value":1,"max":2}`).problem(counter.OutOfBounds); p.Operation != nil {
			t.Errorf("a single write has the index %d", *p.Operation)
		}
	})
}

func TestBanEnds(t *testing.T) {
	const ban = "/v1/groups/ban:ann/counters/banned"
	onForum(t, 1, func(c *server.Config) { c.RedisAllowFlushDB0 = true }, func(t *testing.T, s site) {
		for name, lift := range map[string]func(){
			"its ttl":             func() { time.Sleep(11 * time.Second) },
			"0":                   func() { s.admin("PUT", ban, `{"value":0}`) },
			"deleting it":         func() { s.admin("DELETE", ban, "") },
			"deleting all groups": func() { s.admin("DELETE", "/v1/groups?all=true", "") },
			"FLUSHDB":             func() { s.redis(strings.TrimPrefix(s.bearer, "Bearer "), "FLUSHDB;") },
		} {
			s.admin("PUT", ban, `{"value":1,"ttl":"10s"}`)
			s.clap("ann").problem(counter.Banned)
			lift()
			if got := s.clap("ann"); got.status != 200 {
				t.Errorf("after %s: %s", name, got.body)
			}
		}
	})
}

func TestBansDoNotApplyToServicesAndAdmins(t *testing.T) {
	onForum(t, 1, nil, func(t *testing.T, s site) {
		s.ban("ann")
		for _, role := range []identity.Role{identity.RoleService, identity.RoleAdmin} {
			s.do("POST", postClaps+"/increase", "", s.authorize(identity.Claims{User: "ann", Role: role})...).ok()
		}
		// A backend that writes for a user checks the ban itself.
		backend := s.authorize(identity.Claims{User: "backend", Role: identity.RoleService})
		onBehalfOf := func(user string) reply {
			return s.do("POST", "/v1/batch", batchWith(`{"op":"require","group":"ban:`+user+`","keys":["banned"],"max":0}`, clapOnce), backend...)
		}
		onBehalfOf("ann").problem(counter.ConditionFailed)
		onBehalfOf("bob").ok()
		s.wantCounters("post:1", map[string]int64{"claps": 3})
	})
}

func TestBannedUserStillReadsAndWatches(t *testing.T) {
	onForum(t, 1, nil, func(t *testing.T, s site) {
		messages := make(chan clustertest.Message, 100)
		header := map[string]string{"Authorization": "Bearer " + s.tokenOf("ann")}
		go s.node.StreamQuery(header, "/v1/query", reads(`{"group":"ban:ann"}`, `{"group":"post:1"}`), func(m clustertest.Message) bool { messages <- m; return true })
		wantMessage(t, messages, "", `"counters":{}`)
		s.ban("ann")
		wantMessage(t, messages, "", `"banned":1`)
		s.clap("bob").ok()
		wantMessage(t, messages, "", `"claps":1`)
		s.as("ann", "GET", postClaps, "").has(200, 1)
		s.as("ann", "GET", postClaps+"?consistency=stale", "").has(200, 1)
		s.as("bob", "GET", "/v1/groups/ban:ann/counters", "").problem(counter.Forbidden)
	})
}

func TestPresenceOfABannedUserEndsWithinItsTTL(t *testing.T) {
	onForum(t, 3, nil, func(t *testing.T, s site) {
		enter := func(user, want string) {
			t.Helper()
			messages := make(chan clustertest.Message, 100)
			header := map[string]string{"Authorization": "Bearer " + s.tokenOf(user)}
			go s.node.StreamQuery(header, "/v1/query", reads(`{"group":"post:1","present":"viewers"}`), func(m clustertest.Message) bool { messages <- m; return true })
			wantMessage(t, messages, "", want)
		}
		enter("ann", `"ttl"`)
		enter("bob", `"ttl"`)
		s.ban("cy")
		enter("cy", `"code":"banned"`)
		s.wantCounters("post:1", map[string]int64{"viewers": 2})

		s.ban("ann")
		time.Sleep(3*time.Second + 200*time.Millisecond) // the ttl, and a step of expiry
		s.wantCounters("post:1", map[string]int64{"viewers": 1})

		s.admin("DELETE", "/v1/groups?prefix=ban:", "")
		time.Sleep(time.Second)
		s.wantCounters("post:1", map[string]int64{"viewers": 3})
	})
}

func TestRetryKeepsItsResultAcrossABan(t *testing.T) {
	onForum(t, 3, nil, func(t *testing.T, s site) {
		s.clap("ann", "Idempotency-Key", "early").has(200, 1)
		s.ban("ann")
		s.clap("ann", "Idempotency-Key", "early").has(200, 1)
		s.clap("ann", "Idempotency-Key", "late").problem(counter.Banned)
		s.admin("DELETE", "/v1/groups/ban:ann/counters/banned", "")
		s.clap("ann", "Idempotency-Key", "late").problem(counter.Banned)
		s.wantCounters("post:1", map[string]int64{"claps": 1})
	})
}

func TestNodeWithoutTheBanPrefix(t *testing.T) {
	onForum(t, 3, nil, func(t *testing.T, with site) {
		other := with.cluster.Others(with.node, with.cluster.Leader())[0]
		other.Configure(func(c *server.Config) { c.BanPrefix = "" })
		other.Restart()
		with.cluster.WaitAgree()
		without := with.on(other)

		// A retry across the change is refused, so it is never applied twice.
		with.clap("ann", "Idempotency-Key", "with").has(200, 1)
		without.clap("ann", "Idempotency-Key", "with").problem(counter.IdempotencyKeyReused)
		without.clap("ann", "Idempotency-Key", "without").has(200, 2)
		with.clap("ann", "Idempotency-Key", "without").problem(counter.IdempotencyKeyReused)

		with.ban("ann")
		without.clap("ann").has(200, 3)
	})
}

func TestBannedGuestKeepsItsName(t *testing.T) {
	onForum(t, 1, nil, func(t *testing.T, s site) {
		guest, authorization := s.do("POST", "/v1/guests", "").guest()
		s.ban(guest)
		renewed, authorization := s.do("POST", "/v1/guests", "", "Authorization", authorization).guest()
		if renewed != guest {
			t.Errorf("%s has become %s", guest, renewed)
		}
		s.do("POST", postClaps+"/increase", "", "Authorization", authorization).problem(counter.Banned)
		_, authorization = s.do("POST", "/v1/guests", "").guest()
		s.do("POST", postClaps+"/increase", "", "Authorization", authorization).has(200, 1)
	})
}

func TestBanOnTheRedisPort(t *testing.T) {
	onForum(t, 3, func(c *server.Config) { c.UserMutationsMax = 20 }, func(t *testing.T, s site) {
		const clap = "HINCRBY post:1 claps 1;"
		banned := " " + counter.Ban("").Refusal(new(counter.Error)).Detail + ";"
		s.ban("ann")
		// The pipeline is not split, so it takes one call of the rate limit.
		got := s.redis(s.tokenOf("ann"), strings.Repeat(clap, 20)+"MULTI;"+clap+"EXEC;HGET post:1 claps;")
		if want := strings.Repeat("-ERR"+banned, 20) + "+OK;+QUEUED;-EXECABORT" + banned + "$-1;"; got != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
		// The pipelines of other users are split around the commands that are refused.
		if got := s.redis(s.tokenOf("bob"), clap+"HINCRBY post:1 votes 1;"+clap); !strings.HasPrefix(got, ":1;-ERR the group") || !strings.HasSuffix(got, ";:2;") {
			t.Errorf("a pipeline with one refused command: got %s", got)
		}
		s.admin("PUT", "/v1/groups/post:2/counters/claps", fmt.Sprintf(`{"value":%d}`, int64(1<<63-1)))
		if got := s.redis(s.tokenOf("cy"), strings.Repeat("HINCRBY post:2 claps 1;", 20)); !strings.Contains(got, "overflow") || !strings.Contains(got, "-TRYAGAIN") {
			t.Errorf("a long pipeline of refused commands: got %s", got)
		}
		s.wantCounters("post:1", map[string]int64{"claps": 2})
	})
}

func TestWhoMayBan(t *testing.T) {
	onForum(t, 1, nil, func(t *testing.T, s site) {
		moderator := s.authorize(identity.Claims{User: "acme", Role: identity.RoleService, Groups: []string{"ban:acme-*"}})
		s.do("PUT", "/v1/groups/ban:acme-ann/counters/banned", `{"value":1}`, moderator...).ok()
		s.do("PUT", "/v1/groups/ban:bob/counters/banned", `{"value":1}`, moderator...).problem(counter.Forbidden)
		s.clap("acme-ann").problem(counter.Banned)

		// forumRules would allow the first two, and no rule is suggested for the third.
		for _, write := range [][3]string{{"PUT", "bob", `{"value":1}`}, {"DELETE", "bob", ""}, {"PUT", "cy", `{"value":1}`}} {
			p := s.as("bob", write[0], "/v1/groups/ban:"+write[1]+"/counters/banned", write[2]).problem(counter.Forbidden)
			if !strings.Contains(p.Detail, "no rule can let users write under --ban-prefix") {
				t.Errorf("%v: got %s", write, p.Detail)
			}
		}
		s.clap("bob").ok()
	})
}

func TestUserWhoCannotBeBannedCannotWrite(t *testing.T) {
	onForum(t, 1, nil, func(_ *testing.T, s site) {
		longest := strings.Repeat("x", counter.GroupBytesMax-len("ban:"))
		s.clap(longest).ok()
		s.clap(longest + "x").problem(counter.Forbidden)
		s.clap("a@TOPIC#b").problem(counter.Forbidden)
		s.as(longest+"x", "GET", postClaps, "").has(200, 1)
		s.ban(longest)
		s.clap(longest).problem(counter.Banned)
	})
}

func TestBansFitWhereUsersAreStopped(t *testing.T) {
	onForum(t, 1, func(c *server.Config) { c.StateBytesMax = 16 << 10 }, func(t *testing.T, s site) {
		s.clap("ann").ok()
		// fill creates groups until the state is full.
		fill := func(create func(i int) reply) {
			for i := range 10_000 {
				if got := create(i); got.status != 200 {
					got.problem(counter.StateFull)
					return
				}
			}
			t.Fatal("the state never became full")
		}
		fill(func(i int) reply {
			return s.as("ann", "POST", fmt.Sprintf("/v1/groups/post:x%d/counters/claps/increase", i), "")
		})
		s.clap("ann").ok() // the precondition takes no memory
		s.ban("ann")
		s.clap("ann").problem(counter.Banned)
		fill(func(i int) reply {
			return s.do("PUT", fmt.Sprintf("/v1/groups/ban:x%d/counters/banned", i), `{"value":1}`, "Authorization", s.bearer)
		})
	})
}

func TestErasingAUserLeavesTheBanUntilItEnds(t *testing.T) {
	onForum(t, 1, nil, func(t *testing.T, s site) {
		isListed := func() bool {
			return strings.Contains(string(s.node.Do("GET", "/v1/groups?prefix=ban:&counters=true", "").Body), "ban:ann")
		}
		s.as("ann", "PUT", postLikes+"ann", `{"value":1}`).ok()
		s.admin("PUT", "/v1/groups/ban:ann/counters/banned", `{"value":1,"ttl":"10s"}`)
		s.admin("DELETE", "/v1/contributions/ann", "")
		s.wantCounters("post:1", map[string]int64{"likes": 0})
		s.clap("ann").problem(counter.Banned)
		if !isListed() {
			t.Error("the ban is not listed")
		}
		time.Sleep(11 * time.Second)
		if isListed() {
			t.Error("the name has outlasted the ban")
		}
	})
}

func TestBansTravelWithABackup(t *testing.T) {
	onForum(t, 1, nil, func(t *testing.T, s site) {
		s.ban("ann")
		backup := s.node.Do("GET", "/v1/backup", "").Body
		s.ban("bob")
		s.node.Wipe()
		if err := s.node.TryRestore(backup, server.Purpose{Copy: true}); err != nil {
			t.Fatal(err)
		}
		s.node.Start()
		s = s.on(s.cluster.WaitLeader())
		s.clap("ann").problem(counter.Banned)
		s.clap("bob").ok()
	})
}
