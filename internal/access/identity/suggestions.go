package identity

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"tally/counter"
)

// This file writes the rules that errors suggest: one that a refused request lacks, and replacements
// for two that disagree. People paste them, so they obey agreement.go.

// What a suggested rule has if the request does not say.
const (
	// combinedTaps is how many taps the JavaScript client combines in one request.
	combinedTaps = 20
	presenceTTL  = time.Minute
)

// A demand is what a request shows about the limits of the rule that it needs.
type demand struct {
	amount       uint64
	contribution *counter.Operation // nil unless the request makes one
	isPresence   bool
}

// limit gives r, which is for one key, the limits that suit the request. If the request fits several kinds
// of counter, it returns a YAML comment that says how to change r for the others.
func (d demand) limit(r *rule) (comment string) {
	r.max = int64(min(max(d.amount, 1), math.MaxInt64))
	o := d.contribution
	if o == nil {
		return ""
	}
	choices := slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.keys, o.Exclusive))))
	r.max = max(r.max, o.ContributionMax)
	if r.exclusive = len(choices) > 1; r.exclusive {
		r.keys = choices
	}
	switch {
	case o.Expiry.Rule == counter.ExpireAfter:
		r.ttl = counter.Expiry{Rule: counter.ExpireAfter, Ms: o.Expiry.Ms}
	case d.isPresence:
		r.ttl = counter.Expiry{Rule: counter.ExpireAfter, Ms: presenceTTL.Milliseconds()}
	case r.exclusive, o.Keep != 0:
	case o.Kind == counter.IncreaseContribution && d.amount > 0 && o.ContributionMax == 0:
		r.additive, r.max = true, max(r.max, combinedTaps)
		return " # users can then add any number of times; to make max the limit of a user's total, remove additive"
	default:
		return " # if this key is one answer of a poll, name all answers in keys and add exclusive: true, or users can choose several"
	}
	return ""
}

// missingRule returns the error for a request that no rule allows.
func (p Principal) missingRule(verb Verb, groups scope, key string, demand demand) *counter.Error {
	who := cmp.Or(p.visitor, users)
	for i := range p.rules.list {
		r := &p.rules.list[i]
		switch {
		case verb.writes() && r.while != "" && (key == r.while || key == allKeys) && p.isGranted(r.groups, groups):
			return insufficient("the rule in line %d of --user-rules-file closes the group with the counter %q, so no rule can let users write it; use a token with role service", r.line, r.while)
		case !r.allows(who, verb):
		case verb == Contribute && r.exclusive && r.covers(&p, verb, groups): // a new rule would allow a second vote
			return insufficient("no rule allows this; if %q is one of the choices, add it to the keys in line %d of --user-rules-file", key, r.line)
		case r.claimed && !p.claimsGroups() && (r.hasKey(key) || key == allKeys) && p.isGranted(r.groups, groups):
			return insufficient(`the rule in line %d of --user-rules-file is only for tokens with the claim "groups"; get a token that has it`, r.line)
		case !r.hasKey(key):
		default:
			if err := checkName(r.groups, p.User, groups); err != nil {
				return err
			}
		}
	}
	writer, gate, existing := p.nearestWriter(verb, groups, key)
	// Without claimed, the rule would give the group to all users.
	missing := rule{who: who, groups: []*groupPattern{groups.forAnyUser(p.User)}, may: []Verb{verb}, claimed: p.claimsGroups(),
		while: gate, existing: existing && verb.writesAmount()}
	if key != allKeys {
		missing.keys = []string{key}
	}
	if verb.showsValue() {
		missing.may = []Verb{Read, verb}
	}
	comment := demand.limit(&missing)
	missing, obstacle := p.rules.fitted(missing)
	suggestion := func() string { return p.rules.replacedBy(missing) + missing.String() + comment }
	switch {
	case writer != nil && !p.IsAnonymous() && writer.who&who == 0:
		return insufficient(`no rule allows this; the rule in line %d of --user-rules-file is for other callers, so check its "who"`, writer.line)
	case writer != nil && !p.IsAnonymous():
		return insufficient("no rule allows this, because it needs the permission %s; the rule in line %d of --user-rules-file gives only %s; send a request that it allows, or change that rule", verb, writer.line, join(writer.may))
	case !missing.groups[0].isAnchored():
		return insufficient(`no rule allows this; for a group of one user, choose an ID that begins with fixed text, and add a rule with a pattern such as "user:{sub}" to --user-rules-file`)
	case obstacle != 0 && p.IsAnonymous():
		return refuse("no rule allows this without a token; send one")
	case obstacle != 0:
		return insufficient("no rule allows this, and a new rule would disagree with the rule in line %d of --user-rules-file; send a request that it allows, or change that rule", obstacle)
	case p.IsAnonymous():
		return refuse("no rule allows this without a token; send one, or add to --user-rules-file%s", suggestion())
	case p.rules == noRules && !p.OfProvider && !p.IsVisitor():
		return insufficient("no rule allows this; use role service for a backend, or start the nodes with a --user-rules-file that has%s", suggestion())
	}
	return insufficient("no rule allows this; --user-rules-file would need%s", suggestion())
}

// replacedBy returns the text between a sentence and the rule that it suggests. That is a space, unless the
// file would be refused because the new rule leaves others without an effect.
func (r *Rules) replacedBy(suggested rule) string {
	var lines []string
	for i := range r.list {
		// The cheap tests come first, because this runs for each refused request.
		old := &r.list[i]
		if old.sharesKeys(&suggested) && suggested.hasGroups(old.groups) && coverOf(append(slices.Clone(r.list), suggested), i) != nil {
			lines = append(lines, "line "+strconv.Itoa(old.line))
		}
	}
	if lines == nil {
		return " "
	}
	return ", in place of " + strings.Join(lines, " and ") + ", "
}

// nearestWriter returns the first rule that lets any callers write the counter of a refused write, and the
// while and existing of the group's rules. A second rule for that counter would lack the first one's limits,
// so none is suggested.
func (p Principal) nearestWriter(verb Verb, groups scope, key string) (writer *rule, gate string, existing bool) {
	for i := range p.rules.list {
		r := &p.rules.list[i]
		if !verb.writes() || !r.writes() || !p.isGranted(r.groups, groups) {
			continue
		}
		gate, existing = cmp.Or(gate, r.while), existing || r.existing
		if writer == nil && r.hasKey(key) {
			writer = r
		}
	}
	return writer, gate, existing
}

// forAnyUser returns a pattern for s, with the placeholder where the user's name is a part of the
// group's ID. A rule with the name itself would give that group to all users.
func (s scope) forAnyUser(user string) *groupPattern {
	before, after, found := strings.Cut(s.group, user)
	isPart := !hasLetterOrDigit(lastCharacter(before) + firstCharacter(after))
	if found && user != "" && isPart && (after != "" || !s.prefix) {
		s.group = before + userPlaceholder + after
	}
	if s.prefix {
		s.group += "*"
	}
	return newGroupPattern(s.group)
}

// fitted returns a variant of a missing rule that agrees with the file. If there is none, it returns
// the line of a rule that is in the way.
func (r *Rules) fitted(missing rule) (_ rule, obstacle int) {
	// The file may let the caller read the counter already, with another claimed.
	variant := missing
	if verb := missing.may[len(missing.may)-1]; verb.writes() {
		variant.may = []Verb{verb}
	} else {
		variant.claimed = false
	}
	for _, candidate := range []rule{missing, variant} {
		i := slices.IndexFunc(r.list, func(other rule) bool {
			return pair{other, candidate}.differences() != nil || other.exposesGate(&candidate) != ""
		})
		if i < 0 {
			return candidate, 0
		}
		obstacle = r.list[i].line
	}
	return missing, obstacle
}

// rewritten returns rules that agree, to replace a pair that does not. Where it has to choose between
// two values of a field, it takes the stricter one.
func (p pair) rewritten() []rule {
	if p.differsInClaimed() {
		p.earlier.claimed, p.later.claimed = true, true
		p.earlier.who, p.later.who = users, users // visitors have no claims
	}
	if p.differentLimits() != nil && p.later.isExceptionTo(&p.earlier) {
		p.earlier, p.later = p.later, p.earlier
	}
	if p.differentLimits() != nil {
		merged, ok := p.withSameLimits()
		if !ok {
			return p.withSeparateKeys()
		}
		p = merged
	}
	if p.bothAllow(Verb.writes) {
		p.earlier.while = cmp.Or(p.earlier.while, p.later.while)
		p.later.while = p.earlier.while
	}
	return []rule{p.earlier, p.later}
}

// withSameLimits gives both rules the stricter limits. It fails if these do not suit one of the rules,
// or would spread to other keys, as the ttl of viewers would to likes.
func (p pair) withSameLimits() (_ pair, ok bool) {
	a, b := p.earlier, p.later
	isException := a.isExceptionTo(&b)
	if !isException {
		b.max = min(a.max, b.max)
		a.max = b.max
	}
	if b.exclusive && (a.exclusive || isException) {
		b.keys = slices.Concat(b.keys, slices.DeleteFunc(slices.Clone(a.keys), b.hasKey))
		a.keys = b.keys
	}
	if b.ttl.Ms == 0 || a.ttl.Ms != 0 && a.ttl.Ms < b.ttl.Ms {
		b.ttl = a.ttl
	}
	b.keep, b.existing = cmp.Or(b.keep, a.keep), a.existing || b.existing
	b.exclusive, b.additive = a.exclusive || b.exclusive, a.additive || b.additive
	a.ttl, a.keep, a.existing, a.exclusive, a.additive = b.ttl, b.keep, b.existing, b.exclusive, b.additive

	merged := pair{a, b}
	spreads := !merged.hasSameKeys() && (!isException || b.String() != p.later.String())
	return merged, !spreads && merged.differentLimits() == nil && a.problem(true) == "" && b.problem(true) == ""
}

// withSeparateKeys takes the shared keys out of the writes of the rule that has more keys. If it cannot
// know which keys remain, it puts in names for the operator to replace.
func (p pair) withSeparateKeys() []rule {
	kept, narrowed := p.earlier, p.later
	if kept.hasKeys(narrowed.keys) && (narrowed.additive || !p.hasSameKeys()) {
		kept, narrowed = narrowed, kept
	}
	var rules []rule
	if reads := slices.DeleteFunc(slices.Clone(narrowed.may), Verb.writes); len(reads) > 0 {
		rules = append(rules, rule{who: narrowed.who, groups: narrowed.groups, keys: narrowed.keys, may: reads, claimed: narrowed.claimed})
	}
	if kept.keys == nil {
		kept.keys = []string{"YOUR_KEY"}
	}
	narrowed.keys = slices.DeleteFunc(slices.Clone(narrowed.keys), kept.hasKey)
	if len(narrowed.keys) == 0 {
		narrowed.keys = []string{"ANOTHER_KEY"}
	}
	if narrowed.exclusive && len(narrowed.keys) == 1 {
		narrowed.keys = append(narrowed.keys, "ANOTHER_CHOICE")
	}
	narrowed.may = slices.DeleteFunc(slices.Clone(narrowed.may), func(v Verb) bool { return !v.writes() })
	return append(rules, kept, narrowed)
}

// String returns the rule as it is written in a file.
func (r *rule) String() string {
	var patterns []string
	for _, pattern := range r.groups {
		patterns = append(patterns, pattern.text)
	}
	fields := []string{"groups: " + quotedList(patterns)}
	add := func(isSet bool, field string) {
		if isSet {
			fields = append(fields, field)
		}
	}
	add(r.keys != nil, "keys: "+quotedList(r.keys))
	add(true, "may: ["+join(r.may)+"]")
	add(r.additive, "additive: true")
	add(slices.ContainsFunc(r.may, Verb.writesAmount), fmt.Sprintf("max: %d", r.max))
	add(r.ttl.Ms != 0, fmt.Sprintf("ttl: %s", time.Duration(r.ttl.Ms)*time.Millisecond))
	add(r.keep != 0, fmt.Sprintf("keep: %s", r.keep))
	add(r.exclusive, "exclusive: true")
	add(r.existing, "existing: true")
	add(r.while != "", fmt.Sprintf("while: %q", r.while))
	add(r.claimed, "claimed: true")
	add(r.who == guests, "who: [guests]")
	add(r.who == guests|users, "who: [guests, users]")
	add(r.who&anonymous != 0, "who: [anyone]")
	return "{" + strings.Join(fields, ", ") + "}"
}

func quotedList(texts []string) string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = strconv.Quote(text)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
