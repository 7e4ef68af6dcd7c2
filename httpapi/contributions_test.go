package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/testkit/clustertest"
)

const gifts = "/v1/groups/g/counters/gifts/contributions"

func TestContributions(t *testing.T) {
	onFollower(t, func(a *api, c *clustertest.Cluster) {
		const ann = `{"group":"g","key":"gifts","user":"ann","revision":_,`
		a.get(gifts + "/ann").like(ann + `"value":0,"counter":0,"contributors":0}`)
		a.get("/v1/groups/g/counters?user=ann").like(`{"group":"g","revision":_,"modRevision":_,"counters":{},"contributions":{}}`)
		a.do("PUT", gifts+"/ann", `{"value":5,"existing":true}`).problem(counter.CounterNotFound)
		a.do("POST", "/v1/groups/g/counters/gifts/increase", `{"value":5,"existing":true}`).problem(counter.CounterNotFound)

		start := a.do("PUT", gifts+"/b%2Fob", `{"value":"9007199254740993"}`).page().Revision
		for range 2 {
			a.do("POST", gifts+"/ann/increase?int64=string", "", "Idempotency-Key", "k").like(ann + `"value":"1","counter":"9007199254740994","contributors":2}`)
		}
		a.get(fmt.Sprint("/v1/groups/g/watch?after=", start)).like(`{"group":"g","revision":_,"cursor":_,"events":[` +
			`{"revision":_,"type":"increase","group":"g","key":"gifts","value":9007199254740994,"delta":1,"contributor":"ann","contribution":1,"timeMs":_}]}`)
		a.do("DELETE", gifts+"/b%2Fob", "").like(`{"group":"g","key":"gifts","user":"b/ob","revision":_,"value":0,"counter":1,"contributors":1}`)

		a.do("PUT", gifts+"/ann", `{"value":9,"max":4}`).problem(counter.OutOfBounds)
		a.do("PUT", gifts+"/ann", `{"value":9,"max":4,"clamp":true,"ttl":"1s"}`).like(ann + `"value":4,"counter":4,"contributors":1,"expires":_}`)
		c.WaitFor("the expiry", func() bool { return strings.Contains(a.get(gifts+"/ann").body, `"value":0,"counter":0,`) })

		a.do("POST", "/v1/batch", `{"operations":[
			{"op":"contribute","group":"p","user":"..","counters":{"yes":1}},
			{"op":"increase-contribution","group":"p","user":"..","counters":{"no":1},"exclusive":["yes","no"]},
			{"op":"withdraw","group":"p","user":"bob","keys":["no"]}]}`).like(`{"revision":_,"results":[` +
			`{"group":"p","user":"..","contributions":{"yes":{"value":1,"counter":1,"contributors":1}}},` +
			`{"group":"p","user":"..","contributions":{"no":{"value":1,"counter":1,"contributors":1},"yes":{"value":0,"counter":0,"contributors":0}}},` +
			`{"group":"p","user":"bob","contributions":{"no":{"value":0,"counter":1,"contributors":1}}}]}`)
		a.get("/v1/groups/p/counters?key=no&user=..").like(
			`{"group":"p","revision":_,"modRevision":_,"counters":{"no":1},"contributions":{"no":{"value":1,"counter":1,"contributors":1}}}`)
	})
}

func TestKeep(t *testing.T) {
	onFollower(t, func(a *api, _ *clustertest.Cluster) {
		a.do("PUT", gifts+"/ann", `{"value":300,"keep":"highest"}`).like(`{"group":"g","key":"gifts","user":"ann","revision":_,"changed":true,"value":300,"counter":300,"contributors":1}`)
		for range 2 {
			a.do("POST", "/v1/batch", `{"operations":[
				{"op":"contribute","group":"g","user":"ann","counters":{"gifts":200},"keep":"highest"},
				{"op":"set","group":"h","counters":{"time":7},"keep":"lowest"}]}`, "Idempotency-Key", "k").like(`{"revision":_,"results":[` +
				`{"group":"g","changed":false,"user":"ann","contributions":{"gifts":{"value":300,"counter":300,"contributors":1}}},` +
				`{"group":"h","changed":true,"counters":{"time":7}}]}`)
		}
		a.do("PUT", "/v1/groups/h/counters", `{"counters":{"time":8},"keep":"lowest"}`).like(`{"group":"h","revision":_,"changed":false,"counters":{"time":7}}`)
		for _, body := range []string{`{"value":1,"keep":"best"}`, `{"value":1,"keep":""}`, `{"value":1,"keep":true}`, `{"value":1,"keep":"lowest","exclusive":["a"]}`} {
			if p := a.do("PUT", gifts+"/ann", body).problem(counter.InvalidRequest); p.Param != "keep" {
				a.t.Errorf("%s: got %+v", body, p)
			}
		}
		a.do("POST", gifts+"/ann/increase", `{"value":1,"keep":"highest"}`).problem(counter.InvalidRequest)
	})
}

func TestSettle(t *testing.T) {
	onFollower(t, func(a *api, _ *clustertest.Cluster) {
		const tokens, confirm = "/v1/groups/g/counters/tokens", "/v1/groups/g/holds/h/confirm"
		a.do("POST", tokens+"/increase", `{"value":4000,"hold":"h","ttl":"1m"}`).ok()
		for _, body := range []string{`{}`, `{"value":1200}`, `{"counters":{}}`, `{"counters":null}`, `{"counters":{"tokens":-1}}`, `{"counters":{"tokens":1},"ttl":"1m"}`, `{"counters":{"tokens":1},"hold":"other"}`} {
			if p := a.do("POST", confirm, body).problem(counter.InvalidRequest); strings.Contains(p.Detail, "leave") {
				a.t.Errorf("%s: the advice would confirm everything: %s", body, p.Detail)
			}
		}
		a.do("POST", confirm, `{"counters":{"tokens":4001}}`).problem(counter.OutOfBounds)
		a.do("POST", confirm, `{"counters":{"token":1}}`).problem(counter.CounterNotFound)
		for range 2 {
			a.do("POST", confirm, `{"counters":{"tokens":1200}}`, "Idempotency-Key", "k").like(`{"group":"g","revision":_,"endedHolds":1}`)
		}
		a.do("POST", confirm, `{"counters":{"tokens":1200}}`).problem(counter.HoldConfirmed)
		a.do("POST", "/v1/batch", `{"operations":[{"op":"increase","group":"g","counters":{"tokens":50},"hold":"next","ttl":"1m"},
			{"op":"confirm","group":"g","hold":"next","counters":{"tokens":34}}]}`).ok()
		a.get(tokens).has(200, 1234)
	})
}

func TestListAndWithdrawAllInSteps(t *testing.T) {
	onFollower(t, func(a *api, c *clustertest.Cluster) {
		for _, half := range []string{"a", "b"} {
			var operations []string
			for i := range 600 {
				operations = append(operations, fmt.Sprintf(`{"op":"contribute","group":"%s%d","user":"ann","counters":{"gifts":2}}`, half, i))
			}
			if got := c.Leader().Do("POST", "/v1/batch", `{"operations":[`+strings.Join(operations, ",")+`]}`); !got.OK() {
				a.t.Fatal(got)
			}
		}
		a.do("PUT", "/v1/groups/b7/counters/gifts/contributions/bob", `{"value":3}`).ok()
		a.get("/v1/contributions/bob?int64=string").like(`{"user":"bob","contributions":[{"group":"b7","key":"gifts","value":"3","counter":"5","contributors":2}]}`)
		a.get("/v1/contributions/cy").like(`{"user":"cy","contributions":[]}`)
		most := a.get("/v1/contributions/ann?limit=1000")
		rest := a.get("/v1/contributions/ann?limit=1000&cursor=" + most.page().Next)
		if m, r := strings.Count(most.body, `"gifts"`), strings.Count(rest.body, `"gifts"`); m != 1000 || r != 200 || rest.page().Next != "" {
			a.t.Errorf("the steps list %d and %d contributions", m, r)
		}
		first := a.do("DELETE", "/v1/contributions/ann", "").page()
		if first.Withdrawn != 1000 {
			a.t.Errorf("the first step is %+v", first)
		}
		a.do("DELETE", "/v1/contributions/ann?cursor="+first.Next, "").like(`{"user":"ann","withdrawn":200}`)
		a.do("DELETE", "/v1/contributions/ann", "").like(`{"user":"ann","withdrawn":0}`)
		a.get("/v1/groups/b7/counters/gifts").has(200, 3)
	})
}

func TestWithdrawAllOfSomeKeys(t *testing.T) {
	onFollower(t, func(a *api, c *clustertest.Cluster) {
		var operations []string
		for i := range 400 {
			operations = append(operations, fmt.Sprintf(`{"op":"contribute","group":"g%d","user":"bot","counters":{"gifts":2,"hearts":9,"likes":1}}`, i))
		}
		if got := c.Leader().Do("POST", "/v1/batch", `{"operations":[`+strings.Join(operations, ",")+`]}`); !got.OK() {
			a.t.Fatal(got)
		}
		const bot = "/v1/contributions/bot?"
		unfiltered := a.get(bot + "limit=1").page().Next
		first := a.do("DELETE", bot+"key=hearts&key=likes", "").page()
		for _, query := range []string{"cursor=" + first.Next, "key=hearts&cursor=" + first.Next, "key=gifts&key=hearts&key=likes&cursor=" + first.Next, "key=gifts&cursor=" + unfiltered} {
			a.do("DELETE", bot+query, "").problem(counter.InvalidRequest)
		}
		a.do("DELETE", bot+"key=", "").problem(counter.InvalidKey)
		a.get(bot + "cursor=" + first.Next).like(`{"user":"bot","contributions":[]}`) // as a plain cursor, it is past the end
		rest := a.do("DELETE", bot+"key=likes&key=hearts&cursor="+first.Next, "").page()
		if first.Withdrawn+rest.Withdrawn != 800 || rest.Next != "" {
			a.t.Errorf("the steps are %+v and %+v", first, rest)
		}
		a.get("/v1/groups/g7/counters/gifts").has(200, 2)
		a.do("DELETE", bot, "").like(`{"user":"bot","withdrawn":400}`)
	})
}

func TestBadInputOfContributionsAndRankings(t *testing.T) {
	const ranking, batch = "/v1/rankings/rooms", "/v1/batch"
	operation := func(text string) string { return `{"operations":[{"group":"g",` + text + `}]}` }
	long := strings.Repeat("n", 129)
	a := newAPI(t)
	for _, c := range []struct{ method, target, body, param string }{
		{"PUT", gifts + "/ann", `{}`, "value"},
		{"PUT", gifts + "/ann", `{"value":1,"exclusiv":["a"]}`, "exclusiv"},
		{"PUT", gifts + "/ann", `{"value":1,"exclusive":["a","a"]}`, "exclusive"},
		{"PUT", gifts + "/ann", `{"value":1,"existing":1}`, "existing"},
		{"PUT", gifts + "/ann", `{"value":1,"user":"bob"}`, "user"},
		{"PUT", gifts + "/ann", `{"value":1,"hold":"h","ttl":"1m"}`, "hold"},
		{"PUT", gifts + "/" + long, `{"value":1}`, "user"},
		{"POST", gifts + "//increase", "", "user"},
		{"GET", gifts + "/%FF", "", "user"},
		{"GET", "/v1/groups/g/counters?user=", "", "user"},
		{"PUT", "/v1/groups/g/counters/a", `{"value":1,"exclusive":["b"]}`, "exclusive"},
		{"POST", batch, operation(`"op":"contribute","counters":{"a":1}`), "user"},
		{"POST", batch, `{"operations":[{"op":"contribute","group":"g","counters":{"a":1}}]}`, "user"}, // the fast path
		{"POST", batch, operation(`"op":"increase","user":"ann","counters":{"a":1}`), "user"},
		{"POST", batch, operation(`"op":"withdraw","user":"ann","all":true`), "all"},
		{"POST", batch, operation(`"op":"delete","keys":["a"],"existing":true`), "existing"},
		{"DELETE", "/v1/contributions/a%00", "", "user"},
		{"DELETE", "/v1/contributions/ann?cursor=", "", "cursor"},

		{"PUT", ranking, `{"key":"a"}`, "prefix"},
		{"PUT", ranking, `{"prefix":""}`, "key"},
		{"PUT", ranking, `{"prefix":"\n","key":"a"}`, "prefix"},
		{"PUT", ranking, `{"prefix":"","key":"a","order":"asc"}`, "order"},
		{"PUT", "/v1/rankings/" + long, `{"prefix":"","key":"a"}`, "name"},
		{"DELETE", "/v1/rankings/%2E", "", "name"},
		{"GET", ranking + "?limit=1001", "", "limit"},
		{"GET", ranking + "?order=up", "", "order"},
		{"GET", ranking + "?around=", "", "around"},
		{"GET", ranking + "?cursor=!", "", "cursor"},
		{"GET", gifts + "?cursor=YQ", "", "cursor"},
		{"GET", gifts + "?cursor=AAAAAAAAAAAA&around=ann", "", "around"},
		{"GET", ranking + "?wait=1s&around=g", "", "around"},
		{"GET", ranking + "?wait=1s&cursor=AAAAAAAAAAAA", "", "cursor"},
		{"GET", ranking + "?version=7", "", "version"},
		{"GET", "/v1/rankings/%00?wait=0s", "", "name"},
	} {
		if p := a.do(c.method, c.target, c.body).problem(counter.InvalidRequest); p.Param != c.param {
			t.Errorf("%s %s %s: got %+v, want the parameter %q", c.method, c.target, c.body, p, c.param)
		}
	}
	for _, query := range []string{"?version=", "?wait=1s"} {
		a.get(ranking+query, "Accept", "text/event-stream").problem(counter.InvalidRequest)
	}
	if len(a.backend.proposed) > 0 {
		t.Errorf("applied %v", a.backend.proposed)
	}
}
