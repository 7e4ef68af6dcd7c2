package identity_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"tally/internal/access/identity"
)

func readRule(patterns []string) string {
	return fmt.Sprintf(`- {who: [guests, users], groups: ["%s"], may: [read]}`, strings.Join(patterns, `", "`))
}

// TestEachPersonalGroupHasOneOwner tries every name on each group, with the patterns in rules and in
// a claim.
func TestEachPersonalGroupHasOneOwner(t *testing.T) {
	random := strings.Repeat("A", 26)
	guest := "guest:" + random
	names := []string{"ann", "ann:cart", "cart:ann", "1:ann", "cart", "1", "guest", random, guest}
	for patterns, owners := range map[string]map[string]string{
		"user:{sub}:*":               {"user:ann:cart:1": "ann", "user:" + guest + ":cart": guest, "user:guest:1": "", "user:" + random + ":1": random},
		"user:{sub}/*":               {"user:ann:cart/1": "ann:cart", "user:guest/1": "guest"},
		"room:*:{sub}":               {"room:1:cart:ann": "ann", "room:1:" + guest: guest},
		"wallet:{sub}":               {"wallet:ann:cart": "ann:cart", "wallet:guest": "guest", "wallet:" + guest: guest},
		"wallet:{sub} user:{sub}:*":  {"wallet:ann:cart": "ann:cart"},
		"user:{sub} user:{sub}:*":    {"user:ann": "ann", "user:ann:cart": "ann", "user:" + guest: guest},
		"user:{sub} user:{sub}:cart": {"user:ann:cart": "ann"},
		"user:{sub} user:cart:{sub}": {"user:cart:ann": "ann"},
		"{sub} guest:{sub}":          {guest: guest},
		"{sub}:likes {sub}:views":    {"ann:cart:likes": "ann:cart"},
	} {
		list := strings.Fields(patterns)
		for _, name := range names {
			callers := []identity.Principal{ruled(t, readsAll, jwt.MapClaims{"sub": name, "groups": list})}
			if !strings.HasPrefix(patterns, "{sub}") { // only a claim may begin with the name
				callers = append(callers, ruled(t, readRule(list), jwt.MapClaims{"sub": name}))
			}
			for group, owner := range owners {
				for _, p := range callers {
					if err := p.CheckGroup(identity.Read, group); (err == nil) != (name == owner) {
						t.Errorf("with %s, %s reads %s: %v", patterns, name, group, err)
					}
				}
			}
		}
	}
}

func TestGroupOfTwoUsers(t *testing.T) {
	list := []string{"dm:{sub}:*", "dm:*:{sub}"}
	for _, name := range []string{"ann", "bob", "cy", "draft", "ann:bob", "bob:draft"} {
		for _, p := range []identity.Principal{ruled(t, readRule(list), jwt.MapClaims{"sub": name}), ruled(t, readsAll, jwt.MapClaims{"sub": name, "groups": list})} {
			if err := p.CheckGroup(identity.Read, "dm:ann:bob"); (err == nil) != (name == "ann" || name == "bob") {
				t.Errorf("%s reads the chat of ann and bob: %v", name, err)
			}
			if p.CheckGroup(identity.Read, "dm:ann:bob:draft") == nil || p.CheckPrefix(identity.Read, "dm:"+name+":") == nil {
				t.Errorf("%s reads a group with three names", name)
			}
		}
	}
}

func TestExcludedNameIsExplained(t *testing.T) {
	list := []string{"user:{sub}:*"}
	for _, name := range []string{"ann:cart", "guest"} {
		for _, p := range []identity.Principal{ruled(t, readRule(list), jwt.MapClaims{"sub": name}), principal(t, jwt.MapClaims{"sub": name, "groups": list})} {
			wantForbidden(t, name, p.CheckPrefix(identity.Read, "user:"+name+":"), "grants nothing to the name")
		}
	}
}

func TestPatternsThatShareGroupsAreRefused(t *testing.T) {
	const reason = "can give one group to two users"
	for _, patterns := range []string{
		"user:{sub}*", "*{sub}", "*:{sub}:*", "user:{sub}x*", "{sub}{sub}",
		"user:{sub} user:u{sub}", "user:{sub}:* user:cart:{sub}", "{sub}:cart wallet:{sub}",
	} {
		list := strings.Fields(patterns)
		_, err := identity.ParseRules([]byte(readRule(list[:1]) + "\n" + readRule(list[len(list)-1:])))
		wantKeyError(t, err, reason)
		_, err = identity.Mint(secret(t), identity.Claims{User: "ann", Groups: list, Issued: now, Expires: now.Add(time.Hour)})
		wantKeyError(t, err, reason)
		wantTokenRefused(t, verifier(t, identity.Config{Keys: []identity.Key{secret(t)}}), hs256(t, claims(jwt.MapClaims{"groups": list})), reason)
	}
}

func TestUserPrefixMustFitThePatterns(t *testing.T) {
	provider, err := identity.NewProvider(identity.ProviderConfig{Issuer: testIssuer, Audience: "tally", UserPrefix: "id:", Transport: new(issuer)})
	if err != nil {
		t.Fatal(err)
	}
	for pattern, valid := range map[string]bool{"user:{sub}:*": false, "user:{sub}/*": true, "wallet:{sub}": true} {
		rules, err := identity.ParseRules([]byte(readRule([]string{pattern})))
		if err != nil {
			t.Fatal(err)
		}
		_, err = identity.NewVerifier(identity.Config{Provider: provider, Rules: rules})
		if (err == nil) != valid {
			t.Errorf("%s: %v", pattern, err)
		}
	}
}
