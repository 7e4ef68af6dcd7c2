package identity_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"tally/counter"
	"tally/internal/access/identity"
)

const liveRules = `- {groups: ["live:*"], may: [read, watch]}
- {groups: ["live:*"], keys: [likes], may: [contribute], max: 1}
- {groups: ["live:*"], keys: [viewers], may: [contribute], max: 1, ttl: 60s}
- {groups: ["live:*"], keys: [claps], may: [increase], max: 10, existing: true}
- {groups: ["poll:*"], keys: [yes, no], may: [read, contribute], max: 1, exclusive: true}
`

// ruled returns the caller with these claims on a node with these rules.
func ruled(t *testing.T, text string, c jwt.MapClaims) identity.Principal {
	t.Helper()
	return ruledBy(t, parsed(t, text), c)
}

func parsed(t *testing.T, text string) *identity.Rules {
	t.Helper()
	rules, err := identity.ParseRules([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return rules
}

func ruledBy(t *testing.T, rules *identity.Rules, c jwt.MapClaims) identity.Principal {
	t.Helper()
	p, err := verifier(t, identity.Config{Keys: []identity.Key{secret(t)}, Rules: rules}).Verify(hs256(t, claims(c)))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func change(kind counter.Kind, group, key string, value int64) counter.Operation {
	return counter.Operation{Kind: kind, Group: group, Counters: []counter.Counter{{Key: key, Value: value}}}
}

// wantForbidden checks the detail of a refusal. "" means none.
func wantForbidden(t *testing.T, what any, err *counter.Error, detail string) {
	t.Helper()
	if (err == nil) != (detail == "") || err != nil && (err.Code != counter.Forbidden || !strings.Contains(err.Detail, detail)) {
		t.Errorf("%+v: got %v, want %q", what, err, detail)
	}
}

func TestRulesForChanges(t *testing.T) {
	p := ruled(t, liveRules+`- {groups: ["of:{sub}"], keys: [a], may: [set, decrease], max: 5}
- {groups: ["of:{sub}"], keys: [a, b], may: [read, increase, delete], max: 9223372036854775807}
- {groups: ["of:{sub}"], keys: [b], may: [set], max: 9223372036854775807}`, nil)
	clap := func(value int64) counter.Operation { return change(counter.Increase, "live:1", "claps", value) }
	own := func(kind counter.Kind, key string, value int64) counter.Operation {
		return change(kind, "of:ann", key, value)
	}
	expiring := func(o counter.Operation, hold string) counter.Operation {
		o.Hold, o.Expiry = hold, counter.Expiry{Rule: counter.ExpireAfter, Ms: 1000}
		return o
	}
	type request = []counter.Operation
	for _, c := range []struct {
		request request
		refusal string
	}{
		{request{clap(10)}, ""},
		{request{clap(0)}, ""},
		{request{clap(4), clap(6), change(counter.Increase, "live:2", "claps", 10)}, ""},
		{request{clap(11)}, `line 4 of --user-rules-file allows at most 10; this would need max: 11`},
		{request{clap(6), change(counter.Decrease, "live:1", "claps", -5)}, "max: 11"},
		{request{change(counter.Decrease, "live:1", "claps", math.MinInt64)}, "max: 9223372036854775808"},
		{request{clap(-1)}, "permission decrease; the rule in line 4"},
		{request{change(counter.Decrease, "live:1", "claps", 0)}, "permission decrease"},
		{request{change(counter.Increase, "live:1", "likes", 1)}, "permission increase; the rule in line 2"},
		{request{change(counter.Set, "live:1", "claps", 7)}, "permission set"},
		{request{change(counter.Set, "live:1", "claps", -1)}, "permission set"},
		{request{expiring(clap(1), "")}, "permission delete"},
		{request{expiring(clap(1), "h")}, "holds"},
		{request{{Kind: counter.Release, Group: "live:1", Hold: "h"}}, "holds"},
		{request{{Kind: counter.Confirm, Group: "live:1", Hold: "h"}}, "holds"},
		{request{{Kind: counter.Once, Group: "live:1", ID: "a"}, clap(1)}, "may not use holds or once"},

		{request{own(counter.Set, "a", 5), own(counter.Set, "a", 5), own(counter.Set, "b", 6)}, ""},
		{request{own(counter.Set, "a", 6)}, "line 6"},
		{request{own(counter.Set, "b", -1)}, "no rule can allow less"},
		{request{own(counter.Decrease, "a", 5), own(counter.Increase, "a", 9), own(counter.Increase, "a", -1)}, "line 6 of --user-rules-file allows at most 5; this would need max: 6"},
		{request{own(counter.Increase, "b", math.MaxInt64), own(counter.Decrease, "b", math.MinInt64)}, "max: 18446744073709551615"},
		{request{expiring(own(counter.Increase, "b", 1), "")}, ""},
		{request{change(counter.Set, "of:bob", "a", 1)}, "no rule allows"},
		{request{{Kind: counter.Delete, Group: "of:ann", Keys: []string{"a", "b"}}}, ""},
		{request{{Kind: counter.Delete, Group: "of:ann", Keys: []string{"a", "c"}}}, `keys: ["c"]`},
		{request{{Kind: counter.Delete, Group: "of:ann", All: true}}, `need {groups: ["of:{sub}"], may: [delete]}`},
		{request{change(counter.Set, "cart:ann:1", "a", 1)}, `need {groups: ["cart:{sub}:1"]`},
		{request{change(counter.Set, "ann:cart", "a", 1)}, "choose an ID that begins with fixed text"},
		{request{change(counter.Set, "channel:1", "a", 1)}, `need {groups: ["channel:1"]`},
	} {
		var usage identity.Usage
		var err *counter.Error
		for i := 0; i < len(c.request) && err == nil; i++ {
			err = p.Permit(&c.request[i], &usage)
		}
		wantForbidden(t, c.request, err, c.refusal)
	}
}

func TestRulesForContributions(t *testing.T) {
	p := ruled(t, liveRules+`- {groups: [free], keys: [a, b], may: [read, contribute], max: 9223372036854775807, existing: true}
- {groups: ["live:*"], keys: [hearts], may: [contribute], additive: true, max: 20}`, nil)
	type operation = counter.Operation
	give := func(group, key string, value int64, changes ...func(*operation)) operation {
		o := change(counter.Contribute, group, key, value)
		o.Contributor = "ann"
		for _, change := range changes {
			change(&o)
		}
		return o
	}
	increase := func(o *operation) { o.Kind = counter.IncreaseContribution }
	withdraw := func(o *operation) { o.Kind, o.Keys, o.Counters = counter.Withdraw, []string{o.Counters[0].Key}, nil }
	also := func(key string) func(*operation) {
		return func(o *operation) { o.Counters = append(o.Counters, counter.Counter{Key: key}) }
	}
	exclusive := func(keys ...string) func(*operation) { return func(o *operation) { o.Exclusive = keys } }
	ttl := func(rule counter.ExpiryRule, ifNone bool) func(*operation) {
		return func(o *operation) { o.Expiry = counter.Expiry{Rule: rule, IfNone: ifNone, Ms: 3_600_000} }
	}
	for _, c := range []struct {
		o             operation
		want, refusal string // the maximum, the expiry, the exclusive keys, and existing
	}{
		{give("live:1", "likes", 1), "1  [] false", ""},
		{give("live:1", "likes", -1, increase, func(o *operation) { o.ContributionMax = 9 }), "1  [] false", ""},
		{give("live:1", "likes", 1, exclusive("viewers")), "1  [viewers] false", ""},
		{give("live:1", "hearts", 20, increase), "0  [] false", ""},
		{give("live:1", "viewers", 1), "1 1m0s [] false", ""},
		{give("live:1", "viewers", 1, ttl(counter.ExpireNever, false)), "1 1m0s [] false", ""},
		{give("live:1", "viewers", 1, increase, ttl(counter.ExpireAfter, true)), "1 1m0s [] false", ""},
		{give("poll:1", "yes", 1, increase), "1  [yes no] false", ""},
		{give("poll:1", "yes", 1, exclusive("gifts")), "1  [yes no] false", ""},
		{give("poll:1", "yes", 1, withdraw), "0  [] false", ""},
		{give("free", "a", 99, also("b")), "9223372036854775807  [] true", ""},

		{give("live:1", "likes", 2), "", "line 2 of --user-rules-file allows at most 1; this would need max: 2"},
		{give("live:1", "likes", 2, increase), "", "max: 2"},
		{give("poll:1", "maybe", 1), "", `if "maybe" is one of the choices, add it to the keys in line 5`},
		{give("live:1", "likes", 1, ttl(counter.ExpireAfter, false)), "", "line 2 of --user-rules-file has no ttl"},
		{give("poll:1", "yes", 1, ttl(counter.ExpireAt, true)), "", "has no ttl"},
		{give("live:1", "hearts", 1, increase, ttl(counter.ExpireAfter, true)), "", "has no ttl"},
		{give("live:1", "hearts", 21, increase), "", "max: 21"},
		{give("live:1", "hearts", -1, increase), "", "line 7 of --user-rules-file is additive"},
		{give("live:1", "hearts", 1), "", "is additive"},
		{give("live:1", "hearts", 1, withdraw), "", "is additive"},
		{give("live:1", "likes", 1, exclusive("hearts")), "", "is additive"},
		{give("free", "a", -1), "", "no rule can allow less"},
		{give("live:1", "gifts", 1), "", `keys: ["gifts"], may: [read, contribute], max: 1, existing: true}`},
		{give("live:1", "gifts", 1, withdraw), "", `keys: ["gifts"], may: [read, contribute], max: 1, existing: true}`},
		{give("live:1", "likes", 1, exclusive("gifts")), "", `keys: ["gifts"], may: [read, contribute], max: 1, existing: true}`},
		{give("live:1", "likes", 1, also("viewers")), "", "one counter in each operation"},
		{give("poll:1", "yes", 1, increase, also("no")), "", "one counter in each operation"},
	} {
		for range 2 { // the Redis port checks a command before it changes
			o := &c.o
			err := p.Permit(o, new(identity.Usage))
			wantForbidden(t, c.o, err, c.refusal)
			if got := fmt.Sprint(o.ContributionMax, " ", o.Expiry, " ", o.Exclusive, o.Existing); err == nil && (got != c.want || o.Expiry.IfNone) {
				t.Errorf("%+v: got %q", c, got)
			}
		}
	}
	for _, kind := range []func(*operation){increase, withdraw, func(*operation) {}} {
		bobs := give("live:1", "likes", 1, kind, func(o *operation) { o.Contributor = "bob" })
		wantForbidden(t, "with rules", p.CheckOperation(&bobs), "only its own")
		wantForbidden(t, "service", principal(t, jwt.MapClaims{"role": "service"}).CheckOperation(&bobs), "")
		own := give("live:1", "viewers", 1, kind, ttl(counter.ExpireAfter, false))
		wantForbidden(t, "with the verb", ruled(t, liveRules, jwt.MapClaims{"may": []string{"read", "contribute"}}).CheckOperation(&own), "")
		wantForbidden(t, "without read", ruled(t, liveRules, jwt.MapClaims{"may": []string{"contribute"}}).CheckOperation(&own), "permission read")
		wantForbidden(t, "a service without read", principal(t, jwt.MapClaims{"role": "service", "may": []string{"contribute"}}).CheckOperation(&own), "")
		wantForbidden(t, "without it", principal(t, jwt.MapClaims{"may": []string{"increase", "delete"}}).CheckOperation(&own), "permission contribute")
	}
}

func TestRulesForReads(t *testing.T) {
	p := ruled(t, liveRules+`- {groups: ["poll:1"], keys: [no, open], may: [read]}`, nil)
	for _, c := range []struct {
		group         string
		keys          []string
		want, refusal string
	}{
		{"live:1", nil, "[]", ""},
		{"poll:2", nil, "[yes no]", ""},
		{"poll:2", []string{}, "[yes no]", ""}, // the state machine would read all for an empty list
		{"poll:1", nil, "[no open yes]", ""},
		{"poll:1", []string{"yes", "open"}, "[yes open]", ""},
		{"poll:2", []string{"yes", "open"}, "[]", `{groups: ["poll:2"], keys: ["open"], may: [read]}`},
		{"staff", nil, "[]", `{groups: ["staff"], may: [read]}`},
		{"staff", []string{}, "[]", "no rule allows"},
	} {
		keys, err := p.CheckKeys(identity.Read, c.group, c.keys)
		if wantForbidden(t, c, err, c.refusal); fmt.Sprint(keys) != c.want {
			t.Errorf("%+v: got %v", c, keys)
		}
	}
	wantForbidden(t, "all of a poll", p.CheckGroup(identity.Read, "poll:2"), "no rule allows")
	wantForbidden(t, "a narrow prefix", p.CheckPrefixKey(identity.Read, "live:a", "viewers"), "")
	wantForbidden(t, "a wide prefix", p.CheckPrefixKey(identity.Read, "live", "viewers"), `{groups: ["live*"], keys: ["viewers"], may: [read]}`)
	wantForbidden(t, "a prefix with its key", p.CheckPrefixKey(identity.Read, "poll:", "yes"), "")
	wantForbidden(t, "a group as a prefix", p.CheckPrefixKey(identity.Read, "poll:1", "open"), "no rule allows")
}

func TestClaimsOnlyNarrowRules(t *testing.T) {
	wide := ruled(t, liveRules, jwt.MapClaims{"groups": []string{"*"}, "may": identity.Verbs()})
	wantForbidden(t, "wide", wide.CheckGroup(identity.Read, "staff"), "no rule allows")
	wantForbidden(t, "wide", wide.CheckGroup(identity.Delete, "live:1"), "no rule allows")
	narrow := ruled(t, liveRules, jwt.MapClaims{"groups": []string{"live:1"}, "may": []string{"read"}})
	wantForbidden(t, "narrow", narrow.CheckGroup(identity.Read, "live:1"), "")
	wantForbidden(t, "narrow", narrow.CheckGroup(identity.Read, "live:2"), `claim "groups"`)
	wantForbidden(t, "narrow", narrow.CheckOperation(new(change(counter.Increase, "live:1", "claps", 1))), `claim "may"`)
	wantForbidden(t, "service", ruled(t, liveRules, jwt.MapClaims{"role": "service"}).CheckGroup(identity.Delete, "staff"), "")

	const public = `- {groups: [g], may: [watch, contributors]}`
	for want, c := range map[bool]jwt.MapClaims{true: nil, false: {"may": []string{"watch"}}} {
		if keys, all := ruled(t, public, c).NamedInEvents("g"); all != want || keys != nil {
			t.Errorf("with %v, events name the users of %v, all: %t", c, keys, all)
		}
	}
}

func TestRulesForceKeep(t *testing.T) {
	const highest, lowest = counter.KeepHighest, counter.KeepLowest
	p := ruled(t, `- {groups: [g], keys: [score, level], may: [read, contribute, set], max: 1, keep: highest}
- {groups: [g], keys: [up, down], may: [read, contribute], max: 1, exclusive: true}
- {groups: [g], keys: [free], may: [read, contribute, set], max: 1}`, nil)
	for _, c := range []struct {
		kind            counter.Kind
		keys, exclusive string
		sent, want      counter.Keep
		refusal         string
	}{
		{kind: counter.Contribute, keys: "score level", want: highest},
		{kind: counter.Set, keys: "score level", want: highest},
		{kind: counter.Set, keys: "free score", sent: highest, want: highest},
		{kind: counter.Contribute, keys: "free", sent: lowest, want: lowest},
		{kind: counter.Set, keys: "free"},
		{kind: counter.Set, keys: "free score", refusal: "differ in keep"},
		{kind: counter.Set, keys: "score free", refusal: "differ in keep"},
		{kind: counter.Set, keys: "score", sent: lowest, refusal: "keeps the highest"},
		{kind: counter.Contribute, keys: "score", sent: lowest, refusal: "keeps the highest"},
		{kind: counter.Contribute, keys: "score", exclusive: "free", refusal: "keeps the highest"},
		{kind: counter.IncreaseContribution, keys: "score", refusal: "keeps the highest"},
		{kind: counter.Contribute, keys: "up", sent: highest, refusal: "is exclusive"},
	} {
		o := counter.Operation{Kind: c.kind, Group: "g", Keep: c.sent, Exclusive: strings.Fields(c.exclusive)}
		for key := range strings.FieldsSeq(c.keys) {
			o.Counters = append(o.Counters, counter.Counter{Key: key, Value: 1})
		}
		if c.kind != counter.Set {
			o.Contributor = "ann"
		}
		wantForbidden(t, c, p.Permit(&o, new(identity.Usage)), c.refusal)
		if c.refusal == "" && (p.Permit(&o, new(identity.Usage)) != nil || o.Keep != c.want) {
			t.Errorf("%+v: a second check fails, or keep is %q", c, o.Keep)
		}
	}
}

func TestUserWithoutRulesMayDoNothing(t *testing.T) {
	plain := principal(t, nil)
	for _, verb := range []identity.Verb{identity.Read, identity.Watch, identity.Delete, identity.Contributors} {
		wantForbidden(t, verb, plain.CheckGroup(verb, "wallet:bob"), fmt.Sprintf(`--user-rules-file that has {groups: ["wallet:bob"], may: [%s]}`, verb))
	}
	set := change(counter.Set, "wallet:ann", "cents", 500)
	for _, c := range []jwt.MapClaims{nil, {"groups": []string{"wallet:{sub}"}}, {"may": []string{"set"}}} {
		wantForbidden(t, c, principal(t, c).CheckOperation(&set), "use role service for a backend, or start the nodes with a --user-rules-file")
	}
	wantForbidden(t, "service", principal(t, jwt.MapClaims{"role": "service"}).CheckOperation(&set), "")
}

func TestClaimedRuleNeedsTheClaimGroups(t *testing.T) {
	const rule = `{groups: ["room:1"], keys: ["claps"], may: [read, increase], max: 20, claimed: true}`
	clap, forRoom := change(counter.Increase, "room:1", "claps", 20), jwt.MapClaims{"groups": []string{"room:1"}}
	wantForbidden(t, "the suggestion", principal(t, forRoom).CheckOperation(&clap), rule)
	rules := "- " + strings.Replace(rule, "room:1", "room:*", 1)
	wantForbidden(t, "its room", ruled(t, rules, forRoom).CheckOperation(&clap), "")
	wantForbidden(t, "another room", ruled(t, rules, jwt.MapClaims{"groups": []string{"room:2"}}).CheckOperation(&clap), "not for the group")
	for _, c := range []jwt.MapClaims{nil, {"may": []string{"read", "increase"}}} {
		wantForbidden(t, c, ruled(t, rules, c).CheckOperation(&clap), `only for tokens with the claim "groups"`)
	}
}

func TestUsersMayUseNeitherHoldsNorOnce(t *testing.T) {
	held := change(counter.Increase, "hall", "seats", 1)
	held.Hold = "cart"
	for _, o := range []counter.Operation{
		held, {Kind: counter.Confirm, Group: "hall", Hold: "cart"}, {Kind: counter.Release, Group: "hall", Hold: "cart"}, {Kind: counter.Once, Group: "hall", ID: "a"},
	} {
		for role, refusal := range map[string]string{"user": "a token with role service", "service": ""} {
			p := principal(t, jwt.MapClaims{"role": role, "groups": []string{"hall"}, "may": []string{"increase"}})
			wantForbidden(t, o, p.CheckOperation(&o), refusal)
		}
	}
}

func TestSuggestedRuleAllowsTheRequestAndNoMore(t *testing.T) {
	for _, kind := range []counter.Kind{counter.Contribute, counter.Increase, counter.Decrease, counter.Set} {
		try := func(rules string, value int64) *counter.Error {
			o := change(kind, "post:1", "likes", value)
			o.Contributor = "ann"
			return ruled(t, rules, nil).CheckOperation(&o)
		}
		detail := try("", 3).Detail
		suggested := "- " + detail[strings.Index(detail, "{"):]
		wantForbidden(t, suggested, try(suggested, 3), "")
		wantForbidden(t, suggested, try(suggested, 4), "allows at most 3")
	}
}

func TestSuggestedRuleAgreesWithTheFile(t *testing.T) {
	const file = `- {groups: ["room:*"], may: [read]}
- {groups: ["room:*"], keys: [hearts], may: [contribute], additive: true, max: 20}
`
	forRoom := jwt.MapClaims{"groups": []string{"room:1"}}
	for want, try := range map[string]func(identity.Principal) *counter.Error{
		`{groups: ["room:1"], keys: ["claps"], may: [increase], max: 1, claimed: true}`: func(p identity.Principal) *counter.Error {
			return p.CheckOperation(new(change(counter.Increase, "room:1", "claps", 1)))
		},
		`{groups: ["room:1"], may: [watch]}`: func(p identity.Principal) *counter.Error { return p.CheckGroup(identity.Watch, "room:1") },
	} {
		wantForbidden(t, want, try(ruled(t, file, forRoom)), want)
		wantForbidden(t, want, try(ruled(t, file+"- "+want, forRoom)), "")
	}
	all := counter.Operation{Kind: counter.Delete, Group: "room:1", All: true}
	wantForbidden(t, all, ruled(t, file, nil).CheckOperation(&all), "would disagree with the rule in line 2")
}

func TestSuggestedRuleSuitsTheContribution(t *testing.T) {
	const start = `would need {groups: ["g"], keys: `
	for _, c := range []struct {
		kind counter.Kind
		edit func(*counter.Operation, *identity.Usage)
		want string
	}{
		{counter.IncreaseContribution, nil, `["a"], may: [read, contribute], additive: true, max: 20} # users can then add any number of times`},
		{counter.IncreaseContribution, func(o *counter.Operation, _ *identity.Usage) { o.ContributionMax = 50 }, `["a"], may: [read, contribute], max: 50}`},
		{counter.Contribute, nil, `["a"], may: [read, contribute], max: 1} # if this key is one answer of a poll`},
		{counter.Contribute, func(o *counter.Operation, _ *identity.Usage) { o.Exclusive = []string{"b", "a"} }, `["a", "b"], may: [read, contribute], max: 1, exclusive: true}`},
		{counter.Contribute, func(o *counter.Operation, _ *identity.Usage) {
			o.Expiry = counter.Expiry{Rule: counter.ExpireAfter, Ms: 5000}
		}, `["a"], may: [read, contribute], max: 1, ttl: 5s}`},
		{counter.Contribute, func(_ *counter.Operation, u *identity.Usage) { u.IsPresence = true }, `["a"], may: [read, contribute], max: 1, ttl: 1m0s}`},
	} {
		try := func(rules string) *counter.Error {
			o, usage := change(c.kind, "g", "a", 1), new(identity.Usage)
			o.Contributor = "ann"
			if c.edit != nil {
				c.edit(&o, usage)
			}
			return ruled(t, rules, nil).Permit(&o, usage)
		}
		err := try("- {groups: [other], may: [read]}")
		wantForbidden(t, c.want, err, start+c.want)
		wantForbidden(t, c.want, try("- "+err.Detail[strings.Index(err.Detail, "{"):]), "")
	}
}

// A file with both rules would be refused.
func TestSuggestionNamesTheRuleThatItReplaces(t *testing.T) {
	p := ruled(t, "- {groups: [h], may: [read]}\n- {groups: [g], keys: [a], may: [read]}", nil)
	o := change(counter.Increase, "g", "a", 1)
	wantForbidden(t, o, p.CheckOperation(&o), `would need, in place of line 2, {groups: ["g"], keys: ["a"], may: [read, increase], max: 1}`)
}

func TestSuggestedRuleLetsUsersCreateNoCounters(t *testing.T) {
	p := ruled(t, `- {groups: ["live:*"], keys: [likes], may: [read, contribute], max: 1, existing: true}`, nil)
	o := change(counter.Set, "live:1", "claps", 1)
	wantForbidden(t, o, p.CheckOperation(&o), `max: 1, existing: true}`)
}

// The file would be invalid with such a rule.
func TestNoRuleIsSuggestedForAGate(t *testing.T) {
	p := ruled(t, `- {groups: ["live:*"], keys: [likes], may: [read, contribute], max: 1, while: open}`, nil)
	const advice = `line 1 of --user-rules-file closes the group with the counter "open", so no rule can let users write it; use a token with role service`
	for _, c := range []struct {
		o       counter.Operation
		refusal string
	}{
		{change(counter.Set, "live:1", "open", 0), advice},
		{change(counter.Increase, "live:1", "open", 1), advice},
		{counter.Operation{Kind: counter.Delete, Group: "live:1", All: true}, advice},
		{change(counter.Set, "live:1", "claps", 1), `max: 1, while: "open"}`},
		{change(counter.Set, "door", "open", 1), "would need"},
	} {
		wantForbidden(t, c.o, p.CheckOperation(&c.o), c.refusal)
	}
	_, err := p.CheckKeys(identity.Read, "live:1", []string{"open"})
	wantForbidden(t, "a read", err, `keys: ["open"], may: [read]}`)
}

// A pasted rule would lack the limits of the one that is there.
func TestNoRuleIsSuggestedBesideAnother(t *testing.T) {
	vote := change(counter.Contribute, "poll", "yes", 1)
	vote.Contributor = "ann"
	p := ruled(t, `- {groups: [poll], keys: ["yes", "no"], may: [read, contribute], max: 1, exclusive: true, who: [guests]}`, nil)
	wantForbidden(t, vote, p.CheckOperation(&vote), `line 1 of --user-rules-file is for other callers`)

	_, err := ruled(t, `- {groups: ["room:*"], keys: [claps], may: [read], claimed: true}`, nil).CheckKeys(identity.Read, "room:2", nil)
	wantForbidden(t, "a read of all keys", err, `only for tokens with the claim "groups"`)
}

func TestSetNeedsReadOnlyWithKeep(t *testing.T) {
	const rule = `- {groups: [g], may: [set], max: 9`
	p, set := ruled(t, rule+"}", nil), change(counter.Set, "g", "score", 0)
	wantForbidden(t, set, p.CheckOperation(&set), "")
	set.Keep = counter.KeepHighest
	wantForbidden(t, set, p.CheckOperation(&set), `{groups: ["g"], keys: ["score"], may: [read]}`)
	_, err := identity.ParseRules([]byte(rule + ", keep: highest}"))
	wantKeyError(t, err, "no rule lets them read")
}
