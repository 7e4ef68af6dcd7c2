package identity

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"tally/counter"
)

// Rules say what callers with RoleUser may do. Everything else is refused. For each verb and
// counter, the first rule that names both decides. Rules never change, and the zero value allows
// nothing.
type Rules struct{ list []rule }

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

type rule struct {
	line       int // in the file
	who        audience
	groups     []counter.Pattern
	groupTexts []string // groups as they are written
	personal   bool     // groups contain userPlaceholder
	keys       []string // nil for all
	may        []Verb

	max       int64
	ttl       counter.Expiry
	exclusive bool
	existing  bool
	keep      counter.Keep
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
	return r.who&cmp.Or(p.visitor, users) != 0 && slices.Contains(r.may, verb) && slices.ContainsFunc(r.groups, func(pattern counter.Pattern) bool {
		if r.personal {
			pattern = pattern.With(userPlaceholder, p.User)
		}
		return groups.matches(pattern)
	})
}

// allKeys stands for every key of a group. No key is empty.
const allKeys = ""

// findRule returns the rule that decides about a key, or an error that names the missing rule. It
// returns neither for a caller without rules.
func (p Principal) findRule(verb Verb, groups scope, key string) (*rule, *counter.Error) {
	if p.rules == nil {
		return nil, nil
	}
	for i := range p.rules.list {
		if r := &p.rules.list[i]; (r.keys == nil || slices.Contains(r.keys, key)) && r.covers(&p, verb, groups) {
			return r, nil
		}
	}
	missing := ruleText(verb, groups, key, map[audience]string{guests: ", who: [guests]", anonymous: ", who: [anyone]"}[p.visitor])
	if p.IsAnonymous() {
		return nil, refuse("no rule allows this without a token; send one, or add to --user-rules-file %s", missing)
	}
	return nil, insufficient("no rule allows this; --user-rules-file would need %s", missing)
}

// ruleText returns a rule as it is written in the file. more has further fields.
func ruleText(verb Verb, groups scope, key, more string) string {
	if groups.prefix {
		groups.group += "*"
	}
	keys := ""
	if key != allKeys {
		keys = fmt.Sprintf(", keys: [%q]", key)
	}
	return fmt.Sprintf("{groups: [%q]%s, may: [%s]%s}", groups.group, keys, verb, more)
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
		if _, err := p.findRule(verb, groups, key); err != nil {
			return nil, err
		}
	}
	return keys, nil
}

// NamedInEvents returns the counters of a group whose events may show the caller who made a change.
// The result must not be changed.
func (p Principal) NamedInEvents(group string) (keys []string, all bool) {
	if p.rules == nil {
		return nil, true
	}
	if !p.only.allows(Contributors) {
		return nil, false
	}
	return p.ruledKeys(Contributors, group)
}

// Usage adds up what the operations of one request take of the max of rules. The zero value is that
// of a new request.
type Usage struct{ list []used }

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
	case o.Hold != "" || o.Kind.Info().EndsHold:
		return insufficient("no rule can allow holds, because each caller can end the holds of others; use a contribution with a ttl")
	case o.Kind == counter.Once:
		return insufficient("no rule can allow once, because each caller could use up the IDs of others; use a contribution, or a token with role service")
	case o.Kind.Info().Contributes:
		return p.applyToContribution(o)
	case o.All:
		return p.check(Delete, groups, allKeys)
	case o.Kind == counter.Delete:
		_, err := p.CheckKeys(Delete, o.Group, o.Keys)
		return err
	case o.Kind != counter.Set && o.Kind != counter.Increase && o.Kind != counter.Decrease:
		return insufficient("no rule can allow %s", o.Kind)
	}
	sent := o.Keep
	for i, one := range o.Counters {
		if o.Expiry.Rule != counter.KeepExpiry {
			if _, err := p.findRule(Delete, groups, one.Key); err != nil {
				return err
			}
		}
		verb, amount := effect(o.Kind, one.Value)
		r, err := p.findRule(verb, groups, one.Key)
		if err != nil {
			return err
		}
		if verb != Set {
			amount = usage.add(verb, o.Group, one.Key, amount)
		} else if one.Value < 0 {
			return r.negative(verb)
		}
		if amount > uint64(r.max) {
			return r.exceeded(verb, groups, one.Key, amount)
		}
		if err := r.forceKeep(o, sent, i); err != nil {
			return err
		}
		o.Existing = o.Existing || r.existing
	}
	return nil
}

// applyToContribution is applyRules for the caller's own contributions.
func (p Principal) applyToContribution(o *counter.Operation) *counter.Error {
	groups := scope{group: o.Group}
	var first *rule
	for _, one := range o.Counters {
		r, err := p.findRule(Contribute, groups, one.Key)
		switch {
		case err != nil:
			return err
		case one.Value < 0 && o.Kind == counter.Contribute:
			return r.negative(Contribute)
		case one.Value > r.max:
			return r.exceeded(Contribute, groups, one.Key, uint64(one.Value))
		case r.exclusive && o.Keep != 0:
			return insufficient("the rule in line %d of --user-rules-file is exclusive, so it allows no \"keep\"", r.line)
		case first != nil && (r != first || r.exclusive):
			// An operation has one time to live and one maximum, and spares its own keys.
			return insufficient("the rule in line %d of --user-rules-file does not allow %q together with %q; name one counter in each operation", first.line, o.Counters[0].Key, one.Key)
		}
		first = r
	}
	if first != nil {
		if err := first.forceKeep(o, o.Keep, 0); err != nil {
			return err
		}
		if o.ContributionMax <= 0 || o.ContributionMax > first.max {
			o.ContributionMax = first.max
		}
		o.Expiry = cmp.Or(first.ttl, o.Expiry)
		if o.Existing = o.Existing || first.existing; first.exclusive {
			o.Exclusive = slices.Clone(first.keys)
		}
	}
	// Without a rule for these keys, a user could withdraw what a service has booked.
	for _, key := range slices.Concat(o.Keys, o.Exclusive) {
		if _, err := p.findRule(Contribute, groups, key); err != nil {
			return err
		}
	}
	return nil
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
	return Verb(kind.String()), uint64(operand)
}

func (r *rule) exceeded(verb Verb, groups scope, key string, amount uint64) *counter.Error {
	return insufficient("the rule in line %d of --user-rules-file allows at most %d; this would need %s",
		r.line, r.max, ruleText(verb, groups, key, ", max: "+strconv.FormatUint(amount, 10)))
}

func (r *rule) negative(verb Verb) *counter.Error {
	return insufficient("the rule in line %d of --user-rules-file allows users to %s values from 0 to %d; no rule can allow less", r.line, verb, r.max)
}
