package identity_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/need"
)

// These tests generate files of two rules, and send requests under those that are accepted. They judge
// a file only by what its users can do, and share no reasoning with conflicts.go.

// pairs calls visit for all pairs of elements. The first tier takes every 17th pair.
func pairs[T any](list []T, visit func(first, second T)) {
	for i := 0; i < len(list)*len(list); i += need.ByTier(17, 1) {
		visit(list[i/len(list)], list[i%len(list)])
	}
}

// generatedPatterns returns all patterns of up to three segments that name the user at most once.
func generatedPatterns() (patterns []string) {
	var grow func(start string, segments int)
	grow = func(start string, segments int) {
		for _, segment := range []string{"a", "b", "*", "{sub}", "a{sub}"} {
			if text := start + segment; strings.Count(text, "{sub}") <= 1 {
				if patterns = append(patterns, text); segments > 1 {
					grow(text+":", segments-1)
				}
			}
		}
	}
	grow("", 3)
	return patterns
}

func groupOf(pattern, user, wildcard string) string {
	return strings.NewReplacer("{sub}", user, "*", wildcard).Replace(pattern)
}

func TestNoNameReachesTheGroupsOfOthers(t *testing.T) {
	accepted := 0
	pairs(generatedPatterns(), func(own, read string) {
		if !strings.Contains(own, "{sub}") {
			return
		}
		rules, err := identity.ParseRules(fmt.Appendf(nil, "- {groups: [%q], may: [delete]}\n- {groups: [%q], may: [read]}", own, read))
		if err != nil {
			return
		}
		accepted++
		zedReads := func(group string) bool { return rules.User("zed").CheckGroup(identity.Read, group) == nil }
		// A file may show everybody's own groups to all, as with "user:{sub}" and "user:*".
		showsOwnGroups := slices.ContainsFunc([]string{"x", "a", "b", "x:a", "x:b", "a:a", "a:b", "b:a", "b:b"}, func(wildcard string) bool {
			return zedReads(groupOf(own, "yan", wildcard))
		})
		for _, name := range []string{"a", "b", "ab", "x", "zed:x", "x:zed", "a:zed"} {
			for _, wildcard := range []string{"w", "w:v"} {
				group := groupOf(read, "zed", wildcard)
				isTaken := zedReads(group) && rules.User(name).CheckGroup(identity.Delete, group) == nil
				if isTaken && (strings.Contains(read, "{sub}") || !showsOwnGroups) {
					t.Fatalf("with %s and %s, the user %q deletes %s", own, read, name, group)
				}
			}
		}
	})
	if least := need.ByTier(20, 500); accepted < least {
		t.Errorf("only %d files are accepted, want at least %d", accepted, least)
	}
}

// A writer is a generated rule that allows one kind of write.
type writer struct {
	text    string
	kind    counter.Kind
	hasKeys bool
	alone   map[counter.Name]grant // what a file with only this rule allows
}

func generatedWriters() (writers []writer) {
	for _, groups := range []string{`"p:*"`, `"p:1"`, `"*"`, `"p:*", "q:*"`, `"*:1"`} {
		for _, keys := range []string{"", ", keys: [x]", ", keys: [x, y]", ", keys: [y, z]"} {
			for kind, allLimits := range map[counter.Kind][]string{
				counter.Increase:   {"1", "9", "1, while: z"},
				counter.Contribute: {"1", "9", "1, existing: true", "1, exclusive: true", "1, ttl: 60s", "1, keep: highest", "1, while: z"},
			} {
				for _, limits := range allLimits {
					text := fmt.Sprintf("- {groups: [%s]%s, may: [read, %s], max: %s}\n", groups, keys, kind, limits)
					if rules, err := identity.ParseRules([]byte(text)); err == nil {
						writers = append(writers, writer{text, kind, keys != "", grantsOf(rules, kind)})
					}
				}
			}
		}
	}
	slices.SortFunc(writers, func(a, b writer) int { return strings.Compare(a.text, b.text) })
	return writers
}

func (w writer) writesGateOf(other writer) bool {
	for name, g := range other.alone {
		if g.gated && w.alone[counter.Name{Group: name.Group, Key: "z"}].allowed {
			return true
		}
	}
	return false
}

// A grant is what rules make of a user's write to one counter.
type grant struct {
	allowed, large, gated bool
	counter.Operation
}

func grantOf(rules *identity.Rules, kind counter.Kind, name counter.Name) grant {
	var usage identity.Usage
	g, p := grant{Operation: change(kind, name.Group, name.Key, 1)}, rules.User("ann")
	large := change(kind, name.Group, name.Key, 9)
	g.Contributor, large.Contributor = "ann", "ann"
	g.allowed, g.large = p.Permit(&g.Operation, &usage) == nil, p.CheckOperation(&large) == nil
	g.gated = usage.Gates() != nil
	return g
}

func grantsOf(rules *identity.Rules, kind counter.Kind) map[counter.Name]grant {
	grants := map[counter.Name]grant{}
	for _, group := range []string{"p:1", "p:2", "q:1", "q:2", "r:1", "r:2"} {
		for _, key := range []string{"w", "x", "y", "z"} {
			name := counter.Name{Group: group, Key: key}
			if g := grantOf(rules, kind, name); g.allowed {
				grants[name] = g
			}
		}
	}
	return grants
}

func (g grant) lifts(want grant) bool {
	return g.large && !want.large || want.gated && !g.gated || want.Existing && !g.Existing ||
		want.Expiry.Ms != 0 && g.Expiry.Ms == 0 || want.Keep != 0 && g.Keep == 0
}

func TestNoRuleDefeatsAnother(t *testing.T) {
	accepted, exceptions := 0, 0
	pairs(generatedWriters(), func(first, second writer) {
		rules, err := identity.ParseRules([]byte(first.text + second.text))
		if err != nil {
			return
		}
		accepted++
		isInside, isLifted := true, false
		for name := range first.alone {
			isInside = isInside && second.alone[name].allowed
		}
		increaser := map[counter.Kind]writer{first.kind: first, second.kind: second}[counter.Increase]
		for name, want := range second.alone {
			got := grantOf(rules, second.kind, name)
			isLifted = isLifted || got.lifts(want)
			switch {
			case slices.ContainsFunc(want.Exclusive, func(key string) bool { return !slices.Contains(got.Exclusive, key) }):
				t.Fatalf("a user has two votes in %s under\n%s%s", name.Group, first.text, second.text)
			case first.alone[name].allowed && first.kind != second.kind && !increaser.hasKeys:
				t.Fatalf("a user increases the contributions in %v under\n%s%s", name, first.text, second.text)
			}
		}
		if first.writesGateOf(second) || second.writesGateOf(first) {
			t.Fatalf("a user opens a closed group under\n%s%s", first.text, second.text)
		}
		if isLifted && !isInside {
			t.Fatalf("the first rule lifts a limit of the second, and is no exception to it:\n%s%s", first.text, second.text)
		} else if isLifted {
			exceptions++
		}
	})
	if least := need.ByTier(400, 7000); accepted < least || exceptions == 0 {
		t.Errorf("only %d files are accepted, and %d of them have an exception", accepted, exceptions)
	}
}

func TestClaimsNeverWiden(t *testing.T) {
	verbs := identity.Verbs()
	for _, rules := range []*identity.Rules{nil, parsed(t, liveRules)} {
		bare := ruledBy(t, rules, nil)
		for _, groups := range []any{nil, []string{}, []string{"*"}, []string{"live:1"}, []string{"poll:*"}} {
			for set := -1; set < 1<<len(verbs); set += need.ByTier(17, 1) {
				c := jwt.MapClaims{"groups": groups}
				if set >= 0 {
					c["may"] = slices.DeleteFunc(slices.Clone(verbs), func(verb identity.Verb) bool { return set>>slices.Index(verbs, verb)&1 == 0 })
				}
				wantNarrower(t, c, ruledBy(t, rules, c), bare)
			}
		}
	}
}

func wantNarrower(t *testing.T, c jwt.MapClaims, p, bare identity.Principal) {
	t.Helper()
	for _, name := range []counter.Name{{Group: "live:1", Key: "likes"}, {Group: "live:1", Key: "claps"}, {Group: "poll:1", Key: "yes"}, {Group: "staff", Key: "likes"}} {
		allows := func(p identity.Principal, verb identity.Verb) bool {
			_, err := p.CheckKeys(verb, name.Group, []string{name.Key})
			return err == nil
		}
		for _, verb := range identity.Verbs() {
			if allows(p, verb) && !allows(bare, verb) {
				t.Fatalf("the claims %v allow %s for %v", c, verb, name)
			}
		}
		for _, kind := range []counter.Kind{counter.Set, counter.Increase, counter.Decrease, counter.Contribute, counter.Withdraw} {
			got := change(kind, name.Group, name.Key, 1)
			if got.Contributor = "ann"; kind == counter.Withdraw {
				got.Counters, got.Keys = nil, []string{name.Key}
			}
			switch want := got; {
			case p.Permit(&got, new(identity.Usage)) != nil:
			case bare.Permit(&want, new(identity.Usage)) != nil || !reflect.DeepEqual(got, want):
				t.Fatalf("the claims %v allow %+v", c, got)
			case kind != counter.Set && !allows(p, identity.Read):
				t.Fatalf("with the claims %v, %s shows %v", c, kind, name)
			}
		}
	}
}
