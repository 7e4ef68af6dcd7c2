package httpapi_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/clustertest"
	"tally/server"
)

// tenant returns the Authorization of a service that may use only the groups with a prefix.
func tenant(t *testing.T, prefix string, may ...identity.Verb) string {
	t.Helper()
	token, err := identity.Mint(tokenKey(t), identity.Claims{User: prefix, Role: identity.RoleService, Groups: []string{prefix + "*"}, May: may,
		Issued: time.Now(), Expires: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	return "Bearer " + token
}

func TestRefusedRankingHidesItsDeclaration(t *testing.T) {
	onSite(t, 1, func(*server.Config) {}, func(t *testing.T, s site) {
		s.admin("PUT", "/v1/rankings/top", `{"prefix":"globex:merger:","key":"bids"}`)
		for _, authorization := range []string{tenant(t, "acme:"), mint(t, "ann", identity.RoleUser, time.Now().Add(time.Hour))} {
			for _, got := range []reply{
				s.get("/v1/rankings/top", "Authorization", authorization),
				s.do("POST", "/v1/query", reads(`{"ranking":"top"}`), "Authorization", authorization),
				s.do("POST", "/v1/query?wait=0s", reads(`{"ranking":"top"}`), "Authorization", authorization),
			} {
				if !strings.Contains(got.body, string(counter.Forbidden)) || strings.Contains(got.body, "globex") || strings.Contains(got.body, "bids") {
					t.Errorf("got %s", got.body)
				}
			}
		}
	})
}

func TestReadersStoreNoIdempotencyKeys(t *testing.T) {
	onSite(t, 1, func(*server.Config) {}, func(t *testing.T, s site) {
		const condition = `{"operations":[{"op":"require","group":"acme:1","modRevision":0}]}`
		for _, c := range []struct {
			authorization, replayed string
		}{{tenant(t, "acme:", identity.Read), ""}, {tenant(t, "acme:"), "true"}} {
			var got reply
			for range 2 {
				got = s.do("POST", "/v1/batch", condition, "Authorization", c.authorization, "Idempotency-Key", "k")
				got.ok()
			}
			if replayed := got.header.Get("Idempotent-Replayed"); replayed != c.replayed {
				t.Errorf("Idempotent-Replayed is %q, want %q", replayed, c.replayed)
			}
		}
	})
}

func TestPresenceFollowsEveryOptionOfItsRule(t *testing.T) {
	const rule = `[{groups: [g], may: [read, contribute], ttl: 2s, keys: %s}]`
	for options, continues := range map[string]bool{
		"[viewers], max: 1": true, "[viewers], max: 2": false, "[viewers], max: 1, existing: true": false,
		"[viewers, hosts], max: 1, exclusive: true": false, "[viewers], max: 1, keep: highest": false,
	} {
		t.Run(options, func(t *testing.T) {
			asUser(t, func(t *testing.T, n *clustertest.Node, _ func(method, target, body string), setRules func(string)) {
				setRules(fmt.Sprintf(rule, "[viewers], max: 1"))
				v := new(viewer)
				ended := make(chan struct{})
				go func() {
					defer close(ended)
					n.StreamQuery(nil, "/v1/query", reads(`{"group":"g","present":"viewers"}`), func(m clustertest.Message) bool { return v.take(t, m) })
				}()
				v.shows(t, time.Second, 0, `"user":"ann"`)
				setRules(fmt.Sprintf(rule, options))
				select {
				case <-ended:
					if continues {
						t.Error("the stream has ended")
					}
				case <-time.After(time.Second):
					if !continues {
						t.Error("the stream continues under the old rule")
					}
				}
			})
		})
	}
}

func TestGuestsAtACrowdedAddressAreCountedWithALongerTTL(t *testing.T) {
	const rooms = 20
	onSite(t, 1, func(*server.Config) {}, func(t *testing.T, s site) {
		granted := map[string]int{}
		setTTL := func(ttl string) {
			s.setRules(`[{who: [guests], groups: ["*"], keys: [viewers], may: [read, contribute], max: 1, ttl: ` + ttl + `}]`)
		}
		enter := func() {
			_, authorization := s.do("POST", "/v1/guests", "").guest()
			var list []string
			for i := range rooms {
				list = append(list, fmt.Sprintf(`{"group":"g%d","present":"viewers"}`, i))
			}
			for _, result := range s.do("POST", "/v1/query?wait=0s", reads(list...), "Authorization", authorization).results() {
				var part struct{ TTL string }
				if err := json.Unmarshal(result, &part); err != nil || part.TTL == "" {
					t.Fatalf("got %s", result)
				}
				granted[part.TTL]++
			}
		}
		wantViewers := func(want int) {
			t.Helper()
			got := s.get("/v1/groups/g19/counters", "Authorization", tenant(t, "g"))
			if !strings.Contains(got.body, fmt.Sprintf(`"viewers":%d}`, want)) {
				t.Errorf("got %s, want %d viewers", got.body, want)
			}
		}
		setTTL("1s")
		for range 75 {
			enter()
		}
		setTTL("30s")
		enter()
		if want := map[string]int{"1s": 1333, "10s": 75*rooms - 1333, "30s": rooms}; !maps.Equal(granted, want) {
			t.Errorf("the presences have the ttls %v, want %v", granted, want)
		}
		wantViewers(76)
		time.Sleep(5 * time.Second)
		wantViewers(10)
		time.Sleep(7 * time.Second)
		wantViewers(1)
	})
}
