package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"tally/counter"
)

func TestCounters(t *testing.T) {
	a := newAPI(t)
	for _, step := range []struct{ method, target, body, want string }{
		{"PUT", "/v1/groups/g/counters", `{"counters":{"b":2,"a":1}}`, `{"group":"g","revision":101,"counters":{"b":2,"a":1}}`},
		{"GET", "/v1/groups/g/counters", "", `{"group":"g","revision":101,"modRevision":101,"counters":{"a":1,"b":2}}`},
		{"GET", "/v1/groups/g/counters?key=b&key=none", "", `{"group":"g","revision":101,"modRevision":101,"counters":{"b":2}}`},
		{"GET", "/v1/groups/g/counters?consistency=stale&int64=string", "", `{"group":"g","revision":101,"modRevision":101,"counters":{"a":"1","b":"2"}}`},
		{"GET", "/v1/groups/g/counters/a?consistency=linearizable", "", `{"group":"g","revision":101,"modRevision":101,"key":"a","value":1}`},
		{"GET", "/v1/groups/g/counters/a?int64=string", "", `{"group":"g","revision":101,"modRevision":101,"key":"a","value":"1"}`},
		{"PUT", "/v1/groups/g/counters/a", `{"value":5}`, `{"group":"g","revision":102,"key":"a","value":5,"counters":{"a":5}}`},
		{"POST", "/v1/groups/g/counters/a/increase", `{"value":"2"}`, `{"group":"g","revision":103,"key":"a","value":7,"counters":{"a":7}}`},
		{"POST", "/v1/groups/g/counters/a/increase", "", `{"group":"g","revision":104,"key":"a","value":8,"counters":{"a":8}}`},
		{"POST", "/v1/groups/g/counters/a/decrease?int64=string", "", `{"group":"g","revision":105,"key":"a","value":"7","counters":{"a":"7"}}`},
		{"POST", "/v1/groups/g/counters/a/decrease", `{"value":-3}`, `{"group":"g","revision":106,"key":"a","value":10,"counters":{"a":10}}`},
		{"POST", "/v1/groups/g/increase", `{"counters":{"a":2,"c":0}}`, `{"group":"g","revision":107,"counters":{"a":12,"c":0}}`},
		{"POST", "/v1/groups/g/decrease", ` {"counters" : {"a":"2"}}` + "\n", `{"group":"g","revision":108,"counters":{"a":10}}`},
		{"DELETE", "/v1/groups/g/counters/c", "", `{"group":"g","revision":109,"deleted":["c"]}`},
		{"DELETE", "/v1/groups/g/counters/c", "", `{"group":"g","revision":110,"deleted":[]}`},
		{"DELETE", "/v1/groups/g/counters?key=b&key=c", "", `{"group":"g","revision":111,"deleted":["b"]}`},
		{"POST", "/v1/batch", `{"operations":[{"op":"increase","group":"g","counters":{"a":1}},{"op":"set","group":"h","counters":{"x":1,"y":-1}},
			{"op":"delete","group":"h","keys":["y"]},{"op":"decrease","group":"h","counters":{"x":1}},{"op":"delete","group":"g","all":true}]}`,
			`{"revision":112,"results":[{"group":"g","counters":{"a":11}},{"group":"h","counters":{"x":1,"y":-1}},{"group":"h","deleted":["y"]},{"group":"h","counters":{"x":0}},{"group":"g","deletedCount":1}]}`},
		{"DELETE", "/v1/groups/h/counters?all=true", "", `{"group":"h","revision":113,"deletedCount":1}`},
		{"GET", "/v1/groups/h/counters", "", `{"group":"h","revision":113,"modRevision":0,"counters":{}}`},
	} {
		a.do(step.method, step.target, step.body).is(200, step.want+"\n")
	}
}

// HTTP libraries send no parameter for an empty list.
func TestDeleteWithoutKeysDeletesNothing(t *testing.T) {
	a := newAPI(t)
	const counters = "/v1/groups/g/counters"
	a.do("PUT", counters, `{"counters":{"a":1,"b":2}}`).ok()
	for _, query := range []string{"", "?", "?int64=string", "?all=false", "?all=true&key=a"} {
		if p := a.do("DELETE", counters+query, "").problem(counter.InvalidRequest); !strings.Contains(p.Detail, `"all"`) {
			t.Errorf("%q: %s", query, p.Detail)
		}
	}
	for _, keys := range []string{"", `,"keys":[]`, `,"keys":[],"all":false`} {
		batch := `{"operations":[{"op":"delete","group":"g"` + keys + `}]}`
		a.do("POST", "/v1/batch", batch).problem(counter.InvalidRequest)
		if got := a.do("POST", "/v1/bulk", `{"changes":[`+batch+`]}`).body; !strings.Contains(got, "invalid_request") {
			t.Errorf("%s in a bulk request: %s", batch, got)
		}
	}
	a.do("DELETE", counters+"?all=true", "").is(200, `{"group":"g","revision":102,"deletedCount":2}`+"\n")
}

func TestPrefixMustNotEndLikeAPattern(t *testing.T) {
	a := newAPI(t)
	a.do("POST", "/v1/groups/a*b/counters/n/increase", "").ok()
	for _, refused := range []reply{
		a.get("/v1/groups?prefix=a*"), a.get("/v1/groups?prefix=*"), a.do("DELETE", "/v1/groups?prefix=a*", ""),
		a.get("/v1/watch?prefix=a*&wait=0s"), a.get("/v1/cluster/usage?prefix=a*"), a.get("/v1/cluster/overview?prefix=a*"),
		a.do("PUT", "/v1/rankings/top", `{"prefix":"a*","key":"n"}`),
	} {
		if p := refused.problem(counter.InvalidRequest); p.Param != "prefix" || !strings.Contains(p.Detail, "not a pattern") {
			t.Errorf("got %+v", p)
		}
	}
	if got := a.get("/v1/groups?prefix=a*b").body; !strings.Contains(got, `"a*b"`) {
		t.Errorf("a star within a prefix: %s", got)
	}
}

func TestValuesKeepEveryDigit(t *testing.T) {
	a := newAPI(t)
	a.do("PUT", "/v1/groups/g/counters", `{"counters":{"max":9223372036854775807,"min":"-9223372036854775808"}}`).
		is(200, `{"group":"g","revision":101,"counters":{"max":9223372036854775807,"min":-9223372036854775808}}`+"\n")
	a.get("/v1/groups/g/counters/min", "Accept", "text/plain").is(200, "-9223372036854775808\n")
}

func TestPlainText(t *testing.T) {
	a := newAPI(t)
	a.backend.give("g", map[string]int64{"a": 7})
	for accept, plain := range map[string]bool{
		"text/plain":                        true,
		"text/plain;q=0.9, */*;q=0.1":       true,
		"application/json;q=0.5,text/plain": true,
		"":                                  false,
		"*/*":                               false,
		"application/json, text/plain, */*": false,
		"text/html":                         false,
		"text/plain;q=0":                    false,
		";;;":                               false,
	} {
		got := a.get("/v1/groups/g/counters/a", "Accept", accept)
		if (got.body == "7\n") != plain {
			t.Errorf("Accept: %s gave %s", accept, got.body)
		}
		if got.header.Get("Vary") != "Accept" {
			t.Errorf("Vary: %q", got.header.Get("Vary"))
		}
	}
}

func TestConditions(t *testing.T) {
	a := newAPI(t)
	const target, body = "/v1/groups/g/counters", `{"counters":{"a":1}}`
	a.do("PUT", target, body, "If-None-Match", "*").is(200, `{"group":"g","revision":101,"counters":{"a":1}}`+"\n")
	if p := a.do("PUT", target, body, "If-None-Match", "*").problem(counter.RevisionMismatch); p.Revision != 102 || !p.Definite {
		t.Errorf("got %+v", p)
	}
	etag := a.get(target).header.Get("ETag")
	if etag != `"101"` {
		t.Errorf("ETag %s", etag)
	}
	a.do("PUT", target, body, "If-Match", etag).is(200, `{"group":"g","revision":103,"counters":{"a":1}}`+"\n")
	a.do("PUT", target, body, "If-Match", etag).problem(counter.RevisionMismatch)
	a.do("PUT", "/v1/groups/new/counters", body, "If-Match", `"0"`).is(200, `{"group":"new","revision":105,"counters":{"a":1}}`+"\n")
}

func TestOneCounterTakesItsETag(t *testing.T) {
	a := newAPI(t)
	const target = "/v1/groups/g/counters/a"
	a.increase("g", "a")
	a.increase("g", "b")
	etag := a.get(target).header.Get("ETag")
	a.do("PUT", target, `{"value":2}`, "If-Match", etag).has(200, 2)
	a.do("PUT", target, `{"value":3}`, "If-Match", etag).problem(counter.RevisionMismatch)
	a.get(target).has(200, 2)
}

func TestEmptyListsInABatchAreRefused(t *testing.T) {
	a := newAPI(t)
	a.increase("g", "a")
	for _, operation := range []string{`"op":"delete"`, `"op":"withdraw","user":"ann"`, `"op":"require","min":0`} {
		for _, keys := range []string{``, `,"keys":[]`, `,"keys":null`, `,"keys":{}`} {
			a.do("POST", "/v1/batch", batchOnG(operation+keys)).problem(counter.InvalidRequest)
		}
	}
	for _, counters := range []string{`{}`, `[]`, `null`} {
		a.do("POST", "/v1/batch", batchOnG(`"op":"confirm","hold":"h","counters":`+counters)).problem(counter.InvalidRequest)
	}
	a.get("/v1/groups/g/counters/a").has(200, 1)
}

func TestSpacesAndCaseInNames(t *testing.T) {
	a := newAPI(t)
	for _, key := range []string{"a%20b", "a+b", "A%20b"} {
		a.do("POST", "/v1/groups/g/counters/"+key+"/increase", "").has(200, 1)
	}
	a.get("/v1/groups/g/counters").is(200, `{"group":"g","revision":103,"modRevision":103,"counters":{"A b":1,"a b":1,"a+b":1}}`+"\n")
}

// TestDeleteGroups deletes groups in several requests. Each request stops at its limit, or after
// enough counters.
func TestDeleteGroups(t *testing.T) {
	a := newAPI(t)
	for i := range 120 {
		a.backend.give(fmt.Sprintf("room:%03d", i), map[string]int64{"x": 1})
		counters := make(map[string]int64)
		for k := range counter.GroupCountersMax {
			counters[fmt.Sprint(k)] = 1
		}
		a.backend.give(fmt.Sprintf("show:%03d", i), counters)
	}
	a.backend.give("room", map[string]int64{"x": 1})
	remain := func(want int) {
		t.Helper()
		if got := len(a.backend.groups()); got != want {
			t.Errorf("%d groups remain, want %d", got, want)
		}
	}
	a.do("DELETE", "/v1/groups?prefix=room:&limit=100", "").is(200, `{"revision":342,"deletedGroups":100,"next":"cm9vbTowOTk"}`+"\n")
	remain(141)
	a.do("DELETE", "/v1/groups?prefix=room:&limit=100&cursor=cm9vbTowOTk", "").is(200, `{"revision":343,"deletedGroups":20}`+"\n")
	a.do("DELETE", "/v1/groups?prefix=room:", "").is(200, `{"revision":343,"deletedGroups":0}`+"\n")
	remain(121)
	a.do("DELETE", "/v1/groups?prefix=show:", "").is(200, `{"revision":344,"deletedGroups":50,"next":"c2hvdzowNDk"}`+"\n")
	for _, query := range []string{"", "?prefix=", "?all=false", "?all=true&prefix=room", "?all=true&cursor=!"} {
		a.do("DELETE", "/v1/groups"+query, "").problem(counter.InvalidRequest)
	}
	a.do("DELETE", "/v1/groups?all=true", "", "Idempotency-Key", "k").problem(counter.InvalidRequest)
	remain(71)
	a.do("DELETE", "/v1/groups?all=true", "").ok()
	a.do("DELETE", "/v1/groups?all=true", "").is(200, `{"revision":346,"deletedGroups":20}`+"\n")
	remain(0)
}

func TestListGroups(t *testing.T) {
	a := newAPI(t)
	for _, name := range []string{"b/1", "a", "b 2", "c"} {
		a.backend.give(name, map[string]int64{"x": 1})
	}
	a.get("/v1/groups").is(200, `{"revision":104,"groups":[{"group":"a","size":1,"modRevision":102},{"group":"b 2","size":1,"modRevision":103},{"group":"b/1","size":1,"modRevision":101},{"group":"c","size":1,"modRevision":104}]}`+"\n")
	a.get("/v1/groups?prefix=b&limit=1").is(200, `{"revision":104,"groups":[{"group":"b 2","size":1,"modRevision":103}],"next":"YiAy"}`+"\n")
	a.get("/v1/groups?prefix=b&limit=1&cursor=YiAy").is(200, `{"revision":104,"groups":[{"group":"b/1","size":1,"modRevision":101}]}`+"\n")
	a.get("/v1/groups?prefix=c&counters=true&int64=string").is(200, `{"revision":104,"groups":[{"group":"c","size":1,"modRevision":104,"counters":{"x":"1"}}]}`+"\n")
	a.get("/v1/groups?prefix=zz").is(200, `{"revision":104,"groups":[]}`+"\n")
}

func TestMutationCarriesTheCaller(t *testing.T) {
	a := newAPI(t)
	a.backend.replay = true
	got := a.do("POST", "/v1/groups/g/counters/a/increase", "", "X-Tally-User", "zoë", "X-Request-Id", "r-1", "Idempotency-Key", "k-1")
	if got.header.Get("Idempotent-Replayed") != "true" || got.header.Get("X-Request-Id") != "r-1" {
		t.Errorf("headers %v", got.header)
	}
	m := a.backend.proposed[0]
	if m.User != "zoë" || m.RequestID != "r-1" || m.IdempotencyKey != "k-1" || m.Batch {
		t.Errorf("proposed %+v", m)
	}
}

func TestConditionalRead(t *testing.T) {
	const target, body = "/v1/groups/g/counters", `{"counters":{"a":1}}`
	a := newAPI(t)
	a.get(target, "If-None-Match", "*").ok()
	a.do("PUT", target, body).ok()
	for _, path := range []string{target, target + "?key=a", target + "/a"} {
		etag := a.get(path).header.Get("ETag")
		for _, tags := range []string{etag, "W/" + etag, `"1", ` + etag, "*"} {
			if got := a.get(path, "If-None-Match", tags); got.status != 304 || got.body != "" || got.header.Get("ETag") != etag {
				t.Errorf("%s with %s: %d %v %s", path, tags, got.status, got.header, got.body)
			}
		}
		a.do("PUT", target, body, "If-Match", "W/"+etag).ok()
		a.do("PUT", target, body, "If-Match", "W/"+etag).problem(counter.RevisionMismatch)
		a.get(path, "If-None-Match", etag).ok()
	}
	a.get(target+"/missing", "If-None-Match", "*").problem(counter.CounterNotFound)
	a.get("/v1/groups", "If-None-Match", `"1"`).ok()
}

func TestNamesInTheQuery(t *testing.T) {
	a := newAPI(t)
	a.do("POST", "/v1/groups/-/counters/-/increase?key=..&int64=string&group=%2Fa+b%252F", "").
		is(200, `{"group":"/a b%2F","revision":101,"key":"..","value":"1","counters":{"..":"1"}}`+"\n")
	a.do("POST", "/v1/groups/-/counters/-/increase", "").
		is(200, `{"group":"-","revision":102,"key":"-","value":1,"counters":{"-":1}}`+"\n")
	for _, rest := range []string{"g/counters?group=h", "-/counters?group=", "-/counters?group=g&group=h", "-/counters?group=%2"} {
		if p := a.do("DELETE", "/v1/groups/"+rest, "").problem(counter.InvalidRequest); p.Param != "group" {
			t.Errorf("%s: the parameter is %q", rest, p.Param)
		}
	}
}
