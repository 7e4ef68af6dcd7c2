package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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
		set1   = `{"revision":101,"type":"set","group":"g","key":"a","value":5,"user":"ann\"a","timeMs":1760000000101}`
		set2   = `{"revision":101,"type":"set","group":"g","key":"b","value":9223372036854775807,"user":"ann\"a","timeMs":1760000000101}`
		minus  = `{"revision":102,"type":"decrease","group":"g","key":"a","value":8,"delta":-3,"timeMs":1760000000102}`
		plus   = `{"revision":103,"type":"increase","group":"g","key":"a","value":8,"delta":0,"timeMs":1760000000103}`
		remove = `{"revision":104,"type":"delete","group":"g","key":"b","timeMs":1760000000104}`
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
			`{"revision":103,"type":"increase","group":"g","key":"a","value":"8","delta":"0","timeMs":1760000000103},` + remove + "]}\n",
	} {
		got := a.get("/v1/groups/g/watch" + query)
		got.is(200, want)
		if got.header.Get("Cache-Control") != "no-store" {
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

func TestWatchBadInput(t *testing.T) {
	a := newAPI(t)
	cursor := a.get("/v1/watch?group=a").many().Cursor
	tooMany := "group=" + strings.Join(strings.Split(strings.Repeat("g", 1001), ""), "&group=")
	for i := range 1001 {
		tooMany = strings.Replace(tooMany, "group=g&", fmt.Sprintf("group=%d&", i), 1)
	}
	const stream = "text/event-stream"
	for _, c := range []struct {
		name, method, target, body string
		header                     []string
		code                       counter.Code
		param                      string
	}{
		{"negative position", "GET", "/v1/groups/g/watch?after=-1", "", nil, counter.InvalidRequest, "after"},
		{"word as position", "GET", "/v1/groups/g/watch?after=x", "", nil, counter.InvalidRequest, "after"},
		{"empty position", "GET", "/v1/groups/g/watch?after=", "", nil, counter.InvalidRequest, "after"},
		{"position with fraction", "GET", "/v1/groups/g/watch?after=1.0", "", nil, counter.InvalidRequest, "after"},
		{"position beyond 64 bits", "GET", "/v1/groups/g/watch?after=9223372036854775808", "", nil, counter.InvalidRequest, "after"},
		{"two positions", "GET", "/v1/groups/g/watch?after=1&after=2", "", nil, counter.InvalidRequest, "after"},
		{"long wait", "GET", "/v1/groups/g/watch?wait=1h", "", nil, counter.InvalidRequest, "wait"},
		{"a little too long", "GET", "/v1/groups/g/watch?wait=5m1ns", "", nil, counter.InvalidRequest, "wait"},
		{"negative wait", "GET", "/v1/groups/g/watch?wait=-1s", "", nil, counter.InvalidRequest, "wait"},
		{"wait without unit", "GET", "/v1/groups/g/watch?wait=30", "", nil, counter.InvalidRequest, "wait"},
		{"empty wait", "GET", "/v1/groups/g/watch?wait=", "", nil, counter.InvalidRequest, "wait"},
		{"wait of a stream", "GET", "/v1/groups/g/watch?wait=1s", "", []string{"Accept", stream}, counter.InvalidRequest, "wait"},
		{"unknown parameter", "GET", "/v1/groups/g/watch?afer=1", "", nil, counter.InvalidRequest, "afer"},
		{"cursor of many", "GET", "/v1/groups/g/watch?cursor=" + cursor, "", nil, counter.InvalidRequest, "cursor"},
		{"empty key", "GET", "/v1/groups/g/watch?key=", "", nil, counter.InvalidKey, "key"},
		{"same key", "GET", "/v1/groups/g/watch?key=a&key=a", "", nil, counter.InvalidRequest, "key"},
		{"group of dots", "GET", "/v1/groups/%2E%2E/watch", "", nil, counter.InvalidGroup, "group"},
		{"topic", "GET", "/v1/groups/g@TOPIC%23t/watch", "", nil, counter.UnsupportedGroup, "group"},
		{"method", "POST", "/v1/groups/g/watch", "", nil, counter.MethodNotAllowed, ""},
		{"body", "GET", "/v1/groups/g/watch", "{}", nil, counter.InvalidRequest, ""},
		{"condition", "GET", "/v1/groups/g/watch", "", []string{"If-Match", `"1"`}, counter.InvalidRequest, "If-Match"},
		{"event ID", "GET", "/v1/groups/g/watch", "", []string{"Accept", stream, "Last-Event-ID", "now"}, counter.InvalidRequest, "Last-Event-ID"},
		{"event ID of many", "GET", "/v1/groups/g/watch", "", []string{"Accept", stream, "Last-Event-ID", cursor}, counter.InvalidRequest, "Last-Event-ID"},

		{"no group", "GET", "/v1/watch", "", nil, counter.InvalidRequest, "group"},
		{"1,001 groups", "GET", "/v1/watch?" + tooMany, "", nil, counter.InvalidRequest, "group"},
		{"same group", "GET", "/v1/watch?group=a&group=b&group=a", "", nil, counter.InvalidRequest, "group"},
		{"empty group", "GET", "/v1/watch?group=", "", nil, counter.InvalidGroup, "group"},
		{"topic among many", "GET", "/v1/watch?group=a&group=g@TOPIC%23t", "", nil, counter.UnsupportedGroup, "group"},
		{"position of many", "GET", "/v1/watch?group=a&after=1", "", nil, counter.InvalidRequest, "after"},
		{"keys of many", "GET", "/v1/watch?group=a&key=x", "", nil, counter.InvalidRequest, "key"},
		{"foreign cursor", "GET", "/v1/watch?group=a&cursor=100", "", nil, counter.InvalidRequest, "cursor"},
		{"empty cursor", "GET", "/v1/watch?group=a&cursor=", "", nil, counter.InvalidRequest, "cursor"},
		{"shortened cursor", "GET", "/v1/watch?group=a&cursor=" + cursor[:len(cursor)-1], "", nil, counter.InvalidRequest, "cursor"},
		{"changed cursor", "GET", "/v1/watch?group=a&cursor=" + strings.Replace(cursor, "AAAA", "AAAB", 1), "", nil, counter.InvalidRequest, "cursor"},
		{"padded cursor", "GET", "/v1/watch?group=a&cursor=" + cursor + "==", "", nil, counter.InvalidRequest, "cursor"},
		{"long wait for many", "GET", "/v1/watch?group=a&wait=301s", "", nil, counter.InvalidRequest, "wait"},
		{"event ID that is no cursor", "GET", "/v1/watch?group=a", "", []string{"Accept", stream, "Last-Event-ID", "100"}, counter.InvalidRequest, "Last-Event-ID"},

		{"no body", "POST", "/v1/watch", "", nil, counter.InvalidRequest, ""},
		{"empty body", "POST", "/v1/watch", "{}", nil, counter.InvalidRequest, "groups"},
		{"empty list", "POST", "/v1/watch", `{"groups":[]}`, nil, counter.InvalidRequest, "groups"},
		{"list of names", "POST", "/v1/watch", `{"groups":["a"]}`, nil, counter.InvalidRequest, "groups"},
		{"nameless", "POST", "/v1/watch", `{"groups":[{"keys":["a"]}]}`, nil, counter.InvalidRequest, "group"},
		{"unknown field", "POST", "/v1/watch", `{"groups":[{"group":"a","key":"x"}]}`, nil, counter.InvalidRequest, "key"},
		{"unknown outer field", "POST", "/v1/watch", `{"groups":[{"group":"a"}],"curser":""}`, nil, counter.InvalidRequest, "curser"},
		{"cursor as number", "POST", "/v1/watch", `{"groups":[{"group":"a"}],"cursor":1}`, nil, counter.InvalidRequest, "cursor"},
		{"bad cursor in body", "POST", "/v1/watch", `{"groups":[{"group":"a"}],"cursor":""}`, nil, counter.InvalidRequest, "cursor"},
		{"same group in body", "POST", "/v1/watch", `{"groups":[{"group":"a"},{"group":"a","keys":["x"]}]}`, nil, counter.InvalidRequest, "groups"},
		{"bad group in body", "POST", "/v1/watch", `{"groups":[{"group":".."}]}`, nil, counter.InvalidGroup, "groups"},
		{"topic in body", "POST", "/v1/watch", `{"groups":[{"group":"@TOPIC#"}]}`, nil, counter.UnsupportedGroup, "groups"},
		{"no key", "POST", "/v1/watch", `{"groups":[{"group":"a","keys":[]}]}`, nil, counter.InvalidRequest, "keys"},
		{"bad key", "POST", "/v1/watch", `{"groups":[{"group":"a","keys":[""]}]}`, nil, counter.InvalidKey, "keys"},
		{"same key in body", "POST", "/v1/watch", `{"groups":[{"group":"a","keys":["x","x"]}]}`, nil, counter.InvalidRequest, "keys"},
		{"groups in the query", "POST", "/v1/watch?group=a", `{"groups":[{"group":"a"}]}`, nil, counter.InvalidRequest, "group"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a.t = t
			got := a.do(c.method, c.target, c.body, c.header...).problem(c.code)
			if got.Param != c.param || !got.Definite {
				t.Errorf("param %q, want %q; definite %v: %s", got.Param, c.param, got.Definite, got.Detail)
			}
		})
	}
	a.t = t
	if open := a.metric("tally_watch_watchers"); open != "0" {
		t.Errorf("%s are still watched", open)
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

// TestNoHubNoWatch: without a hub there are no routes to watch.
func TestNoHubNoWatch(t *testing.T) {
	a := newAPI(t, func(c *httpapi.Config) { c.Hub = nil })
	a.get("/v1/watch?group=a").problem(counter.RouteNotFound)
	a.get("/v1/groups/g/watch").problem(counter.RouteNotFound)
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

// pollReply is a long poll in progress.
type pollReply struct {
	reply
	took time.Duration
}

// poll sends a long poll and returns where its reply will be.
func (a *api) poll(target string, headers ...string) <-chan pollReply {
	replies := make(chan pollReply, 1)
	go func() {
		started := time.Now()
		got := a.get(target, headers...)
		replies <- pollReply{got, time.Since(started)}
	}()
	return replies
}

// TestPollWaits: a long poll waits for an event, but no longer than it was asked to.
func TestPollWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		a.increase("g", "x")
		waiting := a.poll("/v1/groups/g/watch?after=101")
		synctest.Wait()
		time.Sleep(7 * time.Second)
		a.increase("h", "x") // another group
		synctest.Wait()
		if len(waiting) > 0 {
			t.Fatalf("got %+v", <-waiting)
		}
		a.increase("g", "x")
		if got := <-waiting; got.took != 7*time.Second || !strings.HasPrefix(got.body, `{"group":"g","revision":103,"cursor":"103","events":[{"revision":103,`) {
			t.Errorf("after %v: %s", got.took, got.body)
		}

		took := make(map[time.Duration]bool)
		for range 20 {
			got := <-a.poll("/v1/groups/g/watch?after=now")
			got.is(200, `{"group":"g","revision":103,"cursor":"103","events":[]}`+"\n")
			if took[got.took] = true; got.took < 30*time.Second || got.took > 32*time.Second {
				t.Errorf("waited %v", got.took)
			}
		}
		if len(took) < 10 {
			t.Errorf("all come back at the same times: %v", took)
		}
		for target, want := range map[string]time.Duration{"wait=5m": 5 * time.Minute, "wait=1500ms": 1500 * time.Millisecond, "wait=0": 0} {
			if got := <-a.poll("/v1/groups/g/watch?after=now&" + target); got.took < want || got.took > want+want/16 {
				t.Errorf("%s waited %v", target, got.took)
			}
		}
		if got := <-a.poll("/v1/watch?group=g&wait=10s&cursor=" + a.get("/v1/watch?group=g").many().Cursor); got.took < 10*time.Second || len(got.many().Events) > 0 {
			t.Errorf("waited %v: %s", got.took, got.body)
		}
	})
}

func TestPreferWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		for _, c := range []struct {
			prefer, query string
			want          time.Duration
			applied       string
		}{
			{"wait=2", "", 2 * time.Second, "wait=2"},
			{`respond-async, Wait = "3" ; x=y`, "", 3 * time.Second, "wait=3"},
			{"wait=99999", "", 5 * time.Minute, "wait=300"},
			{"wait=2", "&wait=4s", 4 * time.Second, ""},
			{"wait=-1", "", 30 * time.Second, ""},
			{"wait", "", 30 * time.Second, ""},
			{"wait=0", "", 0, "wait=0"},
			{"return=minimal", "", 30 * time.Second, ""},
		} {
			got := <-a.poll("/v1/groups/g/watch?after=now"+c.query, "Prefer", c.prefer)
			if got.took < c.want || got.took > c.want+c.want/16 || got.header.Get("Preference-Applied") != c.applied {
				t.Errorf("Prefer: %s%s waited %v, applied %q", c.prefer, c.query, got.took, got.header.Get("Preference-Applied"))
			}
		}
	})
}

// TestPositionNotReached: if this node is behind the rest of the cluster, a watch waits
// until it reaches the position, and gets only later events.
func TestPositionNotReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		a.backend.publisher = nil
		for range 3 {
			a.increase("g", "x") // revisions 101 to 103, on another node
		}
		waiting := a.poll("/v1/groups/g/watch?after=103")
		for revision := uint64(101); revision <= 104; revision++ {
			synctest.Wait()
			if len(waiting) > 0 {
				t.Fatalf("got %s", (<-waiting).body)
			}
			time.Sleep(time.Second)
			a.hub.Publish(revision, []counter.Event{{Revision: revision, Kind: counter.Set, Group: "g", Key: "x"}})
		}
		if got := <-waiting; !strings.HasPrefix(got.body, `{"group":"g","revision":104,"cursor":"104","events":[{"revision":104,`) {
			t.Errorf("got %s", got.body)
		}
	})
}

// TestPositionOfAnotherCluster: a client can have the position of a cluster that was
// lost. It must not wait until the new cluster has come as far.
func TestPositionOfAnotherCluster(t *testing.T) {
	lost, a := newAPI(t), newAPI(t)
	for range 3 {
		lost.increase("g", "x")
	}
	cursor := lost.get("/v1/watch?group=g&group=h").many().Cursor
	a.increase("g", "x")
	a.get("/v1/groups/g/watch?after=103").is(200, `{"group":"g","revision":101,"cursor":"101","events":[{"type":"reset","group":"g","revision":101,"counters":{"x":1}}]}`+"\n")
	for _, groups := range []string{"group=g&group=h", "group=g&group=other"} {
		got := a.get("/v1/watch?" + groups + "&cursor=" + cursor).many()
		if len(got.Events) != 2 || a.get("/v1/watch?wait=0s&"+groups+"&cursor="+got.Cursor).many().kinds() != "" {
			t.Errorf("%s: %s", groups, got.kinds())
		}
	}
	a.backend.fail = func(context.Context) error { return counter.Errorf(counter.NoLeader, "nobody can tell") }
	a.get("/v1/groups/g/watch?after=103&wait=0s").is(200, `{"group":"g","revision":103,"cursor":"103","events":[]}`+"\n")
}

// TestAnotherClusterIsFurther: another cluster has taken the place of the one that a client has
// watched, and its log is longer. The client must not miss the changes up to its position.
func TestAnotherClusterIsFurther(t *testing.T) {
	clusterID := func(id string) func(*httpapi.Config) {
		return func(c *httpapi.Config) { c.ClusterID = func() string { return id } }
	}
	const threeMore = "g increase x, g increase x, g increase x"
	lost, a := newAPI(t, clusterID("lost")), newAPI(t, clusterID("new"))
	lost.increase("g", "x")
	position := lost.get("/v1/watch?prefix=&wait=0s").many().Cursor
	cursor := lost.get("/v1/watch?group=g&group=h").many().Cursor
	for range 3 {
		a.increase("g", "x")
		lost.increase("g", "x")
	}

	if got := lost.get("/v1/groups/g/watch?after=" + position).many(); got.kinds() != threeMore {
		t.Errorf("a group in the same cluster: %s", got.kinds())
	}
	if got := lost.get("/v1/watch?prefix=&cursor=" + position).many(); got.kinds() != threeMore {
		t.Errorf("a prefix in the same cluster: %s", got.kinds())
	}
	if got := lost.get("/v1/watch?group=g&group=h&cursor=" + cursor).many(); got.kinds() != threeMore {
		t.Errorf("groups in the same cluster: %s", got.kinds())
	}

	next := a.get("/v1/groups/g/watch?after=" + position).many()
	if next.kinds() != "g reset" || a.get("/v1/groups/g/watch?wait=0s&after="+next.Cursor).many().kinds() != "" {
		t.Errorf("a group in another cluster: %s", next.kinds())
	}
	if got := a.get("/v1/watch?group=g&group=h&cursor=" + cursor).many(); got.kinds() != "g reset, h reset" {
		t.Errorf("groups in another cluster: %s", got.kinds())
	}
	a.get("/v1/watch?prefix=&cursor=" + position).problem(counter.PositionTooOld)
}

// TestCursorsWithoutACluster: earlier builds gave clients cursors and positions that do not name the
// cluster.
func TestCursorsWithoutACluster(t *testing.T) {
	known := ""
	a := newAPI(t, func(c *httpapi.Config) { c.ClusterID = func() string { return known } })
	a.increase("g", "x")
	cursor := a.get("/v1/watch?group=g&group=h").many().Cursor
	known = "cluster"
	a.increase("g", "x")
	for _, target := range []string{"/v1/watch?group=g&group=h&cursor=" + cursor, "/v1/watch?prefix=&cursor=101", "/v1/groups/g/watch?after=101"} {
		if got := a.get(target).many(); got.kinds() != "g increase x" {
			t.Errorf("%s: %s", target, got.kinds())
		}
	}
}

// TestClusterIsNotKnownYet: a node that has just started may not know its cluster. It must not take a
// cursor for that of another cluster, because its state is older than what the client knows.
func TestClusterIsNotKnownYet(t *testing.T) {
	known := "cluster"
	a := newAPI(t, func(c *httpapi.Config) { c.ClusterID = func() string { return known } })
	a.increase("g", "x")
	target := "/v1/watch?group=g&group=h&cursor=" + a.get("/v1/watch?group=g&group=h").many().Cursor
	known = ""
	a.get(target).problem(counter.NoLeader)
	known = "cluster"
	a.increase("g", "x")
	if got := a.get(target).many(); got.kinds() != "g increase x" {
		t.Errorf("once the cluster is known: %s", got.kinds())
	}
}

// TestPositionKeepsItsCluster: a client reconnects while a new cluster starts in the place of the one
// that it has watched. If it got its position back without the cluster, it would miss the first
// changes of the new one.
func TestPositionKeepsItsCluster(t *testing.T) {
	lost := newAPI(t, func(c *httpapi.Config) { c.ClusterID = func() string { return "lost" } })
	lost.increase("g", "x")
	position := lost.get("/v1/watch?prefix=&wait=0s").many().Cursor

	starting := newAPI(t)
	starting.backend.fail = func(context.Context) error { return counter.Errorf(counter.NoLeader, "there is no cluster yet") }
	starting.get("/v1/groups/g/watch?wait=0s&after=" + position).problem(counter.NoLeader)
	starting.get("/v1/watch?prefix=&wait=0s&cursor=" + position).problem(counter.NoLeader)
}

// TestGroupIsAddedOnANodeThatIsBehind: the state of a new group must not be older than
// what the client knows of the others. The watch waits for the node, and fails after a
// while.
func TestGroupIsAddedOnANodeThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		behind := newAPI(t)
		behind.backend.publisher = nil
		for range 3 {
			behind.increase("a", "x") // revisions 101 to 103, on another node
		}
		ahead := newAPI(t)
		for range 3 {
			ahead.increase("a", "x")
		}
		target := "/v1/watch?wait=0s&group=a&group=b&cursor=" + ahead.get("/v1/watch?group=a").many().Cursor
		refused := <-behind.poll(target)
		if refused.problem(counter.Overloaded); refused.took != httpapi.DefaultRequestTimeout || refused.header.Get("Retry-After") == "" {
			t.Errorf("after %v: %v", refused.took, refused.header)
		}
		waiting := behind.poll(target)
		for revision := uint64(101); revision <= 103; revision++ {
			synctest.Wait()
			if len(waiting) > 0 {
				t.Fatalf("got %s", (<-waiting).body)
			}
			time.Sleep(time.Second)
			behind.hub.Publish(revision, nil)
		}
		if got := (<-waiting).many(); got.kinds() != "b reset" {
			t.Errorf("got %s", got.kinds())
		}
	})
}

// TestAllGroupsAreResetOnANodeThatIsBehind: a cursor may cover none of the groups, although the client
// has watched them. An older state would be followed by events that the client already has.
func TestAllGroupsAreResetOnANodeThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead, behind := newAPI(t), newAPI(t)
		behind.backend.fail = func(context.Context) error { return counter.Errorf(counter.NoLeader, "this node is cut off") }
		ahead.increase("g0", "x")
		var groups []string
		for i := range 500 {
			groups = append(groups, fmt.Sprintf("group=g%d", i))
		}
		cursor := ahead.get("/v1/watch?" + strings.Join(groups, "&")).many().Cursor
		target := "/v1/watch?wait=0s&group=g0&cursor=" + cursor
		behind.get(target).problem(counter.Overloaded)

		behind.backend.fail = nil
		behind.increase("g0", "x")
		if got := behind.get(target).many(); got.kinds() != "g0 reset" {
			t.Errorf("once the node has caught up: %s", got.kinds())
		}
	})
}

// TestPollIsAnsweredAtShutdown: the reply comes at once and has a position. The next
// request gets an error that names other nodes.
func TestPollIsAnsweredAtShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t)
		a.increase("g", "x")
		waiting := a.poll("/v1/groups/g/watch?after=now")
		synctest.Wait()
		time.Sleep(time.Second)
		a.hub.Close()
		got := <-waiting
		got.is(200, `{"group":"g","revision":101,"cursor":"101","events":[]}`+"\n")
		if got.took != time.Second || got.header.Get("Connection") != "close" {
			t.Errorf("after %v: %v", got.took, got.header)
		}
		next := a.get("/v1/groups/g/watch?after=101")
		if next.problem(counter.ShuttingDown); next.header.Get("Retry-After") == "" {
			t.Errorf("no Retry-After: %v", next.header)
		}
	})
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

func FuzzWatchQuery(f *testing.F) {
	cursor := newAPI(f).get("/v1/watch?group=a&group=b").many().Cursor
	for _, query := range []string{
		"", "after=0", "after=now", "after=-1", "after=x", "wait=1h", "wait=-1s", "wait=0.5s", "key=a&key=b", "group=a&group=b", "group=a&cursor=" + cursor,
		"group=a&group=a", "int64=string&after=100", "after=%30", "group=%ff", "wait=1ns&wait=2ns", "cursor=", "after=9223372036854775807",
	} {
		f.Add(query, "application/json", "", "wait=1")
		f.Add(query, "text/event-stream", "5", "")
		f.Add(query, "text/event-stream", cursor, "")
	}
	f.Fuzz(func(t *testing.T, query, accept, id, prefer string) {
		a := newAPI(t)
		a.increase("g", "x")
		for _, path := range []string{"/v1/groups/g/watch", "/v1/watch"} {
			r := httptest.NewRequest("GET", path, nil)
			r.URL.RawQuery = query
			r.Header = http.Header{"Accept": {accept}, "Last-Event-Id": {id}, "Prefer": {prefer}}
			a.glance(r, "")
		}
	})
}

func FuzzWatchBody(f *testing.F) {
	cursor := newAPI(f).get("/v1/watch?group=a&group=b").many().Cursor
	for _, body := range []string{
		`{"groups":[{"group":"a"},{"group":"b","keys":["x","y"]}]}`, `{"groups":[{"group":"a"}],"cursor":"` + cursor + `"}`, `{"cursor":null}`, `{"groups":{}}`,
		`{"groups":[{"group":"a","group":"b"}]}`, `{"groups":[[]]}`, `{"groups":[{"keys":[1]}]}`, `{"groups":[`, "",
	} {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		r := httptest.NewRequest("POST", "/v1/watch", strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		newAPI(t).glance(r, body)
	})
}

// glance sends a watch whose client disconnects at once. The result is empty if there
// was nothing to reply yet.
func (a *api) glance(r *http.Request, body string) {
	ctx, cancel := context.WithCancel(r.Context())
	cancel()
	recorder := httptest.NewRecorder()
	a.handler.ServeHTTP(recorder, r.WithContext(ctx))
	got := reply{t: a.t, status: recorder.Code, header: recorder.Result().Header, body: recorder.Body.String()}
	if got.status >= 500 || got.status == 200 && got.body == "" {
		if got.status != 200 {
			a.t.Errorf("got %d %s", got.status, got.body)
		}
		return
	}
	if err := checkDescribed(r, body, got); err != nil {
		a.t.Errorf("%s %s: %v\n%d %s", r.Method, r.URL, err, got.status, got.body)
	}
}
