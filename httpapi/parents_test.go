package httpapi_test

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

const (
	comments   = "/v1/rankings/comments"
	eachThread = `{"prefix":"comment:*:","key":"score"}`
)

func TestRankingOfParents(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api) {
		for group, score := range map[string]int64{"comment:4:a": 0, "comment:4:b": -2, "comment:4:b:1": 3, "comment:42:a": 9, "comment:4": 7} {
			n.Set(group, "score", score)
		}
		a.do("PUT", comments, eachThread).like(`{"name":"comments","prefix":"comment:*:","key":"score"}`)
		waitRankings(c)
		a.get("/v1/rankings").like(`{"rankings":[{"name":"comments","prefix":"comment:*:","key":"score","ready":true,"count":4}]}`)

		const thread, head = comments + "?prefix=comment:4:", `{"name":"comments","prefix":"comment:4:","key":"score","revision":_,"count":3,"entries":`
		first := a.get(thread + "&limit=2")
		first.like(head + `[{"group":"comment:4:b:1","value":3,"rank":1},{"group":"comment:4:a","value":0,"rank":2}],"next":_}`)
		a.get(thread + "&cursor=" + first.page().Next).like(head + `[{"group":"comment:4:b","value":-2,"rank":3}]}`)
		a.get(thread + "&around=comment:42:a").like(head + `[]}`)
		a.do("POST", "/v1/query", reads(`{"ranking":"comments","prefix":"comment:4:","groups":["comment:4:a","comment:42:a"]}`)).
			like(`{"revision":_,"results":[` + head + `[{"group":"comment:4:a","value":0,"rank":2}]}]}`)

		a.get(comments).problem(counter.InvalidRequest)
		for _, prefix := range []string{"", "comment:", "comment:4", "comment:4:b:", "post:4:", "comment:\n:"} {
			a.get(comments + "?prefix=" + url.QueryEscape(prefix)).problem(counter.InvalidRequest)
		}
		a.do("POST", "/v1/query", reads(`{"ranking":"comments","prefix":""}`)).problem(counter.InvalidRequest)
		a.do("PUT", busiest, declaration).ok()
		a.get(busiest + "?prefix=live:").problem(counter.InvalidRequest)
		for _, prefix := range []string{"c:*", "c:*x", "c:*::", "c:*:*:", "c*:a:", "c:**", "c:*é"} {
			a.do("PUT", comments, `{"prefix":"`+prefix+`","key":"score"}`).problem(counter.InvalidRequest)
		}
	})
}

func TestLiveParentIsReadOnlyWhenItChanges(t *testing.T) {
	onOneNode(t, nil, func(t *testing.T, c *clustertest.Cluster, n *clustertest.Node, a *api) {
		const thread = `{"ranking":"comments","prefix":"comment:4:"`
		v := view(t, c, n, "", reads(thread+`}`, thread+`,"groups":["comment:4:a"]}`, `{"ranking":"comments","prefix":"comment:5:"}`))
		v.shows(t, 0, 0, `"code":"ranking_not_found"`)
		n.Set("comment:4:a", "score", 5)
		time.Sleep(2 * time.Second)
		a.do("PUT", comments, eachThread).ok()
		v.shows(t, 2*time.Second, 0, `[{"group":"comment:4:a","value":5,"rank":1}]`)
		v.shows(t, 0, 2, `"entries":[]`)

		before := metricOf(a, "tally_live_reads_total")
		for range 30 {
			n.Increase("comment:42:a", "score", 1)
			time.Sleep(50 * time.Millisecond)
		}
		if more := metricOf(a, "tally_live_reads_total") - before; more > 0 {
			t.Errorf("%d reads for votes in another thread", more)
		}

		a.do("PUT", "/v1/groups/comment:4:b/counters/score", `{"value":9,"ttl":"3s"}`).ok()
		v.shows(t, atOnce, 0, `"count":2`)
		v.shows(t, 0, 1, `[{"group":"comment:4:a","value":5,"rank":2}]`)
		v.shows(t, 6*time.Second, 1, `[{"group":"comment:4:a","value":5,"rank":1}]`)
		a.do("DELETE", "/v1/groups?prefix=comment:4:", "").ok()
		v.shows(t, time.Second, 0, `"entries":[]`)
		a.do("DELETE", comments, "").ok()
		v.shows(t, time.Second, 0, `"code":"ranking_not_found"`)
	})
}

func TestRuleForOwnParent(t *testing.T) {
	asUser(t, func(t *testing.T, n *clustertest.Node, admin func(method, target, body string), setRules func(string)) {
		admin("PUT", "/v1/rankings/inbox", `{"prefix":"inbox:*:","key":"unread"}`)
		admin("PUT", "/v1/groups/inbox:ann:1/counters/unread", `{"value":1}`)
		admin("PUT", "/v1/groups/inbox:bob:1/counters/unread", `{"value":1}`)
		setRules(`[{groups: ["inbox:{sub}:*"], may: [read, watch]}]`)
		a, ann := apiOf(t, n), []string{"Authorization", mint(t, "ann", identity.RoleUser, time.Now().Add(time.Hour))}
		for parent, want := range map[string]string{"inbox:ann:": `"group":"inbox:ann:1"`, "inbox:bob:": `"code":"forbidden"`, "inbox:": `"code":"invalid_request"`} {
			part := reads(`{"ranking":"inbox","prefix":"` + parent + `"}`)
			for _, got := range []reply{a.get("/v1/rankings/inbox?prefix="+parent, ann...), a.do("POST", "/v1/query", part, ann...), a.do("POST", "/v1/query?wait=0s", part, ann...)} {
				if !strings.Contains(got.body, want) || strings.Contains(got.body, "inbox:bob:1") || strings.Contains(got.body, "inbox:*") {
					t.Errorf("%s: got %s, want %s", parent, got.body, want)
				}
			}
		}
	})
}

func TestListOfRankingsNeedsAllParents(t *testing.T) {
	onSite(t, 1, func(*server.Config) {}, func(t *testing.T, s site) {
		s.admin("PUT", comments, eachThread)
		for prefix, listed := range map[string]bool{"comment:": true, "comment:4:": false} {
			if got := s.get("/v1/rankings", "Authorization", tenant(t, prefix)); strings.Contains(got.body, "comments") != listed {
				t.Errorf("a token for %s* gets %s", prefix, got.body)
			}
		}
	})
}
