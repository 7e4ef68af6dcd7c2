package identity_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"tally/counter"
	"tally/internal/access/identity"
)

// readsAll leaves it to the claims which groups a user reads.
const readsAll = `- {groups: ["*"], may: [read], claimed: true}`

// principal returns the caller with these claims.
func principal(t *testing.T, c jwt.MapClaims) identity.Principal {
	t.Helper()
	p, err := verifier(t, identity.Config{Keys: []identity.Key{secret(t)}}).Verify(hs256(t, claims(c)))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// TestTokensForSomeGroups: the claim "groups" has patterns, in which the user's own name is
// literal.
func TestTokensForSomeGroups(t *testing.T) {
	for _, c := range []struct {
		user    string
		groups  []string
		allowed []string
		refused []string
	}{
		{"ann", []string{}, nil, []string{"room:1", "ann"}},
		{"ann", []string{"room:*", "hall"}, []string{"room:1", "room:", "hall"}, []string{"room", "hall:1", "a room:1"}},
		{"ann", []string{"user:{sub}"}, []string{"user:ann"}, []string{"user:bob", "user:ann:1", "user:{sub}"}},
		{"ann", []string{"*:{sub}"}, []string{"cart:1:ann"}, []string{"cart:ann:bob"}},
		{"*", []string{"user:{sub}"}, []string{"user:*"}, []string{"user:ann", "user:"}},
		{"a*b", []string{"user:{sub}:*"}, []string{"user:a*b:1"}, []string{"user:aXb:1", "user:ab:1"}},
		{"{sub}", []string{"user:{sub}"}, []string{"user:{sub}"}, []string{"user:ann"}},
	} {
		p := ruled(t, readsAll, jwt.MapClaims{"sub": c.user, "groups": c.groups})
		for _, group := range c.allowed {
			if err := p.CheckGroup(identity.Read, group); err != nil {
				t.Errorf("%s with %v: %v", c.user, c.groups, err)
			}
		}
		for _, group := range c.refused {
			if err := p.CheckGroup(identity.Read, group); err == nil || err.Code != counter.Forbidden || !strings.Contains(err.Detail, group) {
				t.Errorf("%s with %v may read %s: %v", c.user, c.groups, group, err)
			}
		}
	}
}

// TestTokensForSomeVerbs: a token with the claim "may" allows only the verbs in it, and only if
// the role allows them too.
func TestTokensForSomeVerbs(t *testing.T) {
	for _, granted := range identity.Verbs() {
		p := principal(t, jwt.MapClaims{"role": "service", "may": []identity.Verb{granted}})
		for _, verb := range identity.Verbs() {
			err := p.CheckGroup(verb, "g")
			if (err == nil) != (verb == granted) || err != nil && !strings.Contains(err.Detail, "permission "+string(verb)) {
				t.Errorf("with %s, %s: %v", granted, verb, err)
			}
		}
	}
	p := principal(t, jwt.MapClaims{"may": identity.Verbs()})
	if err := p.CheckGroup(identity.List, "g"); err == nil || !strings.Contains(err.Detail, "role user may not list groups") {
		t.Errorf("a user may list groups: %v", err)
	}
	if err := principal(t, nil).CheckGroup("fly", "g"); err == nil {
		t.Error("an unknown verb is allowed")
	}
	if err := principal(t, jwt.MapClaims{"may": []string{}}).CheckGroup(identity.Read, "g"); err == nil {
		t.Error("an empty claim allows something")
	}
}

// TestPrefixesNeedOnePattern: a prefix is allowed if all groups that begin with it are.
func TestPrefixesNeedOnePattern(t *testing.T) {
	p := principal(t, jwt.MapClaims{"role": "service", "groups": []string{"room:*", "hall"}})
	for prefix, allowed := range map[string]bool{"room:": true, "room:1": true, "room": false, "hall": false, "": false} {
		if err := p.CheckPrefix(identity.List, prefix); (err == nil) != allowed {
			t.Errorf("%q: %v", prefix, err)
		}
	}
	if err := principal(t, jwt.MapClaims{"role": "service"}).CheckPrefix(identity.List, ""); err != nil {
		t.Error(err)
	}
}

// TestEffectOfAnOperationCounts: a negative increase is a decrease, and vice versa.
func TestEffectOfAnOperationCounts(t *testing.T) {
	values := func(list ...int64) (counters []counter.Counter) {
		for _, value := range list {
			counters = append(counters, counter.Counter{Value: value})
		}
		return counters
	}
	for _, c := range []struct {
		operation counter.Operation
		needs     []identity.Verb
	}{
		{counter.Operation{Kind: counter.Increase, Counters: values(1, 0)}, []identity.Verb{identity.Increase}},
		{counter.Operation{Kind: counter.Increase, Counters: values(-1)}, []identity.Verb{identity.Decrease}},
		{counter.Operation{Kind: counter.Increase, Counters: values(1, -1)}, []identity.Verb{identity.Increase, identity.Decrease}},
		{counter.Operation{Kind: counter.Increase}, []identity.Verb{identity.Increase}},
		{counter.Operation{Kind: counter.Decrease, Counters: values(1)}, []identity.Verb{identity.Decrease}},
		{counter.Operation{Kind: counter.Decrease, Counters: values(-1, -2)}, []identity.Verb{identity.Increase}},
		{counter.Operation{Kind: counter.Set, Counters: values(-1)}, []identity.Verb{identity.Set}},
		{counter.Operation{Kind: counter.Delete, All: true}, []identity.Verb{identity.Delete}},
		{counter.Operation{Kind: counter.Increase, Expiry: counter.Expiry{Rule: counter.ExpireAfter}}, []identity.Verb{identity.Increase, identity.Delete}},
		{counter.Operation{Kind: counter.Increase, Hold: "h", Expiry: counter.Expiry{Rule: counter.ExpireAfter}}, []identity.Verb{identity.Increase}},
		{counter.Operation{Kind: counter.Set, Expiry: counter.Expiry{Rule: counter.ExpireNever}}, []identity.Verb{identity.Set, identity.Delete}},
	} {
		if err := principal(t, jwt.MapClaims{"role": "service", "may": c.needs}).CheckOperation(&c.operation); err != nil {
			t.Errorf("%+v with %v: %v", c.operation, c.needs, err)
		}
		for _, missing := range c.needs {
			others := slices.DeleteFunc(identity.Verbs(), func(v identity.Verb) bool { return v == missing })
			if err := principal(t, jwt.MapClaims{"role": "service", "may": others}).CheckOperation(&c.operation); err == nil {
				t.Errorf("%+v is allowed without %s", c.operation, missing)
			}
		}
	}
}

func TestOnceNeedsAVerbThatChanges(t *testing.T) {
	once := func(group string) *counter.Operation {
		return &counter.Operation{Kind: counter.Once, Group: group, ID: "a", Expiry: counter.Expiry{Rule: counter.ExpireAfter, Ms: 1000}}
	}
	for _, role := range []string{"user", "service"} {
		for _, verb := range identity.Verbs() {
			p := principal(t, jwt.MapClaims{"role": role, "may": []identity.Verb{verb}, "groups": []string{"g"}})
			allowed := role == "service" && slices.Contains([]identity.Verb{identity.Increase, identity.Decrease, identity.Set, identity.Delete, identity.Contribute}, verb)
			if err := p.CheckOperation(once("g")); (err == nil) != allowed {
				t.Errorf("role %s with the permission %s: %v", role, verb, err)
			}
			if p.CheckOperation(once("other")) == nil {
				t.Errorf("role %s with the permission %s may record an ID in another group", role, verb)
			}
		}
	}
}

// TestKindsHaveVerbs: a caller with all permissions may apply every kind of operation.
func TestKindsHaveVerbs(t *testing.T) {
	p := principal(t, jwt.MapClaims{"role": "service", "may": identity.Verbs()})
	for _, info := range counter.AllKinds() {
		if err := p.CheckOperation(&counter.Operation{Kind: info.Kind, Contributor: "ann"}); err != nil {
			t.Errorf("%s: %v", info.Word, err)
		}
	}
	for _, kind := range []counter.Kind{counter.Confirm, counter.Release} {
		for _, verb := range identity.Verbs() {
			allowed := verb == identity.Increase || verb == identity.Decrease
			if err := principal(t, jwt.MapClaims{"role": "service", "may": []identity.Verb{verb}}).CheckOperation(&counter.Operation{Kind: kind}); (err == nil) != allowed {
				t.Errorf("%s with the permission %s: %v", kind, verb, err)
			}
		}
	}
	if p.CheckOperation(&counter.Operation{Kind: 99}) == nil {
		t.Error("an unknown kind is allowed")
	}
}

// TestRestrictedAdminsDoNotSeeTheCluster: a caller that may add a member or take a backup can read
// everything.
func TestRestrictedAdminsDoNotSeeTheCluster(t *testing.T) {
	for _, c := range []jwt.MapClaims{{"role": "admin", "groups": []string{"*"}}, {"role": "admin", "may": identity.Verbs()}} {
		p := principal(t, c)
		for _, permission := range identity.Permissions() {
			if err := p.Check(permission.Action); (err == nil) != permission.OnGroups {
				t.Errorf("%s with %v: %v", permission.Action, c, err)
			}
		}
	}
}

// TestUnclearRestrictionsAreRefused: a claim that cannot be understood must not allow everything.
func TestUnclearRestrictionsAreRefused(t *testing.T) {
	v := verifier(t, identity.Config{Keys: []identity.Key{secret(t)}})
	for text, detail := range map[string]string{
		`"groups":null`:                "groups in the token is not a list of text",
		`"groups":"room:*"`:            "groups in the token is not a list of text",
		`"groups":["room:*",1]`:        "groups in the token is not a list of text",
		`"groups":{"0":"room:*"}`:      "groups in the token is not a list of text",
		`"may":null`:                   "may in the token is not a list of text",
		`"may":"read"`:                 "may in the token is not a list of text",
		`"may":["read","write"]`:       "unknown word in may; use some of: read, watch, increase, decrease, set, delete, list, contribute, contributors",
		`"may":["Read"]`:               "unknown word in may",
		`"may":["read"],"may":["set"]`: unreadable,
	} {
		t.Run(text, func(t *testing.T) {
			wantRefused(t, v, resigned(t, fmt.Sprintf(`{"sub":"ann","exp":%d,%s}`, now.Add(time.Hour).Unix(), text)), detail)
		})
	}
}

func TestMintedRestrictions(t *testing.T) {
	c := identity.Claims{User: "ann", Role: identity.RoleService, Issued: now, Expires: now.Add(time.Hour), Groups: []string{"room:{sub}"}, May: []identity.Verb{identity.Read}}
	token, err := identity.Mint(secret(t), c)
	if err != nil {
		t.Fatal(err)
	}
	p, err := verifier(t, identity.Config{Keys: []identity.Key{secret(t)}}).Verify(token)
	if err != nil {
		t.Fatal(err)
	}
	if p.CheckGroup(identity.Read, "room:ann") != nil || p.CheckGroup(identity.Read, "room:bob") == nil || p.CheckGroup(identity.Set, "room:ann") == nil {
		t.Error("the token allows something else")
	}
	c.May = []identity.Verb{"write"}
	if _, err := identity.Mint(secret(t), c); err == nil {
		t.Error("a token with an unknown verb is made")
	}
}
