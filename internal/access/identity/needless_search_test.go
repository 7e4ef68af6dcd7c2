package identity_test

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tally/counter"
	"tally/internal/access/identity"
	"tally/internal/testkit/need"
)

// These searches judge drawn rules only by what callers can do under them. They share no reasoning with
// needless.go.

const readAll = "- {who: anyone, groups: ['*'], may: read}\n"

// drawnKeys has the keys that draw uses, and one that it does not.
var drawnKeys = []string{"x", "y", "z", "w"}

// drawAlone draws until a rule is accepted in a file with readAll.
func drawAlone(random *rand.Rand, choices [][]string, like []string) (drawn, *identity.Rules) {
	for {
		r := draw(random, choices, like)
		if rules, err := identity.ParseRules([]byte(r.text + readAll)); err == nil {
			return r, rules
		}
	}
}

// outcomesOf returns what the rules make of some requests for a counter. nil stands for a refusal.
func outcomesOf(p identity.Principal, group, key string) (outcomes []any) {
	_, err := p.CheckKeys(identity.Watch, group, []string{key})
	outcomes = append(outcomes, err == nil)
	for _, o := range []counter.Operation{write(counter.Contribute, key, 1), write(counter.Contribute, key, 9), write(counter.Delete, key, 0)} {
		o.Group = group
		if p.Permit(&o, new(identity.Usage)) != nil {
			outcomes = append(outcomes, nil)
			continue
		}
		slices.Sort(o.Exclusive)
		outcomes = append(outcomes, o)
	}
	return outcomes
}

// actAlike reports whether no caller can tell two files apart.
func actAlike(a, b *identity.Rules) bool {
	callersOf := func(rules *identity.Rules) []identity.Principal {
		m, s, g := rules.Callers("ann")
		return []identity.Principal{m, s, g}
	}
	underA, underB := callersOf(a), callersOf(b)
	for _, group := range []string{"p:1", "p:2", "q:1", "q:2", "r:1", "r:2"} {
		for _, key := range drawnKeys {
			for i := range underA {
				if !reflect.DeepEqual(outcomesOf(underA[i], group, key), outcomesOf(underB[i], group, key)) {
					return false
				}
			}
		}
	}
	return true
}

func TestExactlyTheRulesWithoutAnEffectAreRefused(t *testing.T) {
	choices := [][]string{
		{"", ", claimed: true", ", who: guests", ", who: [guests, users]"},
		{", may: watch", ", may: delete", ", may: [watch, delete]", ", may: contribute, max: 1", ", may: contribute, max: 9",
			", may: [watch, contribute], max: 1", ", may: contribute, max: 1, exclusive: true"},
	}
	random := rand.New(rand.NewPCG(need.Seeds(t, 1)[0], 0))
	count, accepted, refused := need.ByTier(200, 2000), 0, 0
	for range count {
		first, firstAlone := drawAlone(random, choices, nil)
		second, secondAlone := drawAlone(random, choices, first.fields)
		text, both := first.text+second.text, firstAlone.Then(secondAlone)
		switch _, err := identity.ParseRules([]byte(text + readAll)); {
		case err == nil:
			accepted++
			if actAlike(both, firstAlone) || actAlike(both, secondAlone) {
				t.Fatalf("one rule has no effect in\n%s", text)
			}
		case strings.Contains(err.Error(), "grants nothing"):
			refused++
			rest := firstAlone
			if strings.HasPrefix(err.Error(), "line 1:") {
				rest = secondAlone
			}
			if !actAlike(both, rest) {
				t.Fatalf("the rule has an effect: %v\n%s", err, text)
			}
		}
	}
	if accepted < count/20 || refused < count/20 {
		t.Errorf("of %d files, only %d are accepted and %d refused", count, accepted, refused)
	}
}

func TestNoRuleMakesTwoContributionsOfAUserExpire(t *testing.T) {
	choices := [][]string{{", may: contribute, max: 1"}, {"", ", ttl: 60s"}, {"", ", exclusive: true"}}
	random := rand.New(rand.NewPCG(need.Seeds(t, 1)[0], 0))
	withTTL := 0
	for range 200 {
		r, rules := drawAlone(random, choices, nil)
		var expiring []string // after a contribution to each key
		for _, key := range drawnKeys {
			o := write(counter.Contribute, key, 1)
			if rules.User("ann").Permit(&o, new(identity.Usage)) == nil && o.Expiry.Rule == counter.ExpireAfter {
				expiring = append(slices.DeleteFunc(expiring, func(key string) bool { return slices.Contains(o.Exclusive, key) }), key)
			}
		}
		if len(expiring) > 1 {
			t.Fatalf("%v expire under %s", expiring, r.text)
		}
		withTTL += len(expiring)
	}
	if withTTL < 20 {
		t.Errorf("only %d rules with a ttl are accepted", withTTL)
	}
}
