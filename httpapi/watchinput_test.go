package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"tally/counter"
)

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
