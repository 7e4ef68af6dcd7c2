package identity

import (
	"fmt"
	"iter"
	"slices"
)

// This file and agreement.go find the ways in which one rule of a file defeats another. search_test.go
// checks on generated files that the accepted ones have none of them.

// conflicts returns what is wrong with the rule at an index, given the other rules of the file.
func (r *Rules) conflicts(index int) (problems []string) {
	one := &r.list[index]
	for i := range r.list {
		other := &r.list[i]
		problems = append(problems, one.reachesContributions(other), one.exposesGate(other))
		if i < index {
			problems = append(problems, pair{*other, *one}.problem())
		}
		if i != index {
			problems = append(problems, one.givesAway(other))
		}
	}
	return slices.DeleteFunc(problems, func(problem string) bool { return problem == "" })
}

// reachesContributions says how r lets users change, unintentionally, a total that other builds from
// contributions. other can be r itself.
func (r *rule) reachesContributions(other *rule) string {
	changesTotals := slices.ContainsFunc(r.may, func(verb Verb) bool { return verb.writesAmount() && verb != Contribute })
	if !changesTotals || r.keys != nil || !slices.Contains(other.may, Contribute) || !r.sharesGroups(other) {
		return ""
	}
	return fmt.Sprintf("the rule has no keys, so users could directly change the totals of the contributions that line %d allows; name the keys that users may increase, decrease or set", other.line)
}

// exposesGate says how writer lets users write the counter that r names in "while". writer can be r itself.
func (r *rule) exposesGate(writer *rule) string {
	if r.while == "" || !writer.hasKey(r.while) || !writer.writes() || !r.sharesGroups(writer) {
		return ""
	}
	return fmt.Sprintf("users could open or close a group, because the rule in line %d lets them write the counter %q; only your backend may write it, so give that rule keys without it, or remove the rule", writer.line, r.while)
}

// givesAway says how a user with a well-chosen name would get groups of other through a pattern of r.
func (r *rule) givesAway(other *rule) string {
	for _, own := range r.groups {
		for _, common := range other.groups {
			if own.isCapturable(common) {
				return fmt.Sprintf("with a suitable name, a user would get groups of the pattern %q in line %d through %q; begin the two patterns with different text", common.text, other.line, own.text)
			}
		}
	}
	return ""
}

// showsValues reports whether the response to a write under the rule can show the counter's value.
func (r *rule) showsValues() bool { return r.keep != 0 || slices.ContainsFunc(r.may, Verb.showsValue) }

// allowsReading reports whether all callers of a rule may read all of its counters.
func (r *Rules) allowsReading(writer *rule) bool {
	for part := range writer.parts(users, guests) {
		isReader := func(reader rule) bool { return slices.Contains(reader.may, Read) && reader.contains(&part) }
		if !slices.ContainsFunc(r.list, isReader) {
			return false
		}
	}
	return true
}

// parts splits r into rules for one of the given sorts of callers, one pattern and one key. They are meant
// for contains, so they have no verbs or limits.
func (r *rule) parts(callers ...audience) iter.Seq[rule] {
	keys := r.keys
	if keys == nil {
		keys = []string{allKeys}
	}
	return func(yield func(rule) bool) {
		for _, who := range callers {
			for _, pattern := range r.groups {
				for _, key := range keys {
					part := rule{who: who, groups: []*groupPattern{pattern}, keys: []string{key}, claimed: r.claimed}
					if r.who&who != 0 && !yield(part) {
						return
					}
				}
			}
		}
	}
}

// contains reports whether r is for all callers, groups and keys of inner.
func (r *rule) contains(inner *rule) bool {
	return inner.who&^r.who == 0 && (inner.claimed || !r.claimed) && r.hasKeys(inner.keys) && r.hasGroups(inner.groups)
}

// hasGroups reports whether the rule is for all groups of the patterns.
func (r *rule) hasGroups(patterns []*groupPattern) bool {
	return !slices.ContainsFunc(patterns, func(pattern *groupPattern) bool {
		return !slices.ContainsFunc(r.groups, func(wide *groupPattern) bool { return wide.includes(pattern) })
	})
}

// hasKeys reports whether the rule is for each of the keys, of which nil means all.
func (r *rule) hasKeys(keys []string) bool {
	return r.keys == nil || keys != nil && !slices.ContainsFunc(keys, func(key string) bool { return !r.hasKey(key) })
}

func (r *rule) sharesKeys(other *rule) bool {
	return r.keys == nil || slices.ContainsFunc(r.keys, other.hasKey)
}

func (r *rule) sharesGroups(other *rule) bool {
	return slices.ContainsFunc(r.groups, func(g *groupPattern) bool { return slices.ContainsFunc(other.groups, g.overlaps) })
}
