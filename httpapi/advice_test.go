package httpapi_test

import (
	"strings"
	"testing"

	"tally/counter"
)

func TestUnknownPathNamesTheNearestRoute(t *testing.T) {
	a := newAPI(t)
	for request, want := range map[string]string{
		"GET /healthz":       "GET /readyz",
		"GET /metric":        "GET /metrics",
		"GET /openapi.json":  "GET /openapi.yaml",
		"GET /api/v2/groups": "GET /v1/groups",
		"GET /v1/groups/g":   "GET /v1/groups/g/counters",
		"GET /v1/cluster/":   "GET /v1/cluster",

		"POST /v1/groups/g/counters/a/increment": "POST /v1/groups/g/counters/a/increase",
		"GET /v1/groups/g/counters/a/DECR":       "POST /v1/groups/g/counters/a/decrease",
		"POST /v1/groups/g/increment":            "POST /v1/groups/g/increase",
		"POST /v1/groups/g/counters/a/increase/": "POST /v1/groups/g/counters/a/increase",
		"POST /groups/a%2Fb/likes/increase":      "POST /v1/groups/a%2Fb/counters/likes/increase",
		"PUT /v1/groups/g/counters/a/":           "PUT /v1/groups/g/counters/a",
		"DELETE /v1/group/g/counter/a":           "DELETE /v1/groups/g/counters/a",

		"GET /nowhere":                                "",
		"GET /console/none.js":                        "",
		"GET /group/g/counter/a":                      "", // three mistakes
		"GET /cluster/members/n1":                     "", // it could only be removed
		"GET /v1/groups/" + strings.Repeat("g", 1024): "",
	} {
		method, target, _ := strings.Cut(request, " ")
		detail := a.do(method, target, "").problem(counter.RouteNotFound).Detail
		_, suggestion, _ := strings.Cut(detail, "the nearest route is ")
		if got, _, _ := strings.Cut(suggestion, ";"); got != want {
			t.Errorf("%.60s: got %q, want the route %q", request, detail, want)
		}
	}
}

func TestMisplacedAmountIsShownTheBody(t *testing.T) {
	const likes, form, json = "/v1/groups/g/counters/likes", "application/x-www-form-urlencoded", "application/json"
	for _, test := range []struct {
		method, target, body, contentType string
		code                              counter.Code
		want                              int64
	}{
		{"POST", likes + "/increase?value=5", "", json, counter.InvalidRequest, 5},
		{"POST", likes + "/decrease?by=5", "", json, counter.InvalidRequest, -5},
		{"POST", likes + "/increase", "5", form, counter.UnsupportedMediaType, 5},
		{"POST", likes + "/increase", "value=5", form, counter.UnsupportedMediaType, 5},
		{"PUT", likes, "5\n", json, counter.InvalidRequest, 5},
		{"PUT", likes, "", json, counter.InvalidRequest, 1},
		{"POST", "/v1/groups/g/increase", "5", json, counter.InvalidRequest, 5},
	} {
		a := newAPI(t)
		detail := a.do(test.method, test.target, test.body, "Content-Type", test.contentType).problem(test.code).Detail
		_, example, _ := strings.Cut(detail, "such as ")
		path, _, _ := strings.Cut(test.target, "?")
		a.do(test.method, path, example).ok()
		if got := a.backend.groups()["g"]["likes"]; got != test.want {
			t.Errorf("%+v: following %q counted %d", test, detail, got)
		}
	}
}

func TestObjectWithoutItsAmountIsCorrected(t *testing.T) {
	const group, likes = "/v1/groups/g", "/v1/groups/g/counters/likes"
	a := newAPI(t)
	for _, test := range []struct{ method, target, body, want string }{
		{"POST", likes + "/increase", `{"max":5}`, `{"max":5,"value":1}`},
		{"POST", group + "/increase", `{"max":5}`, `{"counters":{"likes":1},"max":5}`},
		{"POST", likes + "/increase", `{"likes":5}`, `{"value":5}`},
		{"POST", likes + "/decrease", `{"by":2,"min":0}`, `{"min":0,"value":2}`},
		{"PUT", likes, `{}`, `{"value":1}`},
		{"PUT", group + "/counters", `{"a":5,"b":6}`, `{"counters":{"a":5,"b":6}}`},

		{"PUT", likes, `{"a":5,"b":6}`, ""},
		{"PUT", likes, `{"value":5,"b":6}`, ""},
		{"PUT", likes, `{"likes":"many"}`, ""},
		{"PUT", likes, `{"likes":5` + strings.Repeat(" ", 256) + `}`, ""},
		{"POST", likes + "/increase", `{"mix":5}`, ""},
		{"POST", likes + "/increase", `{"ttl":5}`, ""},
	} {
		detail := a.do(test.method, test.target, test.body).problem(counter.InvalidRequest).Detail
		if _, example, _ := strings.Cut(detail, "a body such as "); example != test.want {
			t.Errorf("%+v: got %q", test, detail)
		} else if example != "" {
			a.do(test.method, test.target, example).ok()
		}
	}
}

func TestMisplacedOptionListsOnlyOptions(t *testing.T) {
	const want = `set takes no "min"; its options are ["ttl" "ttlIfNone" "existing" "keep"]`
	reply := newAPI(t).do("PUT", "/v1/groups/g/counters/likes", `{"value":1,"min":0}`)
	if got := reply.problem(counter.InvalidRequest).Detail; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFirstMistakesGetAdvice(t *testing.T) {
	const likes = "/v1/groups/g/counters/likes"
	a := newAPI(t)
	for _, test := range []struct {
		target, body string
		code         counter.Code
		want         string
	}{
		{"/v1/counters/likes", "", counter.RouteNotFound, "/v1/groups/GROUP/counters/KEY"},
		{likes + "/reset", "", counter.RouteNotFound, "PUT sets it"},
		{likes, "", counter.MethodNotAllowed, "/KEY/increase"},
		{"/v1/groups", "", counter.MethodNotAllowed, "creates the group"},
		{likes + "/increase", `{"value":1,"idempotencyKey":"k"}`, counter.InvalidRequest, "header Idempotency-Key"},
		{likes + "/increase", `{"value":1,"user":"ann"}`, counter.InvalidRequest, "/contributions/USER"},
		{likes + "/increase", `{"value":1,"ttl":60}`, counter.InvalidRequest, `"60s"`},
		{"/v1/batch", `[]`, counter.InvalidRequest, `{"operations":[`},
	} {
		if detail := a.do("POST", test.target, test.body).problem(test.code).Detail; !strings.Contains(detail, test.want) {
			t.Errorf("POST %s %s: %q lacks %q", test.target, test.body, detail, test.want)
		}
	}
}
