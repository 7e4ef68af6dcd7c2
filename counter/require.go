package counter

// checkRequire validates the operation Require. It refuses every form that would test less than it
// seems to, because the changes that it guards would then be applied.
func (o *Operation) checkRequire() *Error {
	ranged := o.Keys != nil || o.All
	bounded := o.Bounds.HasMin || o.Bounds.HasMax
	if err := CheckUser(o.Contributor); err != nil {
		return err.WithParam("user")
	}
	switch {
	case o.Counters != nil && (ranged || bounded):
		return Errorf(InvalidRequest, `require takes either "counters" with exact values, or "keys" with "min" and "max"; send two operations`).WithParam("counters")
	case ranged && !bounded:
		return Errorf(InvalidRequest, `require needs "min" or "max", within which the values must lie; a missing counter counts as 0`).WithParam("min")
	case bounded:
		return o.checkKeys()
	case o.Counters != nil:
		return o.checkCounters()
	case o.Contributor != "":
		return Errorf(InvalidRequest, `require with "user" needs "counters", or "keys" or "all" with "min" or "max"`).WithParam("user")
	case !o.Condition.Checked:
		return Errorf(InvalidRequest, `require tests nothing; send "counters", or "keys" with "min" or "max", or "modRevision"`)
	}
	return nil
}
