package httpapi_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/internal/testkit/need"
	"tally/server"
)

// viewer is the client of a live query on a real node, in virtual time.
type viewer struct {
	mu       sync.Mutex
	results  []string
	messages int
	last     string // the type of the newest message
	ended    bool
	leaving  bool
}

// view opens a stream, and waits for its first message.
func view(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, user, body string) *viewer {
	t.Helper()
	v := new(viewer)
	go func() {
		n.StreamQuery(map[string]string{identity.UserHeader: user}, "/v1/query", body, func(m clustertest.Message) bool { return v.take(t, m) })
		v.mu.Lock()
		defer v.mu.Unlock()
		v.ended = true
	}()
	c.WaitFor("the first message", func() bool { return v.count() > 0 || v.hasEnded() })
	return v
}

func (v *viewer) take(t *testing.T, m clustertest.Message) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.last = m.Event; m.Event != "" || v.leaving {
		return !v.leaving
	}
	var data struct {
		Results []json.RawMessage
		Changed map[int]json.RawMessage
	}
	if err := json.Unmarshal([]byte(m.Data), &data); err != nil || (v.messages == 0) != (data.Results != nil) {
		t.Errorf("message %d is %s: %v", v.messages, m.Data, err)
	}
	for _, result := range data.Results {
		v.results = append(v.results, string(result))
	}
	for i, result := range data.Changed {
		v.results[i] = string(result)
	}
	v.messages++
	return true
}

func (v *viewer) count() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.messages
}

func (v *viewer) hasEnded() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.ended
}

// leave ends the stream at its next message.
func (v *viewer) leave(c *clustertest.Cluster) {
	v.mu.Lock()
	v.leaving = true
	v.mu.Unlock()
	c.WaitFor("the end of the stream", v.hasEnded)
}

// shows checks a result after a virtual time.
func (v *viewer) shows(t *testing.T, after time.Duration, index int, want string) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ended || !strings.Contains(v.results[index], want) {
		t.Fatalf("after %v, the results are %s, want %s in part %d; ended: %t", after, v.results, want, index, v.ended)
	}
}

func metricOf(a *api, name string) int {
	a.t.Helper()
	found := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(name) + ` (\d+)$`).FindStringSubmatch(a.get("/metrics").body)
	if found == nil {
		a.t.Fatalf("there is no metric %s", name)
	}
	value, _ := strconv.Atoi(found[1])
	return value
}

func onOneNode(t *testing.T, configure func(*server.Config), scenario func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api)) {
	t.Helper()
	clustertest.Run(t, clustertest.Options{Nodes: 1, Configure: configure}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		scenario(t, c, n, apiOf(t, n))
	})
}

const atOnce = 5 * time.Millisecond

func TestLiveQueryIsPacedAndShared(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api) {
		var parts []string
		for i := range 50 {
			parts = append(parts, fmt.Sprintf(`{"group":"post:%d","keys":["likes"]}`, i))
		}
		var viewers []*viewer
		for range 20 {
			viewers = append(viewers, view(t, c, n, "", reads(parts...)))
		}
		v := viewers[0]
		n.Increase("post:1", "views", 1)
		n.Increase("post:7", "likes", 1)
		if v.shows(t, atOnce, 7, `"counters":{"likes":1}`); v.count() != 2 || metricOf(a, "tally_live_reads_total") != 1 {
			t.Fatalf("%d messages and %d reads for one change", v.count(), metricOf(a, "tally_live_reads_total"))
		}
		// Five posts get 100 likes per second each, at different times.
		for i := range 1500 {
			n.Increase(fmt.Sprint("post:", i%5), "likes", 1)
			time.Sleep(2 * time.Millisecond)
		}
		n.Increase("post:9", "likes", 1)
		v.shows(t, atOnce, 9, `"likes":1}`) // it does not wait for the busy ones
		for _, v := range viewers {
			for i := range 5 {
				v.shows(t, 20*time.Millisecond, i, `"likes":`)
			}
			if v.shows(t, 0, 4, `"likes":300}`); v.count() < 25 || v.count() > 40 {
				t.Errorf("%d messages in three seconds", v.count())
			}
		}
		if got := metricOf(a, "tally_live_reads_total"); got > 5*33 {
			t.Errorf("%d reads of five parts in three seconds", got)
		}
		a.do("DELETE", "/v1/groups/post:9/counters?all=true", "").ok()
		v.shows(t, atOnce, 9, `"counters":{}`)
		for _, v := range viewers {
			v.leave(c)
		}
		c.WaitFor("no queries", func() bool { return metricOf(a, "tally_live_queries") == 0 })
	})
}

func TestPersonalPartsAreSlowerForChangesOfOthers(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api) {
		v := view(t, c, n, "", `{"user":"ann","reads":[{"group":"g"},{"group":"g","contributors":"gifts","users":["ann"]}]}`)
		for range 300 {
			a.do("POST", gifts+"/bob/increase", "").ok()
			time.Sleep(10 * time.Millisecond)
		}
		if v.count() > 5 {
			t.Errorf("%d messages in three seconds", v.count())
		}
		a.do("PUT", gifts+"/ann", `{"value":301,"ttl":"5s"}`).ok()
		v.shows(t, atOnce, 0, `{"gifts":{"value":301,"counter":601,"contributors":2}}`)
		v.shows(t, 0, 1, `[{"user":"ann","value":301,"rank":1}]`)
		a.do("PUT", gifts+"/bob", `{"value":400}`).ok()
		v.shows(t, 1200*time.Millisecond, 1, `"rank":2`)
		v.shows(t, 5*time.Second, 1, `"entries":[]`)
	})
}

func TestLiveRankingIsReadOnlyWhenItChanges(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api) {
		v := view(t, c, n, "", reads(`{"ranking":"busiest","order":"asc"}`, `{"ranking":"busiest","groups":["live:1"]}`))
		v.shows(t, 0, 0, `"code":"ranking_not_found"`)
		n.Set("live:1", "viewers", 5)
		a.do("PUT", busiest, declaration).ok()
		v.shows(t, 2*time.Second, 0, `[{"group":"live:1","value":5,"rank":1}]`)
		time.Sleep(2 * time.Second)
		before := metricOf(a, "tally_live_reads_total")
		for range 30 {
			n.Increase("other", "viewers", 1)
			n.Increase("live:1", "likes", 1)
			time.Sleep(50 * time.Millisecond)
		}
		if more := metricOf(a, "tally_live_reads_total") - before; more > 0 {
			t.Errorf("%d reads for changes of other counters", more)
		}
		n.Set("live:2", "viewers", 9)
		v.shows(t, atOnce, 1, `[{"group":"live:1","value":5,"rank":2}]`)
		a.do("DELETE", busiest, "").ok()
		v.shows(t, time.Second, 0, `"code":"ranking_not_found"`)
	})
}

func TestLiveQueryFollowsASnapshot(t *testing.T) {
	options := clustertest.Options{Configure: func(c *server.Config) { c.SnapshotThreshold, c.TrailingLogs, c.SnapshotInterval = 10, 1, time.Second }}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		behind := c.Others(leader)[0]
		v := view(t, c, behind, "", reads(`{"group":"g"}`))
		c.Isolate(behind)
		c.Reset(leader, behind) // or the pipeline would deliver the entries after the partition
		leader.Set("g", "n", 7)
		for range 100 {
			leader.Increase("other", "n", 1)
			time.Sleep(25 * time.Millisecond)
		}
		c.Heal()
		c.WaitAgree()
		if v.shows(t, time.Second, 0, `"n":7`); metricOf(apiOf(t, behind), "tally_fsm_restores_total") == 0 {
			t.Error("the node got no snapshot")
		}
	})
}

func TestLongPollOfAQuery(t *testing.T) {
	onFollower(t, func(a *api, c *clustertest.Cluster) {
		leader := c.Leader()
		for _, request := range [][3]string{{"POST", "/v1/query", reads(`{"group":"g","keys":["n"]}`, `{"group":""}`)}, {"GET", "/v1/groups/g/counters", ""}} {
			poll := func(on *api, version string) reply {
				return on.do(request[0], request[1]+"?wait=10s&version="+version, request[2], identity.UserHeader, "ann")
			}
			version, start := poll(apiOf(a.t.(*testing.T), leader), "").page().Version, time.Now()
			if got := poll(a, version).page().Version; got != version || time.Since(start) < 10*time.Second {
				a.t.Errorf("got %s for %s after %v", got, version, time.Since(start))
			}
			for i := range int64(30) { // more than the rate limit allows
				go leader.Set("g", "n", i)
				start = time.Now()
				got := poll(a, version)
				if version = got.page().Version; !strings.Contains(got.body, fmt.Sprintf(`{"n":%d}`, i)) || time.Since(start) > time.Second/2 {
					a.t.Fatalf("got %s after %v, want %d", got.body, time.Since(start), i)
				}
			}
		}
	})
}

func TestLiveQueriesAreLimited(t *testing.T) {
	onOneNode(t, func(c *server.Config) { c.MaxWatchers, c.UserWatchersMax = 4, 12 }, func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api) {
		eleven := reads(strings.Repeat(`{"group":"g"},`, 10) + `{"group":"h"}`)
		first := view(t, c, n, "ann", eleven)
		a.do("POST", "/v1/query?wait=0s", reads(`{"ranking":"r","limit":11}`), identity.UserHeader, "ann").problem(counter.TooManyWatchers)
		view(t, c, n, "bob", eleven).shows(t, 0, 10, `"h"`)
		a.do("POST", "/v1/query?wait=0s", reads(`{"group":"g"}`)).problem(counter.TooManyWatchers)
		a.get("/v1/groups/g/watch").ok() // events have a budget of their own
		first.leave(c)
		synctest.Wait()
		view(t, c, n, "ann", eleven).shows(t, 0, 0, `"g"`)
	})
}

func TestLiveQueryFollowsTheRules(t *testing.T) {
	asUser(t, func(t *testing.T, n *clustertest.Node, admin func(method, target, body string), setRules func(string)) {
		setRules(`[{groups: [g], keys: [a, b], may: [read]}, {groups: [g], keys: [a, c], may: [watch]}, {groups: [h], may: [read, watch]}]`)
		admin("PUT", "/v1/groups/g/counters", `{"counters":{"a":1,"b":2,"c":3}}`)
		narrowed, kept := follow(n, "/v1/groups/g/counters"), follow(n, "/v1/groups/h/counters")
		wantMessage(t, narrowed, "", `"counters":{"a":1},`)
		wantMessage(t, kept, "", `"counters":{},`)
		setRules(`[{groups: [g], keys: [b], may: [read, watch]}, {groups: [h], may: [read, watch]}]`)
		if m, open := <-narrowed; open {
			t.Errorf("got %+v, want the end", m)
		}
		admin("PUT", "/v1/groups/h/counters/a", `{"value":1}`)
		wantMessage(t, kept, "", `"counters":{"a":1},`)
		setRules(`[]`)
		wantMessage(t, kept, "error", `"code":"forbidden"`)
	})
}

func TestPresence(t *testing.T) {
	need.Slow(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		near, far := c.Others(leader)[0], c.Others(leader)[1]
		const ttl = 6 * time.Second
		page := reads(`{"group":"live","present":"viewers","ttl":"6s"}`, `{"group":"live"}`)
		tabs := []*viewer{view(t, c, near, "ann", page), view(t, c, near, "ann", page), view(t, c, far, "ann", page)}
		tabs[0].shows(t, 0, 0, `{"group":"live","key":"viewers","user":"ann","ttl":"6s"}`)
		tabs[0].shows(t, 0, 1, `{"viewers":1}`)
		for i := range 100 {
			view(t, c, far, fmt.Sprint("user", i), page)
		}
		tabs[0].shows(t, time.Second, 1, `{"viewers":101}`)
		messages, revision := tabs[0].count(), leader.Machine().AppliedIndex()
		tabs[0].shows(t, 10*ttl, 1, `{"viewers":101}`)
		if entries := leader.Machine().AppliedIndex() - revision; tabs[0].count() != messages || entries > 400 {
			t.Errorf("3,000 renewals took %d entries and %d messages", entries, tabs[0].count()-messages)
		}

		far.Kill()
		tabs[0].shows(t, ttl+time.Second/4, 1, `{"viewers":1}`)
		tabs[1].leave(c)
		tabs[0].shows(t, 2*ttl, 1, `{"viewers":1}`)
		watching := view(t, c, leader, "", reads(`{"group":"live"}`))
		tabs[0].leave(c)
		watching.shows(t, ttl+time.Second/4, 0, `{"viewers":0}`)
		if got := metricOf(apiOf(t, near), "tally_live_presences"); got != 0 {
			t.Errorf("%d presences are left", got)
		}
	})
}

func TestPresenceSurvivesTheLeader(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		v := view(t, c, c.Others(leader)[0], "ann", reads(`{"group":"live","present":"viewers","ttl":"9s"}`, `{"group":"live"}`))
		time.Sleep(2900 * time.Millisecond)
		leader.Kill()
		if v.shows(t, time.Minute, 1, `{"viewers":1}`); v.count() != 1 {
			t.Errorf("the count has changed: %d messages", v.count())
		}
	})
}

func TestRefusedPresence(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api) {
		for i := range counter.GroupCountersMax {
			n.Set("full", fmt.Sprint(i), 1)
		}
		for _, c := range []struct{ parameters, user, part, want string }{
			{"", "ann", `{"group":"g","present":"n","ttl":"5s"}`, "only a live query"},
			{"?wait=0s", "ann", `{"group":"g","present":"n"}`, "needs a duration"},
			{"?wait=0s", "ann", `{"group":"g","present":"n","ttl":"none"}`, "needs a duration"},
			{"?wait=0s", "", `{"group":"g","present":"n","ttl":"5s"}`, "needs the user"},
			{"?wait=0s", "ann", `{"group":"full","present":"n","ttl":"5s"}`, "too_many_counters"},
		} {
			if got := a.do("POST", "/v1/query"+c.parameters, reads(c.part), identity.UserHeader, c.user).results()[0]; !strings.Contains(string(got), c.want) {
				t.Errorf("%+v: got %s", c, got)
			}
		}
		var parts []string
		for i := range 21 {
			parts = append(parts, fmt.Sprintf(`{"group":"g%d","present":"n","ttl":"5s"}`, i))
		}
		v := view(t, c, n, "bob", reads(parts...))
		v.shows(t, 0, 19, `"user":"bob"`)
		v.shows(t, 0, 20, "too_many_watchers")
		if got := n.Machine().Read("g", nil); len(got.Counters) > 0 {
			t.Errorf("a refused part has set %v", got.Counters)
		}
	})
}

func TestPresenceTakesTheTTLOfTheRule(t *testing.T) {
	asUser(t, func(t *testing.T, n *clustertest.Node, _ func(method, target, body string), setRules func(string)) {
		setRules(`[{groups: [g], keys: [viewers], may: [read, contribute], max: 1, ttl: 7s}]`)
		got := n.Do("POST", "/v1/query?wait=0s", reads(`{"group":"g","present":"viewers","ttl":"1h"}`, `{"group":"g","present":"viewers","user":"bob"}`))
		if !regexp.MustCompile(`"user":"ann","ttl":"7s"},{"error":.*only its own`).Match(got.Body) {
			t.Errorf("got %s", got.Body)
		}
	})
}

func TestStreamsEndOnANodeThatIsCutOff(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Others(c.WaitLeader())[0]
		v, stale := view(t, c, n, "", reads(`{"group":"g"}`)), follow(n, "/v1/groups/g/counters?consistency=stale")
		wantMessage(t, stale, "", `"counters":{}`)
		c.Isolate(n)
		v.shows(t, 3*time.Second, 0, `"counters":{}`)
		if time.Sleep(4 * time.Second); !v.hasEnded() {
			t.Error("the stream is still open")
		}
		c.Heal()
		c.WaitLeader().Set("g", "n", 1)
		wantMessage(t, stale, "", `"counters":{"n":1}`)
	})
}

func TestPresenceInAFullState(t *testing.T) {
	const room = 1 << 20
	onOneNode(t, func(c *server.Config) { c.StateBytesMax = room }, func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api) {
		page := reads(`{"group":"live","present":"viewers","ttl":"3s"}`, `{"group":"live"}`)
		var v *viewer
		for i := range 9 {
			v = view(t, c, n, fmt.Sprint("user", i), page)
		}
		for i := 0; n.Machine().Bytes() < room*92/100; i++ { // the rest is for services
			var operations []string
			for k := range 100 {
				operations = append(operations, fmt.Sprintf(`{"op":"set","group":"%0100d","counters":{"n":1}}`, 100*i+k))
			}
			if got := n.Do("POST", "/v1/batch", `{"operations":[`+strings.Join(operations, ",")+`]}`); !got.OK() {
				t.Fatal(got)
			}
		}
		a.do("DELETE", "/v1/groups/live/counters/viewers/contributions/user3", "").ok()
		v.shows(t, 10*time.Second, 1, `{"viewers":8}`)
		late := view(t, c, n, "late", page)
		late.shows(t, 0, 0, "state_full")
		for n.Machine().Bytes() > room/2 {
			a.do("DELETE", "/v1/groups?prefix=0", "").ok()
		}
		late.shows(t, 3*time.Second, 1, `{"viewers":10}`)
		late.shows(t, 10*time.Second, 0, `"user":"late"`)
	})
}

func TestPresenceOverTheRateLimitChangesNothing(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, _ *clustertest.Cluster, n *clustertest.Node, a *api) {
		ask := func(group string) reply {
			return a.do("POST", "/v1/query?wait=0s", reads(`{"group":"`+group+`","present":"n","ttl":"9s"}`), identity.UserHeader, "ann")
		}
		for range 20 {
			ask("g").ok()
		}
		if ask("h").problem(counter.RateLimited); len(n.Machine().Read("h", nil).Counters) > 0 {
			t.Error("the user is present")
		}
	})
}
