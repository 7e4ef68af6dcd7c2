package counter

import "slices"

// An option is a part of an Operation besides its kind and group.
type option struct {
	name  string // in JSON and in errors
	kinds uint32 // bit k is set if kind k takes it
	level uint8  // the lowest cluster level that supports it; see fsm.Level
	role  optionRole
}

// optionRole says who sets an option.
type optionRole uint8

const (
	operand  optionRole = iota // callers send it in a batch; other routes imply it or require it
	modifier                   // callers may add it to any request for its kinds
	internal                   // rules, headers or the Redis port set it; JSON has no field for it
)

const inheritLevel = 4

// options calls visit for each option that o has, or for all options. It has a row for every field of
// Operation. A released level never gets another row.
//
// The rows are code, because a list of functions would make every operation escape to the heap.
func (o *Operation) options(all bool, visit func(option)) {
	const (
		stepping     = 1<<Increase | 1<<Decrease
		contributing = 1<<Contribute | 1<<IncreaseContribution
		valued       = 1<<Set | stepping | contributing
	)
	row := func(p option, has bool) {
		if has || all {
			visit(p)
		}
	}
	row(option{"counters", valued | 1<<Require, 1, operand}, o.Counters != nil && o.Kind != Confirm)
	row(option{"keys", 1<<Delete | 1<<Withdraw | 1<<Require, 1, operand}, o.Keys != nil)
	row(option{"all", 1<<Delete | 1<<Require, 1, operand}, o.All)
	row(option{"user", contributing | 1<<Withdraw | 1<<Require, 4, operand}, o.Contributor != "")
	row(option{"tiebreak", contributing, 5, operand}, o.Tiebreak != 0)
	row(option{"id", 1 << Once, 6, operand}, o.ID != "")
	row(option{"ttl", valued | 1<<Once, 2, modifier}, o.Expiry.Rule != KeepExpiry && !o.Expiry.IfNone)
	row(option{"ttlIfNone", valued, 2, modifier}, o.Expiry.IfNone)
	row(option{"existing", valued, 4, modifier}, o.Existing)
	row(option{"min", stepping | contributing | 1<<Require, 2, modifier}, o.Bounds.HasMin)
	row(option{"max", stepping | contributing | 1<<Require, 2, modifier}, o.Bounds.HasMax)
	row(option{"clamp", stepping | contributing, 2, modifier}, o.Bounds.Clamp)
	row(option{"hold", stepping | 1<<Confirm | 1<<Release, 2, modifier}, o.Hold != "")
	row(option{"exclusive", contributing, 4, modifier}, o.Exclusive != nil)
	row(option{"keep", 1<<Set | 1<<Contribute, 5, modifier}, o.Keep != 0)
	row(option{"counters", 1 << Confirm, 5, operand}, o.Counters != nil && o.Kind == Confirm)
	row(option{"modRevision", 1 << Require, 7, operand}, o.Condition.Checked && o.Kind == Require)
	row(option{"Condition", 1<<32 - 1, 1, internal}, o.Condition.Checked && o.Kind != Require)
	row(option{"Expiry.Existing", 1<<Set | stepping, 2, internal}, o.Expiry.Existing)
	row(option{"Inherit", 1<<Set | stepping, inheritLevel, internal}, o.Inherit)
	row(option{"Whole", 1<<Set | 1<<Increase, 4, internal}, o.Whole)
	row(option{"ContributionMax", contributing, 4, internal}, o.ContributionMax != 0)
}

// isSimple reports whether o sets, increases or decreases counters, and has no other option except
// perhaps Inherit. Most operations do, and each is examined many times on its way, so they skip the
// rows above.
func (o *Operation) isSimple() bool {
	return (o.Kind == Increase || o.Kind == Decrease || o.Kind == Set) && o.Counters != nil &&
		o.Keys == nil && o.Exclusive == nil && o.Contributor == "" && o.Hold == "" && o.ID == "" &&
		!o.All && !o.Existing && !o.Whole && o.Keep == 0 && o.Tiebreak == 0 && o.ContributionMax == 0 &&
		!o.Condition.Checked && o.Bounds == Bounds{} && o.Expiry == Expiry{}
}

func (p option) fits(k Kind) bool { return p.kinds&(1<<k) != 0 }

// checkOptions refuses an option that the kind of o does not take.
func (o *Operation) checkOptions() (err *Error) {
	o.options(false, func(p option) {
		if !p.fits(o.Kind) && err == nil {
			err = p.misplacedIn(o.Kind).WithParam(p.name)
		}
	})
	return err
}

// misplacedIn returns the error for a kind that does not take p. For a modifier it suggests no
// operands, because they differ between routes.
func (p option) misplacedIn(k Kind) *Error {
	if options := k.Options(); p.role == modifier && len(options) > 0 {
		return Errorf(InvalidRequest, "%s takes no %q; its options are %q", k, p.name, options)
	}
	return Errorf(InvalidRequest, "%s takes no %q; its fields are %q", k, p.name, k.names(operand, modifier))
}

// Level returns the lowest cluster level that supports the kind, the group and the options of o.
func (o *Operation) Level() uint8 {
	level := o.Kind.Info().Level
	if _, escaped := DatabaseOf(o.Group); escaped {
		level = max(level, 4)
	}
	if !o.isSimple() {
		o.options(false, func(p option) { level = max(level, p.level) })
	} else if o.Inherit {
		level = max(level, inheritLevel)
	}
	return level
}

// Unsendable returns the name of a field of o that a batch of the HTTP API cannot have, or "".
func (o *Operation) Unsendable() (name string) {
	if o.isSimple() && !o.Inherit {
		return ""
	}
	o.options(false, func(p option) {
		if p.role == internal {
			name = p.name
		}
	})
	return name
}

// Options returns the names of the optional JSON fields that k takes, such as "ttl". For 0 it
// returns those of all kinds.
func (k Kind) Options() []string { return k.names(modifier) }

func (k Kind) names(roles ...optionRole) (names []string) {
	new(Operation).options(true, func(p option) {
		if slices.Contains(roles, p.role) && (k == 0 || p.fits(k)) {
			names = append(names, p.name)
		}
	})
	return names
}
