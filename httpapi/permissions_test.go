package httpapi_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
)

// restricted returns an Authorization header of a service with these claims.
func restricted(t testing.TB, groups []string, may []identity.Verb) string {
	t.Helper()
	token, err := identity.Mint(tokenKey(t), identity.Claims{
		User: "ann", Role: identity.RoleService, Groups: groups, May: may, Issued: time.Now(), Expires: time.Now().Add(time.Hour),
	})
	if err != nil {
		t.Fatal(err)
	}
	return "Bearer " + token
}

// refused checks that the reply is counter.Forbidden with this detail, in the form of its route.
func (r reply) refused(detail string) {
	r.t.Helper()
	switch {
	case r.status == http.StatusOK:
		r.fails(10007)
	case r.body != "": // HEAD has none
		r.problem(counter.Forbidden)
	}
	if r.status != http.StatusOK && r.status != http.StatusForbidden || r.body != "" && !strings.Contains(r.body, detail) {
		r.t.Errorf("got %d %s, want %q", r.status, r.body, detail)
	}
}

// TestEveryRouteChecksGroupsAndVerbs makes each request with exactly the permissions that it needs,
// with all others, and for other groups. What is refused does not reach the backend.
func TestEveryRouteChecksGroupsAndVerbs(t *testing.T) {
	const one, original = "/v1/groups/room:1/counters/a", "/v4/group_open_http_svc/"
	tested := make(map[string]bool)
	for _, c := range []struct {
		route, method, target, body string
		needs                       []identity.Verb
	}{
		{"readCounters", "GET", "/v1/groups/room:1/counters", "", []identity.Verb{identity.Read}},
		{"setCounters", "PUT", "/v1/groups/room:1/counters", `{"counters":{"a":-1}}`, []identity.Verb{identity.Set}},
		{"deleteCounters", "DELETE", "/v1/groups/room:1/counters?all=true", "", []identity.Verb{identity.Delete}},
		{"increaseCounters", "POST", "/v1/groups/room:1/increase", `{"counters":{"a":1}}`, []identity.Verb{identity.Increase}},
		{"increaseCounters", "POST", "/v1/groups/room:1/increase", `{"counters":{"a":1,"b":-1}}`, []identity.Verb{identity.Increase, identity.Decrease}},
		{"decreaseCounters", "POST", "/v1/groups/room:1/decrease", `{"counters":{"a":1}}`, []identity.Verb{identity.Decrease}},
		{"readHold", "GET", "/v1/groups/room:1/holds/h", "", []identity.Verb{identity.Read}},
		{"listHolds", "GET", "/v1/groups/room:1/holds", "", []identity.Verb{identity.Read}},
		{"readTimeline", "GET", "/v1/groups/room:1/timeline?since=1h", "", []identity.Verb{identity.Read, identity.Watch}},
		{"readCounter", "GET", one, "", []identity.Verb{identity.Read}},
		{"setCounter", "PUT", one, `{"value":1}`, []identity.Verb{identity.Set}},
		{"deleteCounter", "DELETE", one, "", []identity.Verb{identity.Delete}},
		{"increaseCounter", "POST", one + "/increase", "", []identity.Verb{identity.Increase}},
		{"increaseCounter", "POST", one + "/increase", `{"value":-1}`, []identity.Verb{identity.Decrease}},
		{"decreaseCounter", "POST", one + "/decrease", "", []identity.Verb{identity.Decrease}},
		{"decreaseCounter", "POST", one + "/decrease", `{"value":-1}`, []identity.Verb{identity.Increase}},
		{"readContribution", "GET", one + "/contributions/ann", "", []identity.Verb{identity.Read}},
		{"readContribution", "GET", one + "/contributions/bob", "", []identity.Verb{identity.Read, identity.Contributors}},
		{"readCounters", "GET", "/v1/groups/room:1/counters?user=bob", "", []identity.Verb{identity.Read, identity.Contributors}},
		{"contribute", "PUT", one + "/contributions/ann", `{"value":1}`, []identity.Verb{identity.Contribute}},
		{"increaseContribution", "POST", one + "/contributions/ann/increase", "", []identity.Verb{identity.Contribute}},
		{"withdraw", "DELETE", one + "/contributions/ann", "", []identity.Verb{identity.Contribute}},
		{"readCounters", "GET", "/v1/groups/room:1/counters?wait=0s", "", []identity.Verb{identity.Read, identity.Watch}},
		{"listContributors", "GET", one + "/contributions", "", []identity.Verb{identity.Read, identity.Contributors}},
		{"listContributors", "GET", one + "/contributions?wait=0s", "", []identity.Verb{identity.Read, identity.Watch, identity.Contributors}},
		{"readRanking", "GET", "/v1/rankings/rooms", "", []identity.Verb{identity.Read}},
		{"batch", "POST", "/v1/batch", `{"operations":[{"op":"set","group":"room:1","counters":{"a":1}},{"op":"delete","group":"room:2","all":true}]}`, []identity.Verb{identity.Set, identity.Delete}},
		{"checkBatch", "POST", "/v1/batch/check", `{"operations":[{"op":"set","group":"room:1","counters":{"a":1}},{"op":"delete","group":"room:2","all":true}]}`, []identity.Verb{identity.Set, identity.Delete}},
		{"listGroups", "GET", "/v1/groups?prefix=room:", "", []identity.Verb{identity.List}},
		{"listGroups", "GET", "/v1/groups?prefix=room:&counters=true", "", []identity.Verb{identity.List, identity.Read}},
		{"deleteGroups", "DELETE", "/v1/groups?prefix=room:", "", []identity.Verb{identity.Delete}},
		{"watchGroup", "GET", "/v1/groups/room:1/watch", "", []identity.Verb{identity.Watch}},
		{"watchGroup", "HEAD", "/v1/groups/room:1/watch", "", []identity.Verb{identity.Watch}},
		{"watchGroups", "GET", "/v1/watch?group=room:1&group=room:2", "", []identity.Verb{identity.Watch}},
		{"watchGroups", "GET", "/v1/watch?prefix=room:&wait=0s", "", []identity.Verb{identity.List, identity.Watch}},
		{"watchGroupsByBody", "POST", "/v1/watch", `{"groups":[{"group":"room:1"},{"group":"room:2"}]}`, []identity.Verb{identity.Watch}},
		{"originalUpdate", "POST", original + "update_group_counter" + originalQuery, `{"GroupId":"room:1","GroupCounter":[{"Key":"a","Value":-1}],"Mode":"Increase"}`, []identity.Verb{identity.Decrease}},
		{"originalGet", "POST", original + "get_group_counter" + originalQuery, `{"GroupId":"room:1"}`, []identity.Verb{identity.Read}},
		{"originalDelete", "POST", original + "delete_group_counter" + originalQuery, `{"GroupId":"room:1"}`, []identity.Verb{identity.Delete}},
	} {
		tested[c.route] = true
		a := newAPI(t, withTokens(t))
		if c.route == "readTimeline" {
			a = newAPIWithHistory(t, withTokens(t))
		}
		a.backend.give("room:1", map[string]int64{"a": 1})
		if c.route == "readHold" {
			a.do("POST", one+"/increase", `{"value":1,"hold":"h","ttl":"1h"}`, "Authorization", restricted(t, nil, nil)).ok()
			a.backend.proposed = nil
		}
		call := func(groups []string, may []identity.Verb) reply {
			return a.do(c.method, c.target, c.body, "Authorization", restricted(t, groups, may))
		}
		for _, missing := range c.needs {
			others := slices.DeleteFunc(identity.Verbs(), func(v identity.Verb) bool { return v == missing })
			call(nil, others).refused("needs the permission " + string(missing))
		}
		call([]string{"hall:*", "room"}, nil).refused("the token is not for")
		if n := len(a.backend.proposed) + len(a.backend.readers); n > 0 {
			t.Errorf("%s: the backend got %d refused calls", c.route, n)
		}
		if got := call([]string{"room:*"}, c.needs); got.status != http.StatusOK || strings.Contains(got.body, `"FAIL"`) {
			t.Errorf("%s %s %s: got %d %s", c.method, c.target, c.body, got.status, got.body)
		}
	}
	// One of two permissions is enough.
	a := newAPI(t, withTokens(t))
	for route, request := range map[string][2]string{"releaseHold": {"DELETE", "/v1/groups/room:1/holds/h"}, "confirmHold": {"POST", "/v1/groups/room:1/holds/h/confirm"}} {
		tested[route] = true
		end := func(groups []string, may ...identity.Verb) reply {
			return a.do(request[0], request[1], "", "Authorization", restricted(t, groups, may))
		}
		end(nil, identity.Read, identity.Watch, identity.Set, identity.Delete, identity.List).refused("needs the permission increase")
		end([]string{"hall:*"}, identity.Increase, identity.Decrease).refused("the token is not for")
		if len(a.backend.proposed) > 0 {
			t.Errorf("%s: the backend got a refused call", route)
		}
		for _, verb := range []identity.Verb{identity.Increase, identity.Decrease} {
			if end([]string{"room:*"}, verb); len(a.backend.proposed) != 1 {
				t.Errorf("%s is refused with the permission %s", route, verb)
			}
			a.backend.proposed = nil
		}
	}
	// These requests concern all groups.
	for route, request := range map[string][3]string{
		"withdrawAll":    {"DELETE", "/v1/contributions/bob"},
		"declareRanking": {"PUT", "/v1/rankings/rooms", `{"prefix":"room:","key":"a"}`},
		"deleteRanking":  {"DELETE", "/v1/rankings/rooms"},
	} {
		tested[route] = true
		call := func(groups []string, may identity.Verb) reply {
			return a.do(request[0], request[1], request[2], "Authorization", restricted(t, groups, []identity.Verb{may}))
		}
		call(nil, identity.Set).refused("needs the permission delete")
		call([]string{"room:*"}, identity.Delete).refused("the token is not for")
		call(nil, identity.Delete).ok()
	}
	tested["listContributions"] = true
	list := func(groups []string, may []identity.Verb) reply {
		return a.get("/v1/contributions/bob", "Authorization", restricted(t, groups, may))
	}
	needs := []identity.Verb{identity.List, identity.Read, identity.Contributors}
	for i, missing := range needs {
		list(nil, slices.Delete(slices.Clone(needs), i, i+1)).refused("needs the permission " + string(missing))
	}
	list([]string{"room:*"}, needs).refused("the token is not for")
	list(nil, needs).ok()
	tested["query"] = true     // by TestEachPartNeedsItsPermissions
	tested["bulk"] = true      // by TestEachChangeOfABulkNeedsItsPermissions
	tested["listNodes"] = true // it names no groups
	tested["listRankings"] = true
	a = newAPI(t, withTokens(t)) // with the ranking that was deleted above
	for pattern, listed := range map[string]bool{"room:*": true, "room:1*": false} {
		if got := a.get("/v1/rankings", "Authorization", restricted(t, []string{pattern}, nil)); strings.Contains(got.body, "rooms") != listed {
			t.Errorf("a token for %s got %s", pattern, got.body)
		}
	}
	for _, rt := range httpapi.Routes() {
		for _, p := range identity.Permissions() {
			if p.Action == rt.Action && p.OnGroups && !tested[rt.Name] {
				t.Errorf("%s is about groups, and is not tested here", rt.Name)
			}
		}
	}
}

// TestWatchNamesTheRefusedGroup: the error names the group, so that a client can continue with the
// others.
func TestWatchNamesTheRefusedGroup(t *testing.T) {
	a := newAPI(t, withTokens(t))
	token := restricted(t, []string{"room:*"}, nil)
	for body, code := range map[string]counter.Code{
		`{"groups":[{"group":"room:1"},{"group":"hall"}]}`:                            counter.Forbidden,
		`{"groups":[{"group":"room:1"},{"group":"room:@TOPIC#"},{"group":"room:2"}]}`: counter.UnsupportedGroup,
	} {
		if p := a.do("POST", "/v1/watch", body, "Authorization", token).problem(code); p.Operation == nil || *p.Operation != 1 {
			t.Errorf("%s: got %+v", body, p)
		}
	}
}

// TestBatchNeedsAllPermissions: the error names the operation, and nothing is applied.
func TestBatchNeedsAllPermissions(t *testing.T) {
	a := newAPI(t, withTokens(t))
	token := restricted(t, []string{"room:*"}, []identity.Verb{identity.Increase})
	for body, want := range map[string]string{
		`{"operations":[{"op":"increase","group":"room:1","counters":{"a":1}},{"op":"set","group":"room:1","counters":{"a":1}}]}`:    "permission set",
		`{"operations":[{"op":"increase","group":"room:1","counters":{"a":1}},{"op":"increase","group":"hall","counters":{"a":1}}]}`: "hall",
	} {
		p := a.do("POST", "/v1/batch", body, "Authorization", token).problem(counter.Forbidden)
		if p.Operation == nil || *p.Operation != 1 || p.Param != "Authorization" || !p.Definite || !strings.Contains(p.Detail, want) {
			t.Errorf("got %+v", p)
		}
	}
	if len(a.backend.proposed) > 0 {
		t.Errorf("applied %v", a.backend.proposed)
	}
}

// TestReplayNeedsThePermission: a token that allows less does not get the result of an earlier
// change of the same user.
func TestReplayNeedsThePermission(t *testing.T) {
	a := newAPI(t, withTokens(t))
	set := func(may ...identity.Verb) reply {
		return a.do("PUT", "/v1/groups/g/counters/a", `{"value":7}`, "Authorization", restricted(t, nil, may), "Idempotency-Key", "k")
	}
	set(identity.Set).ok()
	a.backend.replay = true
	set(identity.Read).problem(counter.Forbidden)
	set(identity.Set).ok()
}

// TestWatchNeedsThePermissionForEachGroup: a watch is refused if the token is not for one of its
// groups.
func TestWatchNeedsThePermissionForEachGroup(t *testing.T) {
	a := newAPI(t, withTokens(t))
	token := restricted(t, []string{"room:1"}, nil)
	a.get("/v1/watch?group=room:1&group=room:2", "Authorization", token).refused("room:2")
	a.do("POST", "/v1/watch", `{"groups":[{"group":"room:1"},{"group":"room:2"}]}`, "Authorization", token).refused("room:2")
	a.get("/v1/watch?group=room:1", "Authorization", token).ok()
}
