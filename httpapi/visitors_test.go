package httpapi_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/manual"
	"tally/internal/testkit/need"
	"tally/server"
)

// site is a cluster with guests, and with the rules of the manual for the groups live:*. Its api
// sends no token. The node's Do and Stream send header, which has that of an admin.
type site struct {
	*api
	cluster *clustertest.Cluster
	node    *clustertest.Node
	rules   string            // the file
	bearer  string            // of the admin
	header  map[string]string // of the node's Do
}

func onSite(t *testing.T, nodes int, configure func(*server.Config), scenario func(t *testing.T, s site)) {
	t.Helper()
	rules := manual.Blocks(t, "../docs/using/access.md", "Let visitors in without accounts", "yaml")[0]
	file, secret := filepath.Join(t.TempDir(), "rules.yaml"), secretFile(t)
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(rules, "post:", "live:")), 0o600); err != nil {
		t.Fatal(err)
	}
	options := clustertest.Options{Nodes: nodes, Header: map[string]string{"Authorization": kindsOfCallers(t)["admin"].authorization}, Configure: func(c *server.Config) {
		c.Identity, c.JWTSecretFile, c.GuestSecretFile, c.UserRulesFile = server.IdentityJWT, secret, secret, file
		configure(c)
	}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		scenario(t, site{apiOf(t, n), c, n, file, options.Header["Authorization"], options.Header})
	})
}

func (s site) admin(method, target, body string) {
	s.t.Helper()
	if got := s.node.Do(method, target, body); !got.OK() {
		s.t.Fatal(got)
	}
	waitRankings(s.cluster)
}

func (s site) setRules(text string) {
	s.t.Helper()
	if os.WriteFile(s.rules, []byte(text), 0o600) != nil || s.node.Process().Reload() != nil {
		s.t.Fatalf("the rules %s are refused", text)
	}
}

// from sends a request without a body from an address. headers are names and values in turn.
func (s site) from(address, method, target string, headers ...string) reply {
	s.t.Helper()
	r := httptest.NewRequest(method, target, nil)
	r.RemoteAddr = address + ":1234"
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	return s.send(r, "")
}

// guest returns the name and the Authorization of the guest in a reply.
func (r reply) guest() (user, authorization string) {
	r.t.Helper()
	r.ok()
	var g struct{ User, Token string }
	if err := json.Unmarshal([]byte(r.body), &g); err != nil || r.header.Get("Cache-Control") != "private, no-store" {
		r.t.Fatal(err, r.header)
	}
	return g.User, "Bearer " + g.Token
}

// TestVisitorsGetOnlyWhatTheRulesAllow plays a caller without a token and a guest, who try every
// route and the Redis port against the rules in the manual.
func TestVisitorsGetOnlyWhatTheRulesAllow(t *testing.T) {
	need.Slow(t)
	unlimited := func(c *server.Config) {
		c.RedisAddr, c.UserMutationsMax, c.UserReadsMax, c.AddressRequestsMax = "n1:6381", 0, 0, 0
	}
	onSite(t, 1, unlimited, func(t *testing.T, s site) {
		stage := &stage{t: t, node: s.node, secret: regexp.MustCompile(`\bbob\b|"admin"|"ann"|staff|poll:|7777777\d`), own: map[string]bool{}}
		stage.prepare()
		guest, authorization := s.do("POST", "/v1/guests", "").guest()
		const reads = "query readCounter readCounters readRanking watchGroup watchGroups watchGroupsByBody"
		for authorization, want := range map[string]string{
			"":            reads,
			authorization: reads + " readContribution contribute increaseContribution withdraw batch bulk checkBatch",
		} {
			served, liked := s.tryRoutes(stage, guest, authorization)
			if want := slices.Sorted(strings.FieldsSeq(want)); !slices.Equal(served, want) || liked != (authorization != "") {
				t.Errorf("with %q, liked: %t, served:\n%v, want\n%v", authorization, liked, served, want)
			}
			s.tryRedis(stage, strings.TrimPrefix(authorization, "Bearer "))
		}
		for name, changed := range stage.own { // the stage tolerates what a signed-in user may do
			if changed {
				t.Errorf("%s has changed", name)
			}
		}
	})
}

// tryRoutes sends all attempts, also with the guest in place of ann. It returns the routes that
// need credentials and have served one, and whether the guest has liked.
func (s site) tryRoutes(stage *stage, guest, authorization string) (_ []string, liked bool) {
	served := map[string]bool{}
	for _, rt := range httpapi.Routes() {
		attempts := attempts()[rt.Method+" "+rt.Path]
		if attempts == nil {
			s.t.Errorf("add %s %s to the attempts", rt.Method, rt.Path)
		}
		for _, attempt := range attempts {
			if !strings.HasPrefix(attempt, "?") {
				attempt = " " + attempt
			}
			for _, request := range variants(rt.Path + attempt) {
				request = strings.ReplaceAll(request, "ann", guest)
				target, body, _ := strings.Cut(request, " ")
				if rt.Original {
					target += originalQuery
				}
				got := s.node.DoWith(map[string]string{"Authorization": authorization, identity.UserHeader: "bob"}, rt.Method, target, body)
				switch {
				case rt.Action == httpapi.Anyone:
					got.Body = nil // the manual has examples with bob
				case got.Status == http.StatusBadRequest || got.Status >= 500 || got.Status == map[bool]int{true: 403, false: 401}[authorization == ""]:
					s.t.Fatalf("%s %s has the wrong refusal: %v", rt.Method, request, got)
				case got.OK() && !strings.Contains(string(got.Body), `"ActionStatus":"FAIL"`):
					served[rt.Name] = true
				}
				if like := s.node.Machine().ReadContributions("live:1", []string{"likes"}, guest).Contributions[0]; like.Value == 1 {
					liked = s.node.Do("DELETE", "/v1/groups/live:1/counters/likes/contributions/"+guest, "").OK()
				}
				stage.check(rt.Method+" "+request, string(got.Body))
			}
		}
	}
	return slices.Sorted(maps.Keys(served)), liked
}

func (s site) tryRedis(stage *stage, token string) {
	for _, command := range []string{
		"HGETALL live:1", "HGET staff likes", "HINCRBY live:1 likes 1", "HSET live:1 likes 1", "DEL live:1", "SCAN 0", "FLUSHALL",
		"TALLY.ONCE k HINCRBY live:1 likes 1", "EVAL return(1) 0", "SENTINEL MASTERS", "INFO", "HELLO 3 AUTH default " + token + "x",
	} {
		conn, err := s.cluster.Network().Host("client").Dial(s.t.Context(), "n1:6381")
		if err != nil {
			s.t.Fatal(err)
		}
		if token != "" {
			command = "AUTH " + token + "\r\n" + command
		}
		_, _ = fmt.Fprintf(conn, "%s\r\nQUIT\r\n", command) // without it, the replies are missing
		replies, _ := io.ReadAll(conn)
		_ = conn.Close()
		if !regexp.MustCompile(`^(-(NOAUTH|WRONGPASS) .*\n)+(\+OK\r\n)?$`).Match(replies) {
			s.t.Errorf("%s: got %s", command, replies)
		}
		stage.check(command, string(replies))
	}
}

func TestGuestsOnEveryNode(t *testing.T) {
	onSite(t, 3, func(*server.Config) {}, func(t *testing.T, s site) {
		s.admin("PUT", "/v1/groups/live:1/counters/likes", `{"value":0}`)
		other, before := apiOf(t, s.cluster.Others(s.node)[0]), s.node.Machine().StateHash()
		guest, first := s.do("POST", "/v1/guests", "").guest()
		if s.node.Machine().StateHash() != before {
			t.Error("a new guest has changed the state")
		}
		time.Sleep(time.Second) // virtual
		same, second := other.do("POST", "/v1/guests", "", "Authorization", first).guest()
		if same != guest || second == first {
			t.Errorf("%s is renewed as %s, with %s", guest, same, second)
		}
		like := "/v1/groups/live:1/counters/likes/contributions/" + guest
		other.do("PUT", like, `{"value":1}`, "Authorization", first).ok()
		s.do("PUT", like, `{"value":1}`, "Authorization", second).ok()
		s.get("/v1/groups/live:1/counters/likes").has(200, 1)

		for name, caller := range kindsOfCallers(t) {
			switch {
			case caller.role != "":
				s.do("POST", "/v1/guests", "", "Authorization", caller.authorization).problem(counter.Forbidden)
			case name != "nobody":
				s.do("POST", "/v1/guests", "", "Authorization", caller.authorization).problem(counter.Unauthenticated)
				s.get("/v1/groups/live:1/counters", "Authorization", caller.authorization).problem(counter.Unauthenticated)
			}
		}
	})
	newAPI(t).do("POST", "/v1/guests", "").problem(counter.RouteNotFound)
}

func TestNodeWithOnlyGuests(t *testing.T) {
	onSite(t, 1, func(*server.Config) {}, func(t *testing.T, s site) {
		restart := func(change func(*server.Config)) {
			s.node.Configure(change)
			s.node.Restart()
			s.cluster.WaitFor("readiness", func() bool { return s.node.Do("GET", "/readyz/writes", "").OK() })
			s.api = apiOf(t, s.node)
		}
		restart(func(c *server.Config) { c.JWTSecretFile = "" })
		s.setRules(`[{who: guests, groups: [g], may: [increase, read], max: 1}]`)
		_, guest := s.do("POST", "/v1/guests", "").guest()
		s.do("POST", "/v1/groups/g/counters/k/increase", "", "Authorization", guest).has(200, 1)
		s.get("/v1/groups/g/counters").problem(counter.Unauthenticated)
		s.get("/v1/cluster", "Authorization", guest).problem(counter.Forbidden)
		s.get("/metrics").ok()
		s.get("/v1/cluster", "Authorization", s.bearer).problem(counter.Unauthenticated) // signed with the secret of guests

		restart(func(c *server.Config) { c.JWTSecretFile = c.GuestSecretFile })
		s.admin("GET", "/v1/backup", "")
		s.get("/v1/groups/g/counters/k", "Authorization", guest).has(200, 1)
	})
}

func TestStreamsWithoutATokenFollowTheRules(t *testing.T) {
	onSite(t, 1, func(*server.Config) {}, func(t *testing.T, s site) {
		s.admin("PUT", "/v1/groups/live:1/counters/likes", `{"value":0}`)
		delete(s.header, "Authorization")
		listen := func(path, body string) <-chan clustertest.Message {
			messages := make(chan clustertest.Message, 100)
			go s.node.StreamQuery(nil, path, body, func(m clustertest.Message) bool { messages <- m; return true })
			return messages
		}
		values := listen("/v1/query", reads(`{"group":"live:1"},{"group":"live:1","present":"likes","ttl":"30s"}`))
		events := listen("/v1/watch", `{"groups":[{"group":"live:1"}]}`)
		wantMessage(t, values, "", `"code":"unauthenticated"`)
		wantMessage(t, events, "", `"reset"`)
		s.do("PUT", "/v1/groups/live:1/counters/likes/contributions/bob", `{"value":1}`, "Authorization", s.bearer).ok()
		wantMessage(t, values, "", `"likes":1`)
		if m := <-events; !strings.Contains(m.Data, `"value":1`) || strings.Contains(m.Data, "bob") || strings.Contains(m.Data, "admin") {
			t.Errorf("the event is %+v", m)
		}
		s.setRules(`[{groups: ["live:*"], may: [read, watch]}]`)
		wantMessage(t, values, "expired", `"code":"unauthenticated"`)
		wantMessage(t, events, "expired", `"code":"unauthenticated"`)
	})
}

func TestLimitsOfAnAddress(t *testing.T) {
	const read, forwarded = "/v1/groups/live:1/counters", "X-Forwarded-For"
	user := kindsOfCallers(t)["user"].authorization
	onSite(t, 1, func(c *server.Config) {
		c.AddressRequestsMax, c.AddressGuestsMax, c.AddressStreamsMax, c.TrustedProxies = 2, 2, 0, []string{"10.0.0.9", "10.1.0.0/16"}
	}, func(t *testing.T, s site) {
		// Each row has two requests of one client, and one of another. A space precedes X-Forwarded-For.
		for _, row := range [][3]string{
			{"198.51.100.1", "[::ffff:198.51.100.1]", "198.51.100.2"},
			{"[2001:db8:0:1::1]", "[2001:db8:0:1:ffff::2]", "[2001:db8:0:2::1]"},
			{"10.0.0.9 203.0.113.1", "10.1.2.3 203.0.113.99,203.0.113.1,10.0.0.9", "10.0.0.9 203.0.113.2"},
			{"10.0.0.8 203.0.113.3", "10.0.0.8 203.0.113.4", "203.0.113.3"},
			{"127.0.0.1 203.0.113.5", "127.0.0.1 203.0.113.6", "203.0.113.5"},
		} {
			send := func(i int, method, target string, headers ...string) reply {
				address, chain, _ := strings.Cut(row[i], " ")
				return s.from(address, method, target, append(headers, forwarded, chain)...)
			}
			_, guest := send(0, "POST", "/v1/guests").guest()
			send(1, "POST", "/v1/guests").ok()
			refused := send(0, "POST", "/v1/guests")
			if refused.problem(counter.RateLimited); refused.header.Get("Retry-After") != "1800" {
				t.Errorf("%v: retry after %s", row, refused.header.Get("Retry-After"))
			}
			send(2, "POST", "/v1/guests").ok()

			send(0, "GET", read).ok()
			send(1, "POST", "/v1/guests", "Authorization", guest).ok()
			send(0, "GET", read).problem(counter.RateLimited)
			send(1, "GET", read, "Authorization", guest).problem(counter.RateLimited)
			send(0, "GET", read, "Authorization", user).ok()
			send(2, "GET", read).ok()
			time.Sleep(2500 * time.Millisecond) // virtual
			send(0, "GET", read).ok()
		}
	})
}

func TestStreamsOfAnAddress(t *testing.T) {
	onSite(t, 1, func(c *server.Config) { c.AddressStreamsMax, c.UserWatchersMax = 3, 1 }, func(t *testing.T, s site) {
		const live, watch = "/v1/groups/live:1/counters?wait=0s", "/v1/groups/live:1/watch"
		_, guest := s.do("POST", "/v1/guests", "").guest()
		eleven := "/v1/watch?group=live:0"
		for i := range 10 {
			eleven += fmt.Sprint("&group=live:", i+1)
		}
		var position struct{ Cursor string }
		if err := json.Unmarshal([]byte(s.get(eleven).body), &position); err != nil {
			t.Fatal(err)
		}
		go s.get(eleven+"&wait=1m&cursor="+position.Cursor, "Authorization", guest)
		synctest.Wait()
		s.get(live).ok()
		s.get(eleven).problem(counter.TooManyWatchers)
		go s.get(watch + "?after=now&wait=1m")
		synctest.Wait()
		s.get(live).problem(counter.TooManyWatchers)
		s.get(watch, "Authorization", guest).problem(counter.TooManyWatchers)
		s.get(watch, "Authorization", kindsOfCallers(t)["user"].authorization).ok()
		s.from("198.51.100.1", "GET", live).ok()
		time.Sleep(2 * time.Minute) // virtual
		s.get(eleven).ok()
	})
}

func TestPublicReplies(t *testing.T) {
	const stale, page = "?consistency=stale", "https://blog.example"
	onSite(t, 1, func(c *server.Config) { c.CORSOrigins, c.PublicMaxAge = []string{page}, 3*time.Second }, func(t *testing.T, s site) {
		const group = "/v1/groups/live:1/counters"
		s.setRules(`[{who: anyone, groups: ["live:*"], may: [read, watch, contributors]}]`)
		s.admin("PUT", "/v1/rankings/top", `{"prefix":"live:","key":"likes"}`)
		_, guest := s.do("POST", "/v1/guests", "").guest()
		for i, path := range []string{group, group + "/likes", group + "/likes/contributions", group + "/likes/contributions/bob", "/v1/rankings/top"} {
			like := func(value int) {
				s.admin("PUT", group+"/likes/contributions/bob", fmt.Sprintf(`{"value":%d}`, value))
			}
			like(2*i + 1)
			first := s.get(path+stale, "Origin", page, "X-Request-Id", "of-ann")
			etag := first.header.Get("ETag")
			if strings.Contains(first.body, "modRevision") {
				s.admin("POST", "/v1/groups/other/counters/k/increase", "")
			}
			again := s.get(path+stale, "Origin", page, "If-None-Match", "W/"+etag)
			first.ok()
			again.is(http.StatusNotModified, "")
			for _, h := range []http.Header{first.header, again.header} {
				if vary := h.Values("Vary"); len(vary) != 1 || !strings.Contains(vary[0], "Authorization, Origin") || h.Get("ETag") != etag ||
					h.Get("Cache-Control") != "public, max-age=3" || h.Get("Access-Control-Allow-Origin") != page || h.Get("X-Request-Id") != "public" {
					t.Errorf("%s: %v", path, h)
				}
			}
			for _, private := range []reply{s.get(path), s.get(path+stale, "Authorization", guest, "If-None-Match", etag)} {
				private.ok()
				if private.header.Get("Cache-Control") != "private, no-store" {
					t.Errorf("%s: %v", path, private.header)
				}
			}
			like(2*i + 2)
			s.get(path+stale, "If-None-Match", etag).ok()
			like(2*i + 1) // a cache that has missed both changes must get the new revision
			s.get(path+stale, "If-None-Match", etag).ok()
		}
		const empty = "/v1/groups/live:2/counters"
		ofEmpty := s.get(empty + stale).header.Get("ETag")
		s.admin("POST", empty+"/likes/increase", "")
		s.admin("DELETE", empty+"?all=true", "")
		s.get(empty+stale, "If-None-Match", ofEmpty).ok()
		for i, private := range []reply{
			s.get(group + stale + "&wait=0s"), s.get(group + "/missing" + stale), s.get("/v1/groups/other/counters" + stale),
			s.do("POST", "/v1/query"+stale, reads(`{"group":"live:1"}`)),
		} {
			if private.header.Get("Cache-Control") != "private, no-store" {
				t.Errorf("reply %d: %v", i, private.header)
			}
		}
		// A cache must not keep counters that new rules hide.
		etag := s.get(group + stale).header.Get("ETag")
		s.setRules(`[{who: anyone, groups: ["live:*"], keys: [views], may: [read]}]`)
		s.get(group+stale, "If-None-Match", etag).ok()
	})
	onSite(t, 1, func(c *server.Config) { c.PublicMaxAge = 0 }, func(t *testing.T, s site) {
		if got := s.get("/v1/groups/live:1/counters" + stale); got.status != http.StatusOK || got.header.Get("Cache-Control") != "private, no-store" {
			t.Errorf("got %d, %v", got.status, got.header)
		}
	})
}
