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
