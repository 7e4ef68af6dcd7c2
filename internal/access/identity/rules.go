package identity

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tally/counter"
)

// Rules say what callers with RoleUser may do. Everything else is refused. For each verb and
// counter, the first rule that names both decides. Rules never change, and the zero value allows
// nothing.
type Rules struct{ list []rule }

// noRules applies to the users of a node without rules.
var noRules = new(Rules)

// audience is a set of the sorts of callers that rules tell apart.
type audience uint8

const (
	users audience = 1 << iota
	guests
	anonymous
)

// public reports whether a rule is for callers without a token.
func (r *Rules) public() bool {
	return r != nil && slices.ContainsFunc(r.list, func(r rule) bool { return r.who&anonymous != 0 })
}

// checkUserPrefix returns an error if a pattern excludes every name that begins with the prefix.
func (r *Rules) checkUserPrefix(prefix string) error {
	for _, one := range r.list {
		for _, pattern := range one.groups {
			if one.who&users != 0 && strings.ContainsAny(prefix, pattern.separators) {
				return fmt.Errorf("user-rules-file: line %d: the pattern %q grants nothing to the provider's users, because oidc-user-prefix %q contains the character beside {sub}; use another character in one of them", one.line, pattern.text, prefix)
			}
		}
	}
	return nil
}

type rule struct {
	line   int // in the file
	who    audience
	groups []*groupPattern
	keys   []string // nil for all
	may    []Verb
	// claimed means that the rule is only for tokens with the claim "groups", which then narrows it.
	claimed bool

	max       int64
	ttl       counter.Expiry
	exclusive bool
	existing  bool
	additive  bool // contributions only grow, and max limits a request instead of a contribution
	keep      counter.Keep
	while     string // the key of the gate; "" for none
}

// String returns the rules in a form that does not depend on the comments and the layout of their file.
func (r *Rules) String() string {
	var text strings.Builder
	for _, one := range cmp.Or(r, noRules).list {
		text.WriteString("- " + one.String() + "\n")
	}
	return text.String()
}

// UnderRules reports whether rules decide what the caller may do.
func (p Principal) UnderRules() bool { return p.rules != nil }

// GuestsCreateCounters reports whether any of the rules that p is under lets a guest contribute to a
// counter that does not exist yet. It is a hint for pages, not a permission check.
func (p Principal) GuestsCreateCounters() bool {
	return p.rules != nil && slices.ContainsFunc(p.rules.list, func(r rule) bool {
		return r.who&guests != 0 && slices.Contains(r.may, Contribute) && !r.existing
	})
}

// scope is one group, or all groups with a prefix.
type scope struct {
	group  string
	prefix bool
}

func (s scope) matches(pattern counter.Pattern) bool {
	if s.prefix {
		return pattern.MatchPrefix(s.group)
	}
	return pattern.Match(s.group)
}

// covers reports whether the rule allows a caller the verb for some keys of the groups.
func (r *rule) covers(p *Principal, verb Verb, groups scope) bool {
	return r.allows(cmp.Or(p.visitor, users), verb) && (!r.claimed || p.claimsGroups()) && p.isGranted(r.groups, groups)
}

// allows reports whether the rule gives the verb to one of these callers, for some counters.
func (r *rule) allows(who audience, verb Verb) bool {
	return r.who&who != 0 && slices.Contains(r.may, verb)
}

// hasKey reports whether the rule is for a key, which can be allKeys.
func (r *rule) hasKey(key string) bool { return r.keys == nil || slices.Contains(r.keys, key) }

func (r *rule) writes() bool { return slices.ContainsFunc(r.may, Verb.writes) }

func (v Verb) writes() bool { return v.action() == WriteCounters }

// writesAmount reports whether the verb writes a number that the caller chooses.
func (v Verb) writesAmount() bool { return v.showsValue() || v == Set }

// showsValue reports whether the response to each write with the verb depends on the counter's value.
// For Set, that is the case only with a counter.Keep.
func (v Verb) showsValue() bool { return v == Contribute || v == Increase || v == Decrease }

// allKeys stands for every key of a group. No key is empty.
const allKeys = ""

// findRule returns the rule that decides about a key, or an error that names the missing rule. It
// returns neither for a caller without rules.
func (p Principal) findRule(verb Verb, groups scope, key string, demand demand) (*rule, *counter.Error) {
	if p.rules == nil {
		return nil, nil
	}
	for i := range p.rules.list {
		if r := &p.rules.list[i]; r.hasKey(key) && r.covers(&p, verb, groups) {
			return r, nil
		}
	}
	return nil, p.missingRule(verb, groups, key, demand)
}

// ruledKeys returns the keys of a group for which the rules allow the verb. The result is shared.
func (p Principal) ruledKeys(verb Verb, group string) (keys []string, all bool) {
	for i := range p.rules.list {
		switch r := &p.rules.list[i]; {
		case !r.covers(&p, verb, scope{group: group}):
		case r.keys == nil:
			return nil, true
		case keys == nil:
			keys = r.keys
		default:
			keys = slices.Compact(slices.Sorted(slices.Values(slices.Concat(keys, r.keys))))
		}
	}
	return keys, false
}

// CheckKeys is CheckGroup for the named counters of a group. An empty list asks for all that the
// caller may see. It returns the keys to use, which are empty for all and must not be changed.
func (p Principal) CheckKeys(verb Verb, group string, keys []string) ([]string, *counter.Error) {
	groups := scope{group: group}
	if err := p.checkClaims(verb, groups); err != nil || p.rules == nil {
		return keys, err
	}
	if len(keys) == 0 {
		allowed, all := p.ruledKeys(verb, group)
		if !all && allowed == nil {
			return nil, p.check(verb, groups, allKeys)
		}
		return allowed, nil
	}
	for _, key := range keys {
		if _, err := p.findRule(verb, groups, key, demand{}); err != nil {
			return nil, err
		}
	}
	return keys, nil
}

// NamedInEvents returns the counters of a group whose events may show the caller who made a change.
// The result must not be changed.
func (p Principal) NamedInEvents(group string) (keys []string, all bool) {
	switch {
	case !p.only.allows(Contributors):
		return nil, false
	case p.rules == nil:
		return nil, true
	}
	return p.ruledKeys(Contributors, group)
}

// Usage adds up what the operations of one request take of the max of rules, and collects their gates.
// The zero value is that of a new request.
type Usage struct {
	// IsPresence says that the request is a presence, so that a refusal suggests a rule with a ttl.
	IsPresence bool

	list       []used
	gates      []Gate
	operations int // how many Permit has finished
}

// Gate is a precondition that the field "while" of a rule adds to a request.
type Gate struct {
	counter.Gate
	// Operation is the index of the first operation that needs it.
	Operation int
}

// Gates returns the gates of all operations, each once. The request may be applied only if all are open.
func (u *Usage) Gates() []Gate { return u.gates }

// findWriter is findRule for a write to one group. It adds the rule's gate to usage.
func (p Principal) findWriter(verb Verb, group, key string, demand demand, usage *Usage) (*rule, *counter.Error) {
	r, err := p.findRule(verb, scope{group: group}, key, demand)
	if err != nil || r.while == "" {
		return r, err
	}
	gate := counter.Gate{Group: group, Key: r.while}
	if !slices.ContainsFunc(usage.gates, func(known Gate) bool { return known.Gate == gate }) {
		usage.gates = append(usage.gates, Gate{gate, usage.operations})
	}
	return r, nil
}

// checkRemoval is findWriter for each of the keys whose counters or contributions a write removes.
func (p Principal) checkRemoval(verb Verb, group string, keys []string, usage *Usage) *counter.Error {
	for _, key := range keys {
		switch r, err := p.findWriter(verb, group, key, demand{}, usage); {
		case err != nil:
			return err
		case r.additive:
			return r.onlyIncreases()
		}
	}
	return nil
}

type used struct {
	verb       Verb
	group, key string
	amount     uint64
}

// add returns the new total. The caller stops at a total above math.MaxInt64, so none overflows.
func (u *Usage) add(verb Verb, group, key string, amount uint64) uint64 {
	for i := range u.list {
		if one := &u.list[i]; one.verb == verb && one.group == group && one.key == key {
			one.amount += amount
			return one.amount
		}
	}
	u.list = append(u.list, used{verb, group, key, amount})
	return amount
}

// applyRules returns an error unless the rules allow the operation, and adds their demands to it.
func (p Principal) applyRules(o *counter.Operation, usage *Usage) *counter.Error {
	groups := scope{group: o.Group}
	switch {
	case o.Kind.Info().Contributes:
		return p.applyToContribution(o, usage)
	case o.All:
		return p.checkRemoval(Delete, o.Group, []string{allKeys}, usage)
	case o.Kind == counter.Delete:
		return p.checkRemoval(Delete, o.Group, o.Keys, usage)
	case o.Kind != counter.Set && o.Kind != counter.Increase && o.Kind != counter.Decrease:
		return insufficient("no rule can allow %s", o.Kind)
	}
	sent := o.Keep
	for i, one := range o.Counters {
		if o.Expiry.Rule != counter.KeepExpiry {
			if _, err := p.findWriter(Delete, o.Group, one.Key, demand{}, usage); err != nil {
				return err
			}
		}
		verb, amount := effect(o.Kind, one.Value)
		r, err := p.findWriter(verb, o.Group, one.Key, demand{amount: amount}, usage)
		if err != nil {
			return err
		}
		if verb != Set {
			amount = usage.add(verb, o.Group, one.Key, amount)
		} else if one.Value < 0 {
			return r.negative(verb)
		}
		if amount > uint64(r.max) {
			return r.exceeded(amount)
		}
		if err := r.forceKeep(o, sent, i); err != nil {
			return err
		}
		if o.Keep != 0 { // the response shows the value that was kept
			if _, err := p.findRule(Read, groups, one.Key, demand{}); err != nil {
				return err
			}
		}
		o.Existing = o.Existing || r.existing
	}
	if o.Kind == counter.Set && o.Keep == 0 {
		return nil
	}
	return p.checkShownTotals()
}

// applyToContribution is applyRules for the caller's own contributions.
func (p Principal) applyToContribution(o *counter.Operation, usage *Usage) *counter.Error {
	var first *rule
	for _, one := range o.Counters {
		r, err := p.findWriter(Contribute, o.Group, one.Key, demand{uint64(max(one.Value, 0)), o, usage.IsPresence}, usage)
		switch {
		case err != nil:
			return err
		case r.additive && (o.Kind != counter.IncreaseContribution || one.Value < 0):
			return r.onlyIncreases()
		case o.Expiry.Rule != counter.KeepExpiry && r.ttl == counter.Expiry{}:
			// Otherwise a vote could expire after its poll has closed.
			return insufficient("the rule in line %d of --user-rules-file has no ttl, so contributions to %q cannot expire; send no ttl, or give that counter a rule with a ttl, as a presence needs", r.line, one.Key)
		case one.Value < 0 && o.Kind == counter.Contribute:
			return r.negative(Contribute)
		case one.Value > r.max:
			return r.exceeded(uint64(one.Value))
		case r.exclusive && o.Keep != 0:
			return insufficient("the rule in line %d of --user-rules-file is exclusive, so it allows no \"keep\"", r.line)
		case first != nil && (r != first || r.exclusive):
			// An operation has one time to live and one maximum, and spares its own keys.
			return insufficient("the rule in line %d of --user-rules-file does not allow %q together with %q; name one counter in each operation", first.line, o.Counters[0].Key, one.Key)
		}
		first = r
		if r.additive {
			if total := usage.add(Contribute, o.Group, one.Key, uint64(one.Value)); total > uint64(r.max) {
				return r.exceeded(total)
			}
		}
	}
	if first != nil {
		if err := first.forceKeep(o, o.Keep, 0); err != nil {
			return err
		}
		if !first.additive && (o.ContributionMax <= 0 || o.ContributionMax > first.max) {
			o.ContributionMax = first.max
		}
		o.Expiry = cmp.Or(first.ttl, o.Expiry)
		if o.Existing = o.Existing || first.existing; first.exclusive {
			o.Exclusive = slices.Clone(first.keys)
		}
	}
	// Without a rule for these keys, a user could withdraw what a service has booked.
	if err := p.checkRemoval(Contribute, o.Group, slices.Concat(o.Keys, o.Exclusive), usage); err != nil {
		return err
	}
	return p.checkShownTotals()
}

// checkShownTotals returns an error unless the claims allow a write whose response shows a total. The
// rules need no check, because a file that lets callers write such a counter must let them read it.
func (p Principal) checkShownTotals() *counter.Error {
	if p.only.allows(Read) {
		return nil
	}
	return insufficient(`the response to this write shows the counter's value, so it needs the permission read, and the token has: %s; add read to its claim "may"`, join(p.only.may))
}

// forceKeep gives o the keep that its counter number i needs under the rule. sent is the keep of the
// request. An operation has one keep, so the counters before i must need the same.
func (r *rule) forceKeep(o *counter.Operation, sent counter.Keep, i int) *counter.Error {
	needed := cmp.Or(r.keep, sent)
	switch {
	case r.keep != 0 && (o.Kind == counter.IncreaseContribution || len(o.Exclusive) > 0 || cmp.Or(sent, needed) != needed):
		return insufficient("the rule in line %d of --user-rules-file keeps the %s value; it allows no increase, no \"exclusive\" and no other \"keep\"", r.line, r.keep)
	case i > 0 && o.Keep != needed:
		return insufficient("the rules for %q and %q differ in keep; name one counter in each operation", o.Counters[0].Key, o.Counters[i].Key)
	}
	o.Keep = needed
	return nil
}

// effect returns the verb and the size of a change. A negative increase is a decrease, and vice
// versa.
func effect(kind counter.Kind, operand int64) (Verb, uint64) {
	switch {
	case operand < 0 && kind == counter.Increase:
		return Decrease, -uint64(operand)
	case operand < 0 && kind == counter.Decrease:
		return Increase, -uint64(operand)
	}
	return Verb(kind.String()), uint64(max(operand, 0))
}

// exceeded suggests no new rule, because that would lack the other limits of r.
func (r *rule) exceeded(amount uint64) *counter.Error {
	return insufficient("the rule in line %d of --user-rules-file allows at most %d; this would need max: %d", r.line, r.max, amount)
}

func (r *rule) onlyIncreases() *counter.Error {
	return insufficient("the rule in line %d of --user-rules-file is additive, so users can only increase their contribution; let your backend change or remove it", r.line)
}

func (r *rule) negative(verb Verb) *counter.Error {
	return insufficient("the rule in line %d of --user-rules-file allows users to %s values from 0 to %d; no rule can allow less", r.line, verb, r.max)
}
