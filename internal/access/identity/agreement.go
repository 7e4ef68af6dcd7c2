package identity

import (
	"fmt"
	"slices"
	"strings"
)

// Rules that cover the same counter must agree, because a caller would otherwise get round one rule
// through the other:
//
//   - All that write the counter have the same while, and either all or none of them are additive.
//   - All that write it, all that read or watch it, and all that give contributors have the same claimed.
//   - Those that give the same callers the same write have the same limits and exclusive keys.
//
// Only an exception may differ, which is a rule for a part of another's groups and for no other keys.
// It can omit claimed, and if it comes first, it can have another max.

// A pair is two rules, in the order of their file.
type pair struct{ earlier, later rule }

// problem says how the rules disagree and how to rewrite them, or is "". It addresses the later rule.
func (p pair) problem() string {
	fields := p.differences()
	if fields == nil {
		return ""
	}
	var text strings.Builder
	text.WriteString(fmt.Sprintf("this rule and the rule in line %d cover the same counters, but differ in %s; %s replace both with:",
		p.earlier.line, strings.Join(fields, ", "), p.advice(fields)))
	rewritten, _ := withoutNeedless(p.rewritten())
	for _, r := range rewritten {
		text.WriteString("\n    - " + r.String())
	}
	return text.String()
}

// advice returns the words that lead to the rewritten rules. It names the other ways out, because the
// rewrite takes the stricter rule, and so drops what the author wanted from the looser one.
func (p pair) advice(fields []string) string {
	switch {
	case slices.Contains(fields, "claimed"):
		return `to keep the other groups open, give those that need a claim their own prefix; or, to shut out all visitors and all tokens without the claim "groups",`
	case slices.Equal(fields, []string{"max"}) && p.later.isExceptionTo(&p.earlier):
		return "an exception must come first, so"
	case p.earlier.who != p.later.who && !slices.Contains(fields, "while") && !slices.Contains(fields, "additive"):
		return "give them callers (who), groups or keys that do not overlap, or"
	}
	return "give them groups or keys that do not overlap, or"
}

// differences returns the fields in which the rules must agree, but do not.
func (p pair) differences() (fields []string) {
	if !p.earlier.sharesKeys(&p.later) || !p.earlier.sharesGroups(&p.later) {
		return nil
	}
	if p.differsInClaimed() {
		fields = append(fields, "claimed")
	}
	if p.bothAllow(Verb.writes) && p.earlier.while != p.later.while {
		fields = append(fields, "while")
	}
	return append(fields, p.differentLimits()...)
}

func (p pair) differsInClaimed() bool {
	claimed, open := &p.earlier, &p.later
	if open.claimed {
		claimed, open = open, claimed
	}
	showsValues := func(v Verb) bool { return v == Read || v == Watch }
	showsNames := func(v Verb) bool { return v == Contributors }
	return claimed.claimed && !open.claimed && !open.isExceptionTo(claimed) &&
		(p.bothAllow(Verb.writes) || p.bothAllow(showsValues) || p.bothAllow(showsNames))
}

// differentLimits is differences for the fields that say how a counter is written.
func (p pair) differentLimits() (fields []string) {
	a, b := &p.earlier, &p.later
	sameWrite := a.who&b.who != 0 && slices.ContainsFunc(a.may, func(v Verb) bool { return v.writesAmount() && slices.Contains(b.may, v) })
	for _, field := range []struct {
		name    string
		differs bool
	}{
		{"additive", p.bothAllow(Verb.writes) && a.additive != b.additive},
		{"max", sameWrite && a.max != b.max && !a.isExceptionTo(b)},
		{"ttl", sameWrite && a.ttl != b.ttl},
		{"keep", sameWrite && a.keep != b.keep},
		{"existing", sameWrite && a.existing != b.existing},
		{"exclusive", sameWrite && a.exclusive != b.exclusive},
		{"their exclusive keys", sameWrite && a.exclusive && b.exclusive && !p.hasSameKeys()},
	} {
		if field.differs {
			fields = append(fields, field.name)
		}
	}
	return fields
}

// bothAllow reports whether each rule has a verb of some sort.
func (p pair) bothAllow(isOfSort func(Verb) bool) bool {
	return slices.ContainsFunc(p.earlier.may, isOfSort) && slices.ContainsFunc(p.later.may, isOfSort)
}

func (p pair) hasSameKeys() bool {
	return p.earlier.hasKeys(p.later.keys) && p.later.hasKeys(p.earlier.keys)
}

// isExceptionTo reports whether r is for only a part of the groups of general, and for no other keys.
func (r *rule) isExceptionTo(general *rule) bool {
	return general.hasKeys(r.keys) && general.hasGroups(r.groups) && !r.hasGroups(general.groups)
}
