package counter

// A Gate is a counter that must be above 0 for a user's write to its group. The field "while" of a
// rule names its key. The state machine sees only an ordinary Require.
type Gate Name

// Require returns the precondition that the gate is open.
func (g Gate) Require() Operation {
	return Operation{Kind: Require, Group: g.Group, Keys: []string{g.Key}, Bounds: Bounds{}.WithMin(1)}
}

// Refusal turns the ConditionFailed of the gate's precondition into GroupClosed. It omits the
// counter's value, because the user may have no permission to read it.
func (g Gate) Refusal(failed *Error) *Error {
	err := Errorf(GroupClosed, "the group %s is closed, and nothing was changed; this write is allowed only while its counter %s is above 0", quote(g.Group), quote(g.Key))
	err.Revision, err.Replayed, err.Quota = failed.Revision, failed.Replayed, failed.Quota
	return err
}
