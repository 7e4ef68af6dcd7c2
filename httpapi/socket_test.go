package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/manual"
	"tally/server"
)

func queryMessage(id int, parts ...string) string {
	return fmt.Sprintf(`{"type":"query","id":%d,"body":%s}`, id, reads(parts...))
}

// watchMessage watches one group, from a cursor unless that is "".
func watchMessage(id int, group, cursor string) string {
	if cursor != "" {
		cursor = `,"cursor":` + quoted(cursor)
	}
	return fmt.Sprintf(`{"type":"watch","id":%d,"body":{"groups":[{"group":%q}]%s}}`, id, group, cursor)
}

func endMessage(id int) string { return fmt.Sprintf(`{"type":"end","id":%d}`, id) }

const (
	groupG            = `{"group":"g"}`
	openSockets       = "tally_http_sockets_open"
	openSubscriptions = `tally_http_watches_open{form="socket"}`
)

// onPipes runs a scenario in virtual time, on the backend in memory.
func onPipes(t *testing.T, scenario func(t *testing.T, a *api, p port), adjust ...func(*httpapi.Config)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t, adjust...)
		scenario(t, a, pipePort(t, a.handler, 0))
	})
}

func wantMetric(a *api, name string, want int) {
	a.t.Helper()
	synctest.Wait()
	if got := metricOf(a, name); got != want {
		a.t.Errorf("%s is %d, want %d", name, got, want)
	}
}

func TestSocketAsInTheManual(t *testing.T) {
	playConversation(t, "A conversation", nil)
	playConversation(t, "Requests", func(c *server.Config) { c.SocketRequests = true })
}

func playConversation(t *testing.T, heading string, configure func(*server.Config)) {
	conversation := strings.TrimSpace(manual.Blocks(t, "../docs/reference/websocket.md", heading, "socket")[0])
	varying := regexp.MustCompile(`("revision"|"modRevision"|"cursor"|cluster"):("[^"]+"|[1-9][0-9]*)`)
	onOneNode(t, configure, func(t *testing.T, _ *clustertest.Cluster, n *clustertest.Node, a *api) {
		c := pipePort(t, a.handler, 0).connect()
		ms := time.Now().UnixMilli()
		withFreshKey := strings.Replace(conversation, "01a205d2-27e1", fmt.Sprintf("%08x-%04x", ms>>16, ms&0xffff), 1)
		for line := range strings.SplitSeq(withFreshKey, "\n") {
			if strings.Contains(line, `"changed"`) {
				n.Increase("post:1", "likes", 1)
			}
			if sent, ok := strings.CutPrefix(line, "> "); ok {
				c.send(sent)
			} else if got := "< " + c.next().text; varying.ReplaceAllString(got, "$1:_") != varying.ReplaceAllString(line, "$1:_") {
				t.Errorf("got  %s\nwant %s", got, line)
			}
		}
	})
}

func TestSubscriptionsComeAndGo(t *testing.T) {
	onPipes(t, func(_ *testing.T, a *api, p port) {
		p.url += "?int64=string"
		c := p.open("")
		c.send(queryMessage(1, groupG))
		c.want(`"id":1`, `"results":[`)
		c.send(watchMessage(2, "h", ""))
		c.want(`"id":2`, `"type":"reset"`)
		a.increase("g", "n")
		c.want(`"id":1`, `"changed":{"0":`, `"n":"1"`)
		a.increase("h", "n")
		c.want(`"id":2`, `"type":"increase"`, `"value":"1"`)
		wantMetric(a, openSubscriptions, 2)

		c.send(endMessage(1))
		c.send(endMessage(7)) // the node may have ended a subscription first
		wantMetric(a, "tally_live_queries", 0)
		a.increase("g", "n")
		a.increase("h", "n")
		c.want(`"id":2`, `"value":"2"`)

		_ = c.conn.Close(websocket.StatusNormalClosure, "")
		for _, name := range []string{openSockets, openSubscriptions, "tally_watch_watchers"} {
			wantMetric(a, name, 0)
		}
	})
}

func TestSocketLeavesANodeThatIsCutOff(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		leader := cluster.WaitLeader()
		followers := cluster.Others(leader)
		c := pipePort(t, followers[0].Process().Handler(), 0).open("")
		c.send(queryMessage(1, groupG))
		c.want(`"id":1`)
		c.send(watchMessage(2, "g", ""))
		var reply struct{ Cursor string }
		if err := json.Unmarshal(c.want(`"id":2`).Data, &reply); err != nil {
			t.Fatal(err)
		}
		cluster.Isolate(followers[0])
		leader.Increase("g", "n", 5)
		began := time.Now()
		if first, second := c.want(`"no_leader"`), c.want(`"no_leader"`); first.ID+second.ID != 3 || time.Since(began) > 10*time.Second {
			t.Errorf("got %s and %s after %v", first.text, second.text, time.Since(began))
		}
		c = pipePort(t, followers[1].Process().Handler(), 0).open("")
		c.send(watchMessage(1, "g", reply.Cursor))
		c.want(`"events":[{"revision":`, `"delta":5`)
	})
}

func TestSocketEndsWhenTheNodeStops(t *testing.T) {
	for _, subscribe := range []string{queryMessage(1, groupG), watchMessage(1, "g", "")} {
		onPipes(t, func(_ *testing.T, a *api, p port) {
			c := p.open("")
			c.send(subscribe)
			c.want(`"id":1`)
			a.hub.Close()
			c.wantError(0, counter.ShuttingDown)
			c.wantClose(websocket.StatusGoingAway)
		})
	}
}

func TestSocketRenewsItsToken(t *testing.T) {
	onPipes(t, func(t *testing.T, a *api, p port) {
		token := func() string { return mint(t, "ann", identity.RoleUser, time.Now().Add(time.Minute)) }
		c := p.open(token())
		c.send(queryMessage(1, groupG))
		c.want(`"id":1`)
		c.send(watchMessage(2, "h", ""))
		c.want(`"id":2`)
		for i := 1; i <= 30; i++ {
			time.Sleep(7 * time.Second)
			c.auth(token())
			c.want(`"ready"`)
			a.backend.mustIncrease(t, "g", "n")
			c.want(`"id":1`, fmt.Sprintf(`"n":%d`, i))
			a.backend.mustIncrease(t, "h", "n")
			c.want(`"id":2`, fmt.Sprintf(`"value":%d`, i))
		}
		renewed := time.Now()
		c.wantError(0, counter.Unauthenticated)
		if time.Since(renewed).Round(2*time.Second) != time.Minute {
			t.Errorf("the socket ended %v after its last token", time.Since(renewed))
		}
		c.wantClose(websocket.StatusPolicyViolation)
	}, withTokens(t))
}

func TestNewTokenCanAllowLess(t *testing.T) {
	for _, subscribe := range []string{queryMessage(1, groupG), watchMessage(1, "g", "")} {
		for name, next := range map[string]func(t *testing.T) string{
			"other groups": func(t *testing.T) string { return restricted(t, []string{"h"}, nil) },
			"other verbs":  func(t *testing.T) string { return restricted(t, nil, []identity.Verb{identity.Read}) },
			"another user": func(t *testing.T) string { return mint(t, "bob", identity.RoleService, time.Now().Add(time.Hour)) },
			"another role": func(t *testing.T) string { return mint(t, "ann", identity.RoleUser, time.Now().Add(time.Hour)) },
		} {
			t.Run(name, func(t *testing.T) {
				onPipes(t, func(t *testing.T, a *api, p port) {
					c := p.open(restricted(t, []string{"g", "h"}, nil))
					c.send(subscribe)
					c.want(`"id":1`)
					c.auth(next(t))
					synctest.Wait()
					a.backend.mustIncrease(t, "g", "secret")
					if both := c.next().text + c.next().text; !strings.Contains(both, `"ready"`) || !strings.Contains(both, `"type":"error","id":1,"retryAfter"`) {
						t.Errorf("got %s", both)
					}
					c.wantClose(websocket.StatusNormalClosure) // it is idle
				}, withTokens(t))
			})
		}
	}
}

func TestSocketEndsWhenItsTokenIsNoLongerAccepted(t *testing.T) {
	for _, subscribe := range []string{queryMessage(1, groupG), watchMessage(1, "g", ""), ""} {
		removed := make(chan struct{})
		removable := func(c *httpapi.Config) {
			c.Authenticate = func(header http.Header) (identity.Principal, error) {
				select {
				case <-removed:
					return identity.Principal{}, counter.Errorf(counter.Unauthenticated, "no key")
				default:
					return identity.None(header)
				}
			}
		}
		onPipes(t, func(t *testing.T, a *api, p port) {
			c, within := p.open(""), 10*time.Second
			if subscribe != "" {
				c.send(subscribe)
				c.want(`"id":1`)
				within = atOnce
			}
			close(removed)
			began := time.Now()
			a.service.KeysChanged()
			c.wantError(0, counter.Unauthenticated)
			if time.Since(began) > within {
				t.Errorf("%q ended after %v", subscribe, time.Since(began))
			}
		}, removable)
	}
}

func TestSocketNeedsAToken(t *testing.T) {
	onPipes(t, func(t *testing.T, a *api, p port) {
		expired := mint(t, "ann", identity.RoleUser, time.Now().Add(time.Minute))
		time.Sleep(time.Hour)
		for _, authorization := range []string{"", "wrong", expired} {
			c := p.connect()
			c.auth(authorization)
			c.wantError(0, counter.Unauthenticated)
			c.wantClose(websocket.StatusPolicyViolation)
		}
		valid := mint(t, "ann", identity.RoleUser, time.Now().Add(time.Hour))
		c, _ := p.handshake("Authorization", valid)
		c.auth("")
		c.want(`"ready"`)
		a.get("/v1/socket?token=" + valid[len("Bearer "):]).problem(counter.InvalidRequest)
	}, withTokens(t))
}

func TestSocketChecksTheOrigin(t *testing.T) {
	onPipes(t, func(t *testing.T, a *api, p port) {
		for origin, want := range map[string]int{
			"https://example.org": 101, "http://localhost": 101, "https://example.org.evil.test": 403, "http://localhost:81": 403, "null": 403,
		} {
			if _, got := p.handshake("Origin", origin); got != want {
				t.Errorf("%s got %d, want %d", origin, got, want)
			}
		}
		if got := a.get("/v1/socket").problem(counter.InvalidRequest); got.Param != "Upgrade" {
			t.Errorf("a request without an upgrade got %+v", got)
		}
	}, func(c *httpapi.Config) { c.CORSOrigins = []string{"https://example.org"} })
}

func TestRulesApplyToSockets(t *testing.T) {
	onSite(t, 1, func(c *server.Config) { c.AddressStreamsMax = 2 }, func(t *testing.T, s site) {
		s.setRules(`[{groups: ["live:*"], who: anyone, may: [read, watch]}]`)
		c := pipePort(t, s.handler, 0).open("")
		c.send(watchMessage(1, "private", ""))
		if m := c.wantError(1, counter.Unauthenticated); m.Error.Operation == nil {
			t.Errorf("%s names no group", m.text)
		}
		c.send(queryMessage(2, `{"group":"live:1"}`, `{"group":"private"}`))
		c.want(`"id":2`, `"counters":{}},{"error":`)
		c.send(watchMessage(3, "live:1", ""))
		c.want(`"id":3`, `"reset"`)
		c.send(queryMessage(4, `{"group":"live:2"}`))
		c.wantError(4, counter.TooManyWatchers)

		s.setRules(`[{groups: ["other:*"], who: anyone, may: [read, watch]}]`)
		s.admin("PUT", "/v1/groups/live:1/counters/likes", `{"value":1}`)
		if first, second := c.want(`"retryAfter"`), c.want(`"retryAfter"`); first.ID+second.ID != 5 {
			t.Errorf("got %s and %s", first.text, second.text)
		}
		c.send(watchMessage(5, "live:1", ""))
		c.wantError(5, counter.Unauthenticated)
		c.auth("wrong")
		if c.wantError(0, counter.Unauthenticated).Cluster == "" {
			t.Error("the refusal of a token does not name the cluster")
		}
	})
}

func TestScrollingIsPacedAndNotCounted(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, _ *clustertest.Cluster, _ *clustertest.Node, a *api) {
		p := pipePort(t, a.handler, 0)
		open := func() *socketClient {
			c := p.connect()
			c.send(`{"type":"auth","user":"ann"}`)
			c.want(`"ready"`)
			return c
		}
		began, tabs := time.Now(), []*socketClient{open(), open()}
		for id := 1; id <= 350; id++ {
			c := tabs[id%2]
			if id%3 == 0 {
				c.send(watchMessage(id, "g", ""))
			} else {
				c.send(queryMessage(id, groupG))
			}
			c.want(`"type":"data"`)
			c.send(endMessage(id))
			if took := time.Since(began); id == 250 && took > 500*time.Millisecond || id == 350 && took.Round(time.Second) != 2*time.Second {
				t.Errorf("%d subscriptions took %v", id, took)
			}
		}
		if got := a.get("/v1/groups/g/counters", identity.UserHeader, "ann").header.Get("RateLimit"); !strings.Contains(got, "r=19;") {
			t.Errorf("the rate limit is %s", got)
		}
		// Each of these waits 200 ms longer than the one before.
		for id := 1; id <= 16; id++ {
			tabs[0].send(queryMessage(1000+id, strings.Repeat(groupG+",", 99)+groupG))
			synctest.Wait()
		}
		tabs[0].wantError(1016, counter.RateLimited)
	})
}

func TestSocketKeepsAViewerPresent(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, _ *clustertest.Cluster, _ *clustertest.Node, a *api) {
		c := pipePort(t, a.handler, 0).open("")
		c.send(queryMessage(1, groupG))
		c.want(`"counters":{}`)
		c.send(queryMessage(2, `{"group":"g","present":"viewers","user":"ann","ttl":"3s"}`))
		if both := c.next().text + c.next().text; !strings.Contains(both, `"viewers":1`) {
			t.Fatalf("got %s", both)
		}
		time.Sleep(7 * time.Second)
		a.get("/v1/groups/g/counters/viewers").has(200, 1)
		c.send(endMessage(2))
		for !strings.Contains(c.want(`"id":1`).text, `"viewers":0`) {
		}
	})
}

func TestOverviewCountsViewers(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, cluster *clustertest.Cluster, n *clustertest.Node, a *api) {
		c := pipePort(t, a.handler, 0).open("")
		for id := 1; id <= 3; id++ {
			c.send(queryMessage(id, groupG))
			c.want(`"results"`)
		}
		view(t, cluster, n, "", reads(groupG))
		if got := a.get("/v1/cluster/overview").body; !strings.Contains(got, `"viewers":2,`) {
			t.Errorf("got %s, want a socket and a stream", got)
		}
	})
}
