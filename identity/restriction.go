package identity

import (
	"cmp"
	"slices"
	"strings"

	jsonv2 "github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"tally/counter"
)

// Verb is what a caller does with a group. Tokens list verbs in the claim "may".
type Verb string

// The verbs. A verb that changes counters has the same name as its counter.Kind.
const (
	Read     Verb = "read"
	Watch    Verb = "watch"
	Increase Verb = "increase"
	Decrease Verb = "decrease"
	Set      Verb = "set"
	Delete   Verb = "delete"
	List     Verb = "list"
)

// Verbs returns all verbs.
func Verbs() []Verb { return []Verb{Read, Watch, Increase, Decrease, Set, Delete, List} }

// action returns the Action that v requires. For an unknown verb it returns "", which no role
// allows.
func (v Verb) action() Action {
	switch v {
	case Read:
		return ReadCounters
	case Watch:
		return WatchCounters
	case List:
		return ListGroups
	case Increase, Decrease, Set, Delete:
		return WriteCounters
	}
	return ""
}

// restriction is the content of the claims "groups" and "may", which narrow what the role of a
// token allows.
type restriction struct {
	groups []counter.Pattern // nil for all groups
	may    []Verb            // nil for all verbs
}

// userPlaceholder stands for the user in the patterns of groups.
const userPlaceholder = "{sub}"

// newRestriction returns nil if both claims are absent. An empty claim allows nothing.
func newRestriction(user string, groups []string, may []Verb) (*restriction, error) {
	if groups == nil && may == nil {
		return nil, nil
	}
	for _, verb := range may {
		if !slices.Contains(Verbs(), verb) {
			return nil, refuse("the token has an unknown word in may; use some of: %s", join(Verbs()))
		}
	}
	r := &restriction{may: may}
	if groups != nil {
		r.groups = make([]counter.Pattern, len(groups))
	}
	for i, text := range groups {
		r.groups[i] = counter.ParsePattern(text).With(userPlaceholder, user)
	}
	return r, nil
}

// parseList decodes a claim that is a list of strings, or returns nil if the claim is absent. null
// is an error: an issuer may send it by mistake, and the token would then allow everything.
func parseList[T ~string](name string, value jsontext.Value) (list []T, err error) {
	if value == nil {
		return nil, nil
	}
	if err := jsonv2.Unmarshal(value, &list); err != nil || list == nil {
		return nil, refuse("%s in the token is not a list of text; get a new token", name)
	}
	return list, nil
}

// includes reports whether one of the patterns matches.
func (r *restriction) includes(match func(counter.Pattern) bool) bool {
	return r == nil || r.groups == nil || slices.ContainsFunc(r.groups, match)
}

// CheckGroup returns counter.Forbidden if the caller may not apply verb to the group, else nil.
func (p Principal) CheckGroup(verb Verb, group string) *counter.Error {
	err := p.checkVerb(verb)
	if err == nil && !p.only.includes(func(allowed counter.Pattern) bool { return allowed.Match(group) }) {
		return insufficient(`the token is not for the group %q; add the group to its claim "groups"`, group)
	}
	return err
}

// CheckPrefix is CheckGroup for all groups whose IDs begin with prefix.
func (p Principal) CheckPrefix(verb Verb, prefix string) *counter.Error {
	err := p.checkVerb(verb)
	if err == nil && !p.only.includes(func(allowed counter.Pattern) bool { return allowed.MatchPrefix(prefix) }) {
		return insufficient(`the token is not for all groups that begin with %q; choose a prefix that its claim "groups" includes`, prefix)
	}
	return err
}

// CheckOperation is CheckGroup for a change. A negative increase is a decrease, and vice versa.
// Changing an expiry also needs Delete, except for the deadline of a hold, which deletes nothing.
// Ending a hold needs Increase or Decrease, because either verb can already cancel a hold by
// renewing it with an amount of 0.
func (p Principal) CheckOperation(o *counter.Operation) *counter.Error {
	if o.Expiry.Rule != counter.KeepExpiry && o.Hold == "" {
		if err := p.CheckGroup(Delete, o.Group); err != nil {
			return err
		}
	}
	verb, opposite := Increase, Decrease
	switch o.Kind {
	case counter.Increase:
	case counter.Decrease:
		verb, opposite = opposite, verb
	case counter.Confirm, counter.Release:
		if p.CheckGroup(Decrease, o.Group) == nil {
			return nil
		}
		return p.CheckGroup(Increase, o.Group)
	default:
		return p.CheckGroup(Verb(o.Kind.String()), o.Group)
	}
	negative := 0
	for _, one := range o.Counters {
		if one.Value < 0 {
			negative++
		}
	}
	if negative > 0 {
		if err := p.CheckGroup(opposite, o.Group); err != nil || negative == len(o.Counters) {
			return err
		}
	}
	return p.CheckGroup(verb, o.Group)
}

func (p Principal) checkVerb(verb Verb) *counter.Error {
	if err := p.Check(verb.action()); err != nil {
		return err
	}
	if p.only != nil && p.only.may != nil && !slices.Contains(p.only.may, verb) {
		return insufficient(`this needs the permission %s, and the token has: %s; add %[1]s to its claim "may"`, verb, join(p.only.may))
	}
	return nil
}

// insufficient returns the error for a token whose claims do not allow the request.
func insufficient(format string, arguments ...any) *counter.Error {
	return counter.Errorf(counter.Forbidden, format, arguments...).WithParam("Authorization")
}

func join(verbs []Verb) string {
	words := make([]string, len(verbs))
	for i, verb := range verbs {
		words[i] = string(verb)
	}
	return cmp.Or(strings.Join(words, ", "), "none")
}
