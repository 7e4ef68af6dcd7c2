package counter

// BanKey is the key of the counter that bans a user.
const BanKey = "banned"

// A Ban is the ID of the group that can ban one user, who may not write while its counter BanKey is
// above 0. As for a Gate, the state machine sees only an ordinary Require.
type Ban string

// Require returns the precondition that the user is not banned.
func (b Ban) Require() Operation {
	return Operation{Kind: Require, Group: string(b), Keys: []string{BanKey}, Bounds: Bounds{}.WithMax(0)}
}

// Refusal turns the ConditionFailed of the ban's precondition into Banned. It omits the group and its
// value, because the user may have no permission to read them.
func (b Ban) Refusal(failed *Error) *Error {
	err := Errorf(Banned, "you are banned from writing, and nothing was changed; a new token does not help, so wait until the ban ends or is lifted")
	err.Revision, err.Replayed, err.Quota = failed.Revision, failed.Replayed, failed.Quota
	return err
}
