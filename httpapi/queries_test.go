package httpapi_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

func reads(parts ...string) string { return `{"reads":[` + strings.Join(parts, ",") + `]}` }

func (r reply) results() (results []json.RawMessage) {
	r.t.Helper()
	r.ok()
	if err := json.Unmarshal([]byte(r.body), &struct{ Results *[]json.RawMessage }{&results}); err != nil {
		r.t.Fatal(err)
	}
	return results
}

// Each result is the reply to the single read, and named entries are those of the whole ranking.
func TestQueryAgreesWithSingleReads(t *testing.T) {
	onFollower(t, func(a *api, c *clustertest.Cluster) {
		random := rand.New(rand.NewPCG(1, 2))
		a.do("PUT", busiest, declaration).ok()
		for i := range 30 {
			a.do("PUT", fmt.Sprintf("%s/live:%d", gifts, i), fmt.Sprintf(`{"value":%d}`, 1+random.IntN(6))).ok()
			a.do("PUT", fmt.Sprintf("/v1/groups/live:%d/counters/viewers", i), fmt.Sprintf(`{"value":%d,"ttl":"1h"}`, random.IntN(6)-2)).ok()
		}
		waitRankings(c)
		const givers, streams = `{"group":"g","contributors":"gifts"`, `{"ranking":"busiest"`
		cases := [][2]string{
			{`{"group":"live:1"}`, "/v1/groups/live:1/counters?"},
			{`{"group":"none","keys":["a"]}`, "/v1/groups/none/counters?key=a"},
			{`{"group":"g","user":"live:3"}`, "/v1/groups/g/counters?user=live:3"},
			{givers + `}`, gifts + "?"},
			{givers + `,"limit":3,"around":"live:7","order":"asc"}`, gifts + "?limit=3&around=live:7&order=asc"},
			{streams + `,"limit":40}`, busiest + "?limit=40"},
		}
		var parts []string
		for _, c := range cases {
			parts = append(parts, c[0])
		}
		for _, numbers := range []string{"int64=number", "int64=string"} {
			for i, got := range a.do("POST", "/v1/query?"+numbers, reads(parts...)).results() {
				if want := a.get(cases[i][1] + "&" + numbers).body; string(got)+"\n" != want {
					a.t.Errorf("%s: got %s, want %s", parts[i], got, want)
				}
			}
		}
		type entries struct {
			Count   int
			Entries []struct {
				User, Group string
				Value, Rank int
			}
		}
		for range 20 {
			names := []string{"nobody"}
			for range random.IntN(12) {
				names = append(names, fmt.Sprint("live:", random.IntN(30)))
			}
			list, _ := json.Marshal(names)
			order := `,"order":"` + []string{"asc", "desc"}[random.IntN(2)] + `"}`
			results := a.do("POST", "/v1/query", reads(givers+`,"limit":30`+order, givers+`,"users":`+string(list)+order,
				streams+`,"limit":30`+order, streams+`,"groups":`+string(list)+order)).results()
			for pair := range slices.Chunk(results, 2) {
				var want, got entries
				if json.Unmarshal(pair[0], &want) != nil || json.Unmarshal(pair[1], &got) != nil || want.Count != 30 {
					a.t.Fatalf("got %s", pair)
				}
				named := want.Entries[:0]
				for _, e := range want.Entries {
					if slices.Contains(names, e.User+e.Group) {
						named = append(named, e)
					}
				}
				if got.Count != 30 || !slices.Equal(got.Entries, named) {
					a.t.Errorf("%s%s: got %s, want %v", list, order, pair[1], named)
				}
			}
		}
	})
}

func TestQueryIsLinearizableUnlessStale(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.WaitLeader()
		behind := c.Others(leader)[0]
		c.WaitAgree()
		c.Delay(leader, behind, 100e6)
		for i, target := range []string{"/v1/query?", "/v1/query?wait=0s", "/v1/query?wait=1s&version=0123456789abcdef"} {
			leader.Set("g", "n", int64(i))
			for _, stale := range []bool{true, false} {
				url := target + map[bool]string{true: "&consistency=stale"}[stale]
				if got := apiOf(t, behind).do("POST", url, reads(`{"group":"g"}`)).results()[0]; strings.Contains(string(got), fmt.Sprintf(`"n":%d`, i)) == stale {
					t.Errorf("%s: got %s", url, got)
				}
			}
		}
	})
}

func TestLimitsOfQueries(t *testing.T) {
	onFollower(t, func(a *api, _ *clustertest.Cluster) {
		many := func(n int, part string) string { return reads(slices.Repeat([]string{part}, n)...) }
		const group, page = `{"group":"g"}`, `{"group":"g","contributors":"gifts","limit":1000}`
		a.do("POST", "/v1/query", many(1000, group)).ok()
		a.do("POST", "/v1/query", many(1001, group)).problem(counter.BodyTooLarge)
		a.do("POST", "/v1/query", many(101, group), identity.UserHeader, "ann").problem(counter.BodyTooLarge)
		a.do("POST", "/v1/query", many(2, page)).ok()
		a.do("POST", "/v1/query", reads(page, page, `{"ranking":"r","groups":["g"]}`)).problem(counter.InvalidRequest)
		for range 20 {
			a.do("POST", "/v1/query", many(100, group), identity.UserHeader, "ann").ok()
		}
		a.do("POST", "/v1/query", many(1, group), identity.UserHeader, "ann").problem(counter.RateLimited)
	})
}

func TestMalformedQueries(t *testing.T) {
	a := newAPI(t)
	for part, param := range map[string]string{
		`{}`:                                             "group",
		`{"contributors":"gifts"}`:                       "group",
		`{"group":"g","key":"a"}`:                        "key",
		`{"group":"g","keys":[]}`:                        "keys",
		`{"group":"g","limit":5}`:                        "limit",
		`{"group":"g","user":""}`:                        "user",
		`{"group":"g","ttl":"5s"}`:                       "ttl",
		`{"group":"g","ranking":"r"}`:                    "group",
		`{"ranking":"r","users":["a"]}`:                  "users",
		`{"ranking":"r","limit":0}`:                      "limit",
		`{"ranking":"r","limit":1001}`:                   "limit",
		`{"ranking":"r","order":"up"}`:                   "order",
		`{"ranking":"r","groups":[1]}`:                   "groups",
		`{"ranking":"r","groups":[],"limit":1}`:          "limit",
		`{"group":"g","present":"a","contributors":"a"}`: "present",
		`"g"`: "reads",
	} {
		if p := a.do("POST", "/v1/query", reads(`{"group":"g"}`, part)).problem(counter.InvalidRequest); p.Param != param || p.Operation == nil || *p.Operation != 1 {
			t.Errorf("%s: got %+v, want the parameter %s", part, p, param)
		}
	}
	a.do("POST", "/v1/query", reads()).problem(counter.InvalidRequest)
}

func TestEachPartNeedsItsPermissions(t *testing.T) {
	options := clustertest.Options{Nodes: 1, Header: map[string]string{"Authorization": kindsOfCallers(t)["admin"].authorization},
		Configure: func(c *server.Config) { c.Identity, c.JWTSecretFile = server.IdentityJWT, secretFile(t) }}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		a := apiOf(t, c.WaitLeader())
		mint := func(groups []string, may []identity.Verb) string {
			token, err := identity.Mint(tokenKey(t), identity.Claims{User: "ann", Role: identity.RoleService, Groups: groups, May: may, Issued: virtualDay, Expires: virtualDay.Add(3600e9)})
			if err != nil {
				t.Fatal(err)
			}
			return "Bearer " + token
		}
		a.do("PUT", busiest, declaration, "Authorization", mint(nil, nil)).ok()
		waitRankings(c)
		const read, watch, contributors = identity.Read, identity.Watch, identity.Contributors
		for _, c := range []struct {
			parameters, part string
			needs            []identity.Verb
		}{
			{"", `{"group":"live:1","user":"ann"}`, []identity.Verb{read}},
			{"", `{"group":"live:1","user":"bob"}`, []identity.Verb{read, contributors}},
			{"", `{"group":"live:1","contributors":"gifts","users":["ann"]}`, []identity.Verb{read, contributors}},
			{"", `{"ranking":"busiest","groups":["live:1"]}`, []identity.Verb{read}},
			{"?wait=0s", `{"group":"live:1"}`, []identity.Verb{read, watch}},
			{"?wait=0s", `{"group":"live:1","contributors":"gifts"}`, []identity.Verb{read, watch, contributors}},
			{"?wait=0s", `{"ranking":"busiest"}`, []identity.Verb{read, watch}},
			{"?wait=1s&version=0123456789abcdef", `{"ranking":"busiest"}`, []identity.Verb{read, watch}},
			{"?wait=0s", `{"group":"live:1","present":"viewers","ttl":"5s"}`, []identity.Verb{identity.Contribute}},
		} {
			refused := func(groups []string, may []identity.Verb) bool {
				results := a.do("POST", "/v1/query"+c.parameters, reads(`{"group":""}`, c.part), "Authorization", mint(groups, may)).results()
				if !strings.Contains(string(results[0]), `"code":"invalid_group"`) {
					t.Errorf("got %s for an empty group", results[0])
				}
				return strings.HasPrefix(string(results[1]), `{"error":{"type":"urn:tally:error:forbidden"`)
			}
			for _, missing := range c.needs {
				if !refused(nil, slices.DeleteFunc(identity.Verbs(), func(v identity.Verb) bool { return v == missing })) {
					t.Errorf("%+v does not need %s", c, missing)
				}
			}
			if !refused([]string{"hall:*"}, nil) || refused([]string{"live:*"}, c.needs) {
				t.Errorf("%+v does not follow the groups of the token", c)
			}
		}
	})
}

func TestQueryNamesTheAnswersOfAPoll(t *testing.T) {
	asUser(t, func(t *testing.T, n *clustertest.Node, _ func(method, target, body string), setRules func(string)) {
		setRules(`[{groups: ["*"], may: [read, watch, contributors]}, {groups: [poll], keys: [tea, coffee], may: [contribute], max: 1, exclusive: true}]`)
		for part, named := range map[string]bool{
			`{"group":"poll","keys":["tea"],"user":"ann"}`:  true,
			`{"group":"poll","keys":["tea"],"user":"bob"}`:  false,
			`{"group":"poll","keys":["open"],"user":"ann"}`: false,
			`{"group":"post","keys":["tea"],"user":"ann"}`:  false,
			`{"group":"poll","user":"ann"}`:                 false,
		} {
			for _, target := range []string{"/v1/query", "/v1/query?wait=0s"} {
				got := n.Do("POST", target, reads(part))
				if !got.OK() || strings.Contains(string(got.Body), `,"exclusive":["tea","coffee"]}]`) != named {
					t.Errorf("%s %s: got %s", target, part, got.Body)
				}
			}
		}
	})
}
