package httpapi_test

import (
	"fmt"
	"math"
	"net/url"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/internal/access/service"
	"tally/internal/events/watch"
	"tally/internal/testkit/backendtest"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// likeOfBob is a history with one change, a minute ago.
type likeOfBob struct{ backendtest.QuietHistory }

func (likeOfBob) Seek(time.Time) (uint64, error) { return 0, nil }

func (likeOfBob) Read(uint64, string) ([]counter.Event, uint64, error) {
	at := time.Now().Add(-time.Minute).UnixMilli()
	return []counter.Event{{Revision: 1, TimeMs: at, Kind: counter.Increase, Group: "g", Key: "likes", Value: 1, Delta: 1, User: "bob", Contributor: "bob", HasContribution: true, Contribution: 1}}, math.MaxUint64, nil
}

// newAPIWithHistory is like newAPI, with the history likeOfBob.
func newAPIWithHistory(t *testing.T, adjust ...func(*httpapi.Config)) *api {
	hub := watch.Open(watch.Config{Encode: httpapi.EncodeEvents, History: likeOfBob{}})
	t.Cleanup(hub.Close)
	a := newAPIWith(t, service.Config{Hub: hub}, adjust...)
	hub.Restored(a.backend.machine.AppliedIndex())
	a.backend.publisher = hub
	return a
}

func TestTimeline(t *testing.T) {
	onFollower(t, func(a *api, _ *clustertest.Cluster) {
		const path = "/v1/groups/live/timeline?since=2000-01-01T00:01:00Z&step=10s"
		write := func(second int, operations string) {
			time.Sleep(time.Until(time.Date(2000, 1, 1, 0, 1, second, 0, time.UTC)))
			a.do("POST", "/v1/batch", `{"operations":[`+operations+`]}`, identity.UserHeader, "ann").ok()
		}
		write(-1, `{"op":"set","group":"live","counters":{"viewers":30,"quiet":7}}`)
		write(1, `{"op":"increase","group":"live","counters":{"viewers":11}}`)
		write(2, `{"op":"increase","group":"live","counters":{"viewers":100}},{"op":"decrease","group":"live","counters":{"viewers":103}}`)
		write(21, `{"op":"set","group":"live","counters":{"open":1}},{"op":"delete","group":"live","keys":["viewers"]}`)
		time.Sleep(time.Minute)

		point := func(second, value, high, added, removed int) string {
			return fmt.Sprintf(`{"time":"2000-01-01T00:01:%02d.000Z","value":%d,"high":%d,"added":%d,"removed":%d}`, second, value, high, added, removed)
		}
		const head = `{"group":"live","revision":_,"since":"2000-01-01T00:01:00.000Z",`
		a.do("GET", path+"&until=2000-01-01T00:01:25Z&changes=3", "").like(head + `"until":"2000-01-01T00:01:25.000Z","stepMs":10000,"counters":{` +
			`"open":{"start":0,"peak":1,"points":[` + point(0, 0, 0, 0, 0) + "," + point(10, 0, 0, 0, 0) + "," + point(20, 1, 1, 0, 0) + `]},` +
			`"quiet":{"start":7,"peak":7,"points":[` + point(0, 7, 7, 0, 0) + "," + point(10, 7, 7, 0, 0) + "," + point(20, 7, 7, 0, 0) + `]},` +
			`"viewers":{"start":30,"peak":41,"points":[` + point(0, 38, 41, 111, 103) + "," + point(10, 38, 38, 0, 0) + "," + point(20, 0, 38, 0, 0) + `]}},` +
			`"changeCount":5,"changes":[{"revision":_,"type":"delete","group":"live","key":"viewers","previous":38,"user":"ann","timeMs":_},` +
			`{"revision":_,"type":"set","group":"live","key":"open","value":1,"previous":0,"user":"ann","timeMs":_},` +
			`{"revision":_,"type":"decrease","group":"live","key":"viewers","value":38,"delta":103,"user":"ann","timeMs":_}]}`)
		a.do("GET", path+"&until=2000-01-01T00:01:05Z&key=open&key=quiet&key=never&int64=string", "").like(head + `"until":"2000-01-01T00:01:05.000Z","stepMs":10000,"counters":{` +
			`"open":{"start":"0","peak":"0","points":[{"time":"2000-01-01T00:01:00.000Z","value":"0","high":"0","added":"0","removed":"0"}]},` +
			`"quiet":{"start":"7","peak":"7","points":[{"time":"2000-01-01T00:01:00.000Z","value":"7","high":"7","added":"0","removed":"0"}]}},"changeCount":0}`)
	})
}

// TestTimelineBelowLevel10 replaces counters at level 9, where events have no previous value.
func TestTimelineBelowLevel10(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: func(c *server.Config) { c.HighestLevel = 9 }}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.WaitLeader()
		n.Do("PUT", "/v1/groups/g/counters", `{"counters":{"deleted":12099,"lowered":1000}}`)
		time.Sleep(time.Minute)
		n.Do("POST", "/v1/batch", `{"operations":[{"op":"delete","group":"g","keys":["deleted"]},{"op":"set","group":"g","counters":{"lowered":3}}]}`)
		got := string(n.Do("GET", "/v1/groups/g/timeline?since=30s&changes=2", "").Body)
		if !strings.Contains(got, `"deleted":{"start":null,"peak":null,"points":[{`) || !strings.Contains(got, `"lowered":{"start":null,"peak":3,`) || strings.Contains(got, "previous") {
			t.Errorf("got %s", got)
		}
	})
}

func TestTimelineNamesUsersOnlyWithThePermission(t *testing.T) {
	a := newAPIWithHistory(t, withTokens(t))
	a.backend.give("g", map[string]int64{"likes": 1})
	for names, may := range map[int][]identity.Verb{0: {identity.Read, identity.Watch}, 2: {identity.Read, identity.Watch, identity.Contributors}} {
		got := a.do("GET", "/v1/groups/g/timeline?since=1h&changes=1", "", "Authorization", restricted(t, nil, may))
		if !strings.Contains(got.body, `"type":"increase"`) || strings.Count(got.body, "bob") != names ||
			strings.Contains(got.body, `"contribution":1`) != (names > 0) || strings.Contains(got.body, `"namesHidden":true`) != (names == 0) {
			t.Errorf("with the permissions %v, got %s", may, got.body)
		}
	}
}

func TestTimelineRefusesBadParameters(t *testing.T) {
	a := newAPIWithHistory(t)
	for query, want := range map[string]string{
		"":                           "since is missing",
		"since=yesterday":            "neither a time",
		"since=-1h":                  "neither a time",
		"since=1969-12-31T00:00:00Z": "neither a time",
		"since=2999-01-01T00:00:00Z": "not before the cluster's time",
		"since=0s":                   "not before the cluster's time",
		"since=now":                  "not before the cluster's time",
		"since=2030-01-01T12:00:00":  "with a zone",
		"since=1h&until=2h":          "until is not after since",
		"since=1h&until=soon":        "neither a time",
		"since=1h&step=0s":           "whole seconds",
		"since=1h&step=1500ms":       "whole seconds",
		"since=1501m":                "1501 steps, and at most 1500 are allowed; choose a shorter range, or a step of at least 1m1s",
		"since=1h&type=confirm":      "must be set, increase, decrease or delete",
		"since=1h&changes=0":         "from 1 to 1000",
		"since=1h&changes=1001":      "from 1 to 1000",
	} {
		got := a.do("GET", "/v1/groups/g/timeline?"+query, "")
		if got.problem(counter.InvalidRequest); !strings.Contains(got.body, want) {
			t.Errorf("%s: got %s, want %q", query, got.body, want)
		}
	}
	for _, query := range []string{"since=1500m&changes=1000", "since=1h&until=now", "since=1h&until=2999-01-01T00:00:00Z", "since=100000d&step=100000d"} {
		a.do("GET", "/v1/groups/g/timeline?"+query, "").ok()
	}
}

func TestTimelineBeforeTheHistoryNamesTheEarliestTime(t *testing.T) {
	options := clustertest.Options{Nodes: 1, Configure: func(c *server.Config) { c.History = time.Minute }}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		a := apiOf(t, c.WaitLeader())
		for range 20 {
			a.do("POST", "/v1/groups/g/counters/n/increase", "").ok()
			time.Sleep(10 * time.Second)
		}
		got := a.do("GET", "/v1/groups/g/timeline?since=1h", "")
		got.problem(counter.PositionTooOld)
		earliest := decodeAs[struct{ Earliest time.Time }](t, []byte(got.body)).Earliest
		if !strings.Contains(got.body, "since="+counter.TimeText(earliest.UnixMilli())) || time.Since(earliest) < time.Minute-time.Second {
			t.Fatalf("at %v, got %s", time.Now(), got.body)
		}
		since := func(at time.Time) reply {
			return a.do("GET", "/v1/groups/g/timeline?since="+url.QueryEscape(at.Format(time.RFC3339Nano)), "")
		}
		since(earliest).ok()
		since(earliest.Add(-time.Millisecond)).problem(counter.PositionTooOld)
	})
}

func TestTimelineWithoutAHistory(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Configure: func(c *server.Config) { c.History = 0 }}, func(t *testing.T, c *clustertest.Cluster) {
		a := apiOf(t, c.WaitLeader())
		a.do("POST", "/v1/groups/g/counters/n/increase", "").ok()
		got := a.do("GET", "/v1/groups/g/timeline?since=1h", "")
		if got.problem(counter.PositionTooOld); !strings.Contains(got.body, "run the nodes with --history") || strings.Contains(got.body, "earliest") {
			t.Errorf("got %s", got.body)
		}
	})
}

func TestTimelineOfTooManyCounters(t *testing.T) {
	onFollower(t, func(a *api, _ *clustertest.Cluster) {
		const path = "/v1/groups/g/timeline?since=1h"
		for i := range counter.TimelineKeysMax + 1 {
			a.do("GET", path, "").ok()
			a.do("POST", fmt.Sprintf("/v1/groups/g/counters/k%d/increase", i), "").ok()
			a.do("DELETE", fmt.Sprintf("/v1/groups/g/counters/k%d", i), "").ok()
		}
		a.do("GET", path, "").problem(counter.InvalidRequest)
		a.do("GET", path+"&key=k40", "").ok()
	})
}
