package httpapi_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"tally/counter"
	"tally/identity"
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
	const rule = `[{groups: [g], keys: [viewers, hosts], may: [contribute], ttl: 2s, %s}]`
	for options, continues := range map[string]bool{
		"max: 1": true, "max: 2": false, "max: 1, existing: true": false, "max: 1, exclusive: true": false, "max: 1, keep: highest": false,
	} {
		t.Run(options, func(t *testing.T) {
			asUser(t, func(t *testing.T, n *clustertest.Node, _ func(method, target, body string), setRules func(string)) {
				setRules(fmt.Sprintf(rule, "max: 1"))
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

func TestRenewalsOfAnAddressAreLimited(t *testing.T) {
	const parts = 20
	onSite(t, 1, func(*server.Config) {}, func(t *testing.T, s site) {
		s.setRules(`[{who: [guests], groups: ["*"], may: [contribute], max: 1}]`)
		enter := func(ttl string) (present int) {
			_, authorization := s.do("POST", "/v1/guests", "").guest()
			var list []string
			for i := range parts {
				list = append(list, fmt.Sprintf(`{"group":"g%d","present":"viewers","ttl":%q}`, i, ttl))
			}
			for _, result := range s.do("POST", "/v1/query?wait=0s", reads(list...), "Authorization", authorization).results() {
				var part struct{ Error *struct{ Code counter.Code } }
				if err := json.Unmarshal(result, &part); err != nil || part.Error != nil && part.Error.Code != counter.TooManyWatchers {
					t.Fatalf("got %s", result)
				} else if part.Error == nil {
					present++
				}
			}
			return present
		}
		for _, c := range []struct {
			ttl          string
			guests, want int
		}{{"1s", 70, 1333 + 3}, {"10s", 100, 100 * parts}} { // the last 3 guests are present once each
			present := 0
			for range c.guests {
				present += enter(c.ttl)
			}
			if present != c.want {
				t.Errorf("with a ttl of %s, %d presences fit, want %d", c.ttl, present, c.want)
			}
			time.Sleep(3 * time.Second) // the node forgets them
		}
	})
}
