package identity

import (
	"fmt"
	"slices"
)

// Rules only allow, so a rule for fewer callers or groups does not take anything from a wider rule. If
// it adds nothing either, its author meant to restrict, and would rely on a restriction that does not
// exist. This file finds such rules.

// A needless rule grants nothing, because the rule in the line coveredBy, perhaps with others, does.
type needless struct{ line, coveredBy int }

func (n needless) problem() string {
	return fmt.Sprintf("the rule grants nothing and keeps nobody out, because line %d already allows the same; to restrict its groups, give them a prefix that line %[1]d does not cover; otherwise remove the rule", n.coveredBy)
}

// withoutNeedless returns the rules that have an effect, and the others. The rules must agree. Of two equal
// rules, the later one is needless.
func withoutNeedless(rules []rule) (kept []rule, removed []needless) {
	kept = slices.Clone(rules)
	for i, k := range slices.Backward(kept) {
		if cover := coverOf(kept, i); cover != nil {
			removed = slices.Insert(removed, 0, needless{k.line, cover.line})
			kept = slices.Delete(kept, i, i+1)
		}
	}
	return kept, removed
}

// coverOf returns nil if the rule at an index has an effect. Otherwise it returns one of the rules that allow
// the same.
func coverOf(rules []rule, index int) (cover *rule) {
	r, others := &rules[index], slices.Concat(rules[:index], rules[index+1:])
	for part := range r.parts(users, guests, anonymous) {
		for _, verb := range r.may {
			at := slices.IndexFunc(others, func(other rule) bool { return slices.Contains(other.may, verb) && other.contains(&part) })
			// Rules that agree can differ only in max, and the first of them decides.
			if at < 0 || at >= index && verb.writesAmount() && others[at].max != r.max {
				return nil
			}
			cover = &others[at]
		}
	}
	return cover
}
