package httpapi_test

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

const (
	busiest     = "/v1/rankings/busiest"
	declaration = `{"prefix":"live:","key":"viewers"}`
)

func TestRankingOfGroups(t *testing.T) {
	onFollower(t, func(a *api, c *clustertest.Cluster) {
		a.get(busiest).problem(counter.RankingNotFound)
		a.get(busiest + "?wait=1s").problem(counter.RankingNotFound)
		for _, group := range []string{"live:b", "live:a", "live:c", "other"} {
			a.do("PUT", "/v1/groups/"+group+"/counters/viewers", fmt.Sprintf(`{"value":%d}`, math.MaxInt64)).ok()
		}
		a.do("PUT", "/v1/groups/live:c/counters/viewers", `{"value":2}`).ok()
		a.do("PUT", busiest, declaration).like(`{"name":"busiest","prefix":"live:","key":"viewers"}`)
		waitRankings(c)
		a.get("/v1/rankings").like(`{"rankings":[{"name":"busiest","prefix":"live:","key":"viewers","ready":true,"count":3}]}`)

		const head = `{"name":"busiest","prefix":"live:","key":"viewers","revision":_,"count":3,`
		first := a.get(busiest + "?limit=2&int64=string")
		first.like(head + `"sum":"18446744073709551616","entries":[{"group":"live:b","value":"9223372036854775807","rank":1},` +
			`{"group":"live:a","value":"9223372036854775807","rank":1}],"next":_}`)
		a.get(busiest + "?cursor=" + first.page().Next).like(head + `"sum":18446744073709551616,"entries":[{"group":"live:c","value":2,"rank":3}]}`)
		a.get(busiest + "?order=asc&limit=1&around=live:c&consistency=stale").like(head + `"sum":18446744073709551616,"entries":[{"group":"live:c","value":2,"rank":1}],"next":_}`)
		a.get(busiest + "?around=other").like(head + `"sum":18446744073709551616,"entries":[]}`)

		for i := range counter.RankingsMax - 1 {
			a.do("PUT", fmt.Sprint(busiest, i), declaration).ok()
		}
		a.do("PUT", busiest+"-more", declaration).problem(counter.TooManyRankings)
		for range 2 {
			a.do("DELETE", busiest, "").like(`{"name":"busiest"}`)
		}
		a.get(busiest).problem(counter.RankingNotFound)
	})
}

// A long poll gets each change of the top, on any node, and no change below it.
func TestLongPollOfContributors(t *testing.T) {
	onFollower(t, func(a *api, c *clustertest.Cluster) {
		leader := apiOf(a.t.(*testing.T), c.Leader())
		const top = gifts + "?limit=1&wait=10s&version="
		leader.do("PUT", gifts+"/ann", `{"value":5}`).ok()
		leader.do("PUT", gifts+"/bob", `{"value":1}`).ok()
		version := a.get(top).page().Version
		if other := leader.get(top).page().Version; other != version {
			a.t.Errorf("the versions of two nodes are %s and %s", version, other)
		}

		polled, start := make(chan page), time.Now()
		go func() { polled <- a.get(top + version).page() }()
		synctest.Wait()
		leader.do("PUT", gifts+"/bob", `{"value":2}`).ok()
		if got := <-polled; got.Version != version || time.Since(start) < 10*time.Second {
			a.t.Errorf("after %v: %+v", time.Since(start), got)
		}

		go func() { polled <- a.get(top + version).page() }()
		synctest.Wait()
		start = time.Now()
		leader.do("PUT", gifts+"/bob", `{"value":6}`).ok()
		if got := <-polled; string(got.Entries) != `[{"user":"bob","value":6,"rank":1}]` || time.Since(start) > time.Second {
			a.t.Errorf("after %v: %s", time.Since(start), got.Entries)
		}
	})
}

// follow opens a stream. Its messages, except those of progress, arrive until it ends.
func follow(n *clustertest.Node, path string) <-chan clustertest.Message {
	messages := make(chan clustertest.Message, 100)
	go func() {
		defer close(messages)
		n.Stream(path, "", func(m clustertest.Message) bool {
			if m.Event != "progress" {
				messages <- m
			}
			return true
		})
	}()
	return messages
}

// wantMessage checks the next message of a stream. The event "" means that the stream has ended.
func wantMessage(t testing.TB, messages <-chan clustertest.Message, event, part string) {
	t.Helper()
	select {
	case m := <-messages:
		if m.Event != event || !strings.Contains(m.Data, part) {
			t.Fatalf("got %+v, want %q with %s", m, event, part)
		}
	case <-time.After(time.Minute):
		t.Fatalf("no message %q with %s", event, part)
	}
}

// The node is behind, and another watcher has made it keep an old page.
func TestFirstPageHasWhatWasAcknowledged(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		behind := c.Others(leader)[0]
		wantMessage(t, follow(behind, gifts), "ranking", `"count":0`)
		c.Delay(leader, behind, 100*time.Millisecond)
		apiOf(t, leader).do("PUT", gifts+"/ann", `{"value":5}`).ok()
		wantMessage(t, follow(behind, gifts+"?consistency=stale"), "ranking", `"count":0`)
		wantMessage(t, follow(behind, gifts), "ranking", `"count":1`)
	})
}

func TestStreamOfRanking(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		a, stopping, removed := apiOf(t, leader), c.Others(leader)[0], c.Others(leader)[1]
		a.do("PUT", busiest, declaration).ok()
		waitRankings(c)
		messages := follow(stopping, busiest)
		wantMessage(t, messages, "ranking", `"count":0,"sum":0,"entries":[],"version":`)
		a.do("PUT", "/v1/groups/live:a/counters/viewers/contributions/ann", `{"value":1,"ttl":"30s"}`).ok()
		wantMessage(t, messages, "ranking", `"entries":[{"group":"live:a","value":1,"rank":1}]`)
		wantMessage(t, messages, "ranking", `"entries":[{"group":"live:a","value":0,"rank":1}]`)
		a.do("PUT", busiest, `{"prefix":"live:","key":"likes"}`).ok()
		wantMessage(t, messages, "ranking", `"key":"likes"`)
		a.do("DELETE", busiest, "").ok()
		wantMessage(t, messages, "error", `"code":"ranking_not_found"`)
		wantMessage(t, messages, "", "")

		for _, n := range []*clustertest.Node{removed, stopping} {
			messages, polled, b := follow(n, gifts), make(chan reply), apiOf(t, n)
			wantMessage(t, messages, "ranking", "")
			version := b.get(gifts + "?wait=0s").page().Version
			go func() { polled <- b.get(gifts + "?wait=5m&consistency=stale&version=" + version) }()
			time.Sleep(time.Second) // until the poll has its page
			if n == removed {
				a.do("DELETE", "/v1/cluster/members/"+n.ID, "").ok()
			} else if err := n.Close(); err != nil {
				t.Fatal(err)
			}
			wantMessage(t, messages, "", "")
			if got := <-polled; got.page().Version != version || got.header.Get("Connection") != "close" {
				t.Errorf("the long poll got %v %s", got.header, got.body)
			}
		}
	})
}

// asUser runs a scenario on a node with rules, to which requests send ann's token. It is valid for
// half a minute.
func asUser(t *testing.T, scenario func(t *testing.T, n *clustertest.Node, admin func(method, target, body string), setRules func(string))) {
	t.Helper()
	rules := filepath.Join(t.TempDir(), "rules.yaml")
	write := func(text string) {
		if err := os.WriteFile(rules, []byte(text), 0o600); err != nil {
			t.Error(err)
		}
	}
	write(`[{groups: ["live:*", g], may: [read, watch, contributors]}]`)
	token, err := identity.Mint(tokenKey(t), identity.Claims{User: "ann", Issued: virtualDay, Expires: virtualDay.Add(30 * time.Second)})
	if err != nil {
		t.Fatal(err)
	}
	authorization := kindsOfCallers(t)["admin"].authorization
	options := clustertest.Options{Nodes: 1, Header: map[string]string{"Authorization": authorization}, Configure: func(c *server.Config) {
		c.Identity, c.JWTSecretFile, c.UserRulesFile, c.UserWatchersMax = server.IdentityJWT, secretFile(t), rules, 3
	}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		admin := func(method, target, body string) {
			apiOf(t, n).do(method, target, body, "Authorization", authorization).ok()
			waitBuilt(c, n)
		}
		admin("PUT", busiest, declaration)
		options.Header["Authorization"] = "Bearer " + token
		scenario(t, n, admin, func(text string) {
			if write(text); n.Process().Reload() != nil {
				t.Fatalf("the rules %s are refused", text)
			}
		})
	})
}

func TestWatchOfRankingEndsWithThePermission(t *testing.T) {
	asUser(t, func(t *testing.T, n *clustertest.Node, admin func(method, target, body string), setRules func(string)) {
		open := func(path string) <-chan clustertest.Message {
			messages := follow(n, path)
			wantMessage(t, messages, "ranking", "")
			return messages
		}
		groups, givers := open(busiest), open(gifts)
		admin("PUT", busiest, `{"prefix":"","key":"viewers"}`)
		wantMessage(t, groups, "error", `"code":"forbidden"`)
		wantMessage(t, groups, "", "")

		admin("PUT", busiest, declaration)
		groups = open(busiest)
		setRules(`[{groups: ["live:*", g], may: [read, watch]}]`)
		wantMessage(t, givers, "error", `"code":"forbidden"`)
		wantMessage(t, groups, "expired", `"code":"unauthenticated"`)
		if late := time.Since(virtualDay) - 30*time.Second; late != 0 {
			t.Errorf("the stream ended %v after its token", late)
		}
	})
}

func TestWatchOfRankingCountsTowardsTheLimits(t *testing.T) {
	asUser(t, func(t *testing.T, n *clustertest.Node, _ func(method, target, body string), _ func(string)) {
		want := func(target string, code counter.Code) clustertest.Reply {
			t.Helper()
			got := n.Do("GET", target, "")
			if got.Code != code {
				t.Fatalf("%s: got %v, want %q", target, got, code)
			}
			return got
		}
		wantMessage(t, follow(n, busiest+"?limit=11"), "ranking", "")
		want(gifts+"?wait=0s&limit=11", counter.TooManyWatchers)
		want("/v1/rankings/none?wait=0s", counter.RankingNotFound) // gives its share back
		var version string
		for range 18 {
			version = parsePage(t, string(want(gifts+"?wait=0s", "").Body)).Version
		}
		want(gifts+"?wait=1s", counter.RateLimited)
		want(gifts+"?wait=0s&version="+version, counter.RateLimited)
		want(gifts+"?wait=1ms&version="+version, "")
	})
}

// The console and alerts show these durations as the latency of requests.
func TestWatchOfRankingHasNoDuration(t *testing.T) {
	onFollower(t, func(a *api, _ *clustertest.Cluster) {
		a.get(gifts).ok()
		a.get(gifts + "?wait=0s").ok()
		if metrics := a.get("/metrics").body; !strings.Contains(metrics, `tally_http_request_seconds_count{route="listContributors"} 1`+"\n") {
			t.Error("want the duration of the read, and not that of the watch")
		}
	})
}
