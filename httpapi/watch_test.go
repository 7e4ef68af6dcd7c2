package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"tally/counter"
	"tally/httpapi"
)

// increase makes an event.
func (a *api) increase(group, key string) {
	a.t.Helper()
	a.do("POST", "/v1/groups/"+url.PathEscape(group)+"/counters/"+url.PathEscape(key)+"/increase", "").ok()
}

// TestWatchReplies checks every field of the reply to a long poll.
func TestWatchReplies(t *testing.T) {
	a := newAPI(t)
	a.do("PUT", "/v1/groups/g/counters", `{"counters":{"a":5,"b":9223372036854775807}}`, "X-Tally-User", `ann"a`).ok()
	a.do("POST", "/v1/groups/g/counters/a/decrease", `{"value":"-3"}`).ok()
	a.do("POST", "/v1/groups/g/counters/a/increase", `{"value":0}`).ok()
	a.do("DELETE", "/v1/groups/g/counters?key=b&key=none", "").ok()
	const (
		set1   = `{"revision":101,"type":"set","group":"g","key":"a","value":5,"previous":0,"user":"ann\"a","timeMs":1760000000101}`
		set2   = `{"revision":101,"type":"set","group":"g","key":"b","value":9223372036854775807,"previous":0,"user":"ann\"a","timeMs":1760000000101}`
		minus  = `{"revision":102,"type":"decrease","group":"g","key":"a","value":8,"delta":-3,"timeMs":1760000000102}`
		plus   = `{"revision":103,"type":"increase","group":"g","key":"a","value":8,"delta":0,"timeMs":1760000000103}`
		remove = `{"revision":104,"type":"delete","group":"g","key":"b","previous":9223372036854775807,"timeMs":1760000000104}`
	)
	head := func(revision int) string {
		return fmt.Sprintf(`{"group":"g","revision":%d,"cursor":"%[1]d","events":[`, revision)
	}
	for query, want := range map[string]string{
		"?after=100":                  head(104) + set1 + "," + set2 + "," + minus + "," + plus + "," + remove + "]}\n",
		"?after=101":                  head(104) + minus + "," + plus + "," + remove + "]}\n",
		"?after=103&wait=0s":          head(104) + remove + "]}\n",
		"?after=104&wait=0s":          head(104) + "]}\n",
		"?after=1000&wait=0s":         head(104) + `{"type":"reset","group":"g","revision":104,"counters":{"a":8}}]}` + "\n",
		"?after=now&wait=0":           head(104) + "]}\n",
		"?after=100&key=b":            head(104) + set2 + "," + remove + "]}\n",
		"?after=101&key=b&wait=0s":    head(104) + remove + "]}\n",
		"?after=102&key=b&key=none":   head(104) + remove + "]}\n",
		"?after=103&key=none&wait=0s": head(104) + "]}\n",
		"":                            head(104) + `{"type":"reset","group":"g","revision":104,"counters":{"a":8}}]}` + "\n",
		"?key=b":                      head(104) + `{"type":"reset","group":"g","revision":104,"counters":{}}]}` + "\n",
		"?int64=string":               head(104) + `{"type":"reset","group":"g","revision":104,"counters":{"a":"8"}}]}` + "\n",
		"?after=101&int64=string&wait=0": head(104) + `{"revision":102,"type":"decrease","group":"g","key":"a","value":"8","delta":"-3","timeMs":1760000000102},` +
			`{"revision":103,"type":"increase","group":"g","key":"a","value":"8","delta":"0","timeMs":1760000000103},` +
			`{"revision":104,"type":"delete","group":"g","key":"b","previous":"9223372036854775807","timeMs":1760000000104}]}` + "\n",
	} {
		got := a.get("/v1/groups/g/watch" + query)
		got.is(200, want)
		if got.header.Get("Cache-Control") != "private, no-store" {
			t.Errorf("%s: %v", query, got.header)
		}
	}
	a.get("/v1/groups/"+url.PathEscape("a/b \"c")+"/watch").is(200, `{"group":"a/b \"c","revision":104,"cursor":"104","events":[{"type":"reset","group":"a/b \"c","revision":104,"counters":{}}]}`+"\n")
}

// manyReply is the reply to a watch of several groups.
type manyReply struct {
	Cursor string
	Events []json.RawMessage
}

func (r reply) many() manyReply {
	r.t.Helper()
	var got manyReply
	if err := json.Unmarshal([]byte(r.body), &got); err != nil || r.status != 200 || got.Cursor == "" {
		r.t.Errorf("%d %s: %v", r.status, r.body, err)
	}
	return got
}

// kinds returns the events as group and type.
func (m manyReply) kinds() string {
	var list []string
	for _, raw := range m.Events {
		var e struct{ Group, Type, Key string }
		if err := json.Unmarshal(raw, &e); err != nil {
			return err.Error()
		}
		list = append(list, strings.TrimSpace(e.Group+" "+e.Type+" "+e.Key))
	}
	return strings.Join(list, ", ")
}

// TestWatchManyGroups: a watch resumes from a cursor for the same groups. New groups
// begin with a reset.
func TestWatchManyGroups(t *testing.T) {
	a := newAPI(t)
	a.increase("a", "x")
	first := a.get("/v1/watch?group=a&group=b").many()
	if got := first.kinds(); got != "a reset, b reset" {
		t.Errorf("first: %s", got)
	}
	a.do("POST", "/v1/batch", `{"operations":[{"op":"increase","group":"b","counters":{"x":1}},{"op":"set","group":"a","counters":{"x":7,"y":1}},{"op":"increase","group":"c","counters":{"x":1}},{"op":"delete","group":"b","all":true}]}`).ok()
	for name, c := range map[string]struct{ groups, want string }{
		"as before":      {`{"group":"a"},{"group":"b"}`, "b increase x, a set x, a set y, b delete x"},
		"in other order": {`{"group":"b"},{"group":"a"}`, "b increase x, a set x, a set y, b delete x"},
		"one less":       {`{"group":"a"}`, "a set x, a set y"},
		"one more":       {`{"group":"a"},{"group":"c"},{"group":"b"}`, "c reset, b increase x, a set x, a set y, b delete x"},
		"other keys":     {`{"group":"a","keys":["y"]},{"group":"b"}`, "a reset, b increase x, b delete x"},
		"all others":     {`{"group":"c"},{"group":"d"}`, "c reset, d reset"},
	} {
		got := a.do("POST", "/v1/watch", `{"groups":[`+c.groups+`],"cursor":`+quoted(first.Cursor)+`}`).many()
		if got.kinds() != c.want {
			t.Errorf("%s: got %s, want %s", name, got.kinds(), c.want)
		}
		if next := a.do("POST", "/v1/watch?wait=0s", `{"cursor":`+quoted(got.Cursor)+`,"groups":[`+c.groups+`]}`).many(); next.kinds() != "" {
			t.Errorf("%s: and then %s", name, next.kinds())
		}
	}
	keys := a.do("POST", "/v1/watch?int64=string", `{"groups":[{"group":"a","keys":["y","x"]}]}`)
	if !strings.HasSuffix(keys.body, `,"events":[{"type":"reset","group":"a","revision":102,"counters":{"x":"7","y":"1"}}]}`+"\n") {
		t.Errorf("got %s", keys.body)
	}
	cursor := keys.many().Cursor
	a.increase("a", "z")
	a.increase("a", "y")
	if got := a.do("POST", "/v1/watch", `{"groups":[{"group":"a","keys":["x","y"]}],"cursor":`+quoted(cursor)+`}`).many(); got.kinds() != "a increase y" {
		t.Errorf("chosen keys: %s", got.kinds())
	}
	if got := a.get("/v1/watch?wait=0&group=a&group=b&cursor=" + first.Cursor).many(); got.kinds() != "b increase x, a set x, a set y, b delete x, a increase z, a increase y" {
		t.Errorf("by query: %s", got.kinds())
	}
}

// TestWatchThousandGroups checks the largest number of groups and the size of their
// cursor.
func TestWatchThousandGroups(t *testing.T) {
	a := newAPI(t)
	var list, query []string
	for i := range 1000 {
		list = append(list, fmt.Sprintf(`{"group":"group:%d"}`, i))
		query = append(query, fmt.Sprintf("group=g%d", i))
	}
	body := func(cursor string) string {
		return `{"groups":[` + strings.Join(list, ",") + `],"cursor":` + quoted(cursor) + `}`
	}
	first := a.do("POST", "/v1/watch", `{"groups":[`+strings.Join(list, ",")+`]}`).many()
	if len(first.Events) != 1000 || len(first.Cursor) > 720 {
		t.Errorf("%d events, a cursor of %d bytes", len(first.Events), len(first.Cursor))
	}
	a.increase("group:777", "x")
	if got := a.do("POST", "/v1/watch", body(first.Cursor)).many(); got.kinds() != "group:777 increase x" {
		t.Errorf("got %s", got.kinds())
	}
	if got := a.get("/v1/watch?" + strings.Join(query, "&")).many(); len(got.Events) != 1000 {
		t.Errorf("%d events", len(got.Events))
	}
}

// metric returns the current value of a metric.
func (a *api) metric(name string) string {
	a.t.Helper()
	for line := range strings.Lines(a.get("/metrics").body) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			return strings.TrimSpace(value)
		}
	}
	a.t.Errorf("there is no metric %s", name)
	return ""
}

// TestWatchPrefix: the events of all groups with a prefix arrive in log order, and a watch
// continues after any revision.
func TestWatchPrefix(t *testing.T) {
	a := newAPI(t)
	for _, group := range []string{"room:1", "hall", "room:2", "room"} {
		a.increase(group, "x")
	}
	a.do("POST", "/v1/batch", `{"operations":[{"op":"set","group":"room:3","counters":{"x":7}},{"op":"delete","group":"hall","all":true},{"op":"delete","group":"room:1","all":true}]}`).ok()
	const all = "room:1 increase x, hall increase x, room:2 increase x, room increase x, room:3 set x, hall delete x, room:1 delete x"
	for query, want := range map[string]string{
		"?prefix=room:&cursor=100":           "room:1 increase x, room:2 increase x, room:3 set x, room:1 delete x",
		"?prefix=room:&cursor=101":           "room:2 increase x, room:3 set x, room:1 delete x",
		"?prefix=room:&cursor=104&wait=0s":   "room:3 set x, room:1 delete x",
		"?prefix=room:&cursor=105&wait=0s":   "",
		"?prefix=attic&cursor=100&wait=0s":   "",
		"?prefix=&cursor=100":                all,
		"?prefix=&cursor=100&int64=string":   all,
		"?prefix=room:&wait=0s":              "",
		"?prefix=room:&wait=0s&int64=string": "",
	} {
		got := a.get("/v1/watch" + query).many()
		if got.kinds() != want || got.Cursor != "105" {
			t.Errorf("%s: %s and the cursor %s, want %s", query, got.kinds(), got.Cursor, want)
		}
	}
	for query, code := range map[string]counter.Code{
		"?prefix=&cursor=99":         counter.PositionTooOld, // before the snapshot of the hub
		"?prefix=&cursor=106&wait=0": counter.PositionTooOld, // of another cluster
		"?prefix=&cursor=new":        counter.InvalidRequest,
		"?prefix=a&group=a":          counter.InvalidRequest,
	} {
		a.get("/v1/watch" + query).problem(code)
	}
	if open := a.metric("tally_watch_watchers"); open != "0" {
		t.Errorf("%s are still watched", open)
	}
}

func TestTooManyWatchers(t *testing.T) {
	groups := func(n int) string {
		var list []string
		for i := range n {
			list = append(list, fmt.Sprintf(`{"group":"%d"}`, i))
		}
		return `{"groups":[` + strings.Join(list, ",") + `]}`
	}
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		waiting := a.poll("/v1/groups/g/watch?after=now&wait=10s")
		synctest.Wait()
		got := a.do("POST", "/v1/watch", groups(watchersMax))
		if got.problem(counter.TooManyWatchers); got.header.Get("Retry-After") == "" {
			t.Errorf("no Retry-After: %v", got.header)
		}
		a.do("POST", "/v1/watch", groups(watchersMax-1)).ok()
		<-waiting
		a.do("POST", "/v1/watch", groups(watchersMax)).ok()
		if refused := a.metric("tally_watch_refused_total"); refused != "1" {
			t.Errorf("refused %s", refused)
		}
	})
}

func TestWatchHeadAndOptions(t *testing.T) {
	a := newAPI(t, func(c *httpapi.Config) { c.CORSOrigins = []string{"https://example.org"} })
	for _, target := range []string{"/v1/groups/g/watch?after=now", "/v1/groups/g/watch", "/v1/watch?group=a"} {
		if got := a.do("HEAD", target, "", "Origin", "https://example.org"); got.status != 200 || got.body != "" || got.header.Get("Access-Control-Allow-Origin") != "https://example.org" {
			t.Errorf("HEAD %s: %d %v %s", target, got.status, got.header, got.body)
		}
		got := a.do("HEAD", target, "", "Accept", "text/event-stream")
		if got.status != 200 || got.body != "" || got.header.Get("Content-Type") != "text/event-stream" {
			t.Errorf("HEAD %s: %d %v %s", target, got.status, got.header, got.body)
		}
	}
	for target, allow := range map[string]string{"/v1/groups/g/watch": "GET, HEAD, OPTIONS", "/v1/watch": "GET, HEAD, POST, OPTIONS"} {
		got := a.do("OPTIONS", target, "", "Origin", "https://example.org", "Access-Control-Request-Method", "GET")
		if got.header.Get("Allow") != allow || !strings.Contains(got.header.Get("Access-Control-Allow-Headers"), "Last-Event-ID") {
			t.Errorf("OPTIONS %s: %v", target, got.header)
		}
	}
	a.do("POST", "/v1/watch", `{"groups":[{"group":"a"}]}`, "Origin", "https://elsewhere.org", "Sec-Fetch-Site", "cross-site").problem(counter.Forbidden)
	a.do("POST", "/v1/watch", `{"groups":[{"group":"a"}]}`, "Origin", "https://example.org", "Sec-Fetch-Site", "cross-site").ok()
}

// TestWatchFormIsNegotiated: the header Accept chooses between a stream and JSON.
func TestWatchFormIsNegotiated(t *testing.T) {
	a := newAPI(t)
	for accept, want := range map[string]string{
		"":                       "application/json",
		"*/*":                    "application/json",
		"application/json":       "application/json",
		"text/event-stream":      "text/event-stream",
		"text/event-stream, */*": "text/event-stream",
		"text/event-stream;q=0.5, application/json":  "application/json",
		"application/json;q=0.5, text/event-stream":  "text/event-stream",
		"text/event-stream;q=0":                      "application/json",
		"text/html, application/xhtml+xml,*/*;q=0.8": "application/json",
	} {
		got := a.do("HEAD", "/v1/groups/g/watch", "", "Accept", accept)
		if got.header.Get("Content-Type") != want || !strings.Contains(strings.Join(got.header.Values("Vary"), ", "), "Accept") {
			t.Errorf("%q: %v", accept, got.header)
		}
	}
}

// TestReadAndWatchLeaveNoGap: a watch can start from the revision of any reply.
func TestReadAndWatchLeaveNoGap(t *testing.T) {
	a := newAPI(t)
	for range 50 {
		a.increase("g", "x")
		var read struct {
			Revision uint64
			Counters map[string]int64
		}
		if err := json.Unmarshal([]byte(a.get("/v1/groups/g/counters").body), &read); err != nil {
			t.Fatal(err)
		}
		a.increase("h", "x")
		a.increase("g", "x")
		var watched struct{ Events []struct{ Value int64 } }
		if err := json.Unmarshal([]byte(a.get(fmt.Sprint("/v1/groups/g/watch?after=", read.Revision)).body), &watched); err != nil {
			t.Fatal(err)
		}
		if len(watched.Events) != 1 || watched.Events[0].Value != read.Counters["x"]+1 {
			t.Fatalf("read %+v, then %+v", read, watched)
		}
	}
}

// TestWatchIsNoLatency: the waiting time of watches is not in the histogram of
// requests.
func TestWatchIsNoLatency(t *testing.T) {
	a := newAPI(t)
	a.get("/v1/groups/g/watch").ok()
	a.get("/v1/groups/g/watch?after=now&wait=1ms").ok()
	metrics := a.get("/metrics").body
	if strings.Contains(metrics, `tally_http_request_seconds_count{route="watchGroup"}`) {
		t.Error("a watch is in the histogram of latencies")
	}
	for _, line := range []string{
		`tally_http_requests_total{method="GET",route="watchGroup",status="200"} 2`,
		`tally_http_watch_replies_total{form="poll"} 1`,
		`tally_http_watches_open{form="poll"} 0`,
		`tally_http_requests_in_flight 1`,
	} {
		if !strings.Contains(metrics, line+"\n") {
			t.Errorf("%s is missing", line)
		}
	}
}
