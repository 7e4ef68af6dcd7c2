package identity

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"tally/counter"
)

// Role is the role of a caller. Tokens contain the same words.
type Role string

// The roles.
const (
	RoleUser    Role = "user"
	RoleService Role = "service"
	RoleAdmin   Role = "admin"
)

// Roles returns all roles, lowest first. Each role includes the permissions of the lower roles.
func Roles() [3]Role { return [...]Role{RoleUser, RoleService, RoleAdmin} }

// Action is what a permission allows. The words complete the sentence "you may ...".
type Action string

// The actions. Each route needs the permission for one of them, or no identity at all.
const (
	ReadCounters   Action = "read counters"
	WriteCounters  Action = "change counters"
	WatchCounters  Action = "watch counters"
	UseIDs         Action = "use holds or once"
	ListGroups     Action = "list groups"
	ReadTimelines  Action = "read timelines"
	DeleteGroups   Action = "delete groups by prefix"
	RemoveUser     Action = "remove all contributions of a user"
	ManageRankings Action = "list, declare or delete rankings"
	FindNodes      Action = "find the nodes"
	SeeCluster     Action = "see the cluster"
	ChangeCluster  Action = "change the cluster"
	Backup         Action = "take a backup"
	Profile        Action = "take a profile"
	CallOriginal   Action = "call the server API of the original"
)

// Permission says who may perform an action: the role Least and all higher ones.
type Permission struct {
	Action Action
	Least  Role
	// OnGroups means that the action applies to groups, each of which Principal.CheckGroup checks.
	// A token restricted by "groups" or "may" allows only such actions.
	OnGroups bool
}

var permissions = [...]Permission{
	{ReadCounters, RoleUser, true},
	{WriteCounters, RoleUser, true},
	{WatchCounters, RoleUser, true},
	{UseIDs, RoleService, true}, // the IDs belong to the group, so each caller can end or use up those of others
	{ListGroups, RoleService, true},
	{ReadTimelines, RoleService, true}, // one request can read the whole history
	{DeleteGroups, RoleService, true},
	{RemoveUser, RoleService, true},
	{ManageRankings, RoleService, true},
	{CallOriginal, RoleService, true},
	{FindNodes, RoleService, true}, // a service needs the nodes, whichever groups it may use
	{SeeCluster, RoleAdmin, false},
	{ChangeCluster, RoleAdmin, false},
	{Backup, RoleAdmin, false},
	{Profile, RoleAdmin, false},
}

// Permissions returns the permissions of all actions. Nobody may perform any other action.
func Permissions() []Permission { return slices.Clone(permissions[:]) }

// Principal is the authenticated caller of a request.
type Principal struct {
	// User is the caller's name. "" is an anonymous caller, which None and rules for anyone allow.
	User string
	Role Role
	// Limited means that the call limit applies to User.
	Limited bool
	// Expires is when the credentials expire, zero for never. Watches must end then.
	Expires time.Time
	// OfProvider means that the token is from a Provider, or is a UserSig. The name was then chosen
	// for another system, so a service can have the same name.
	OfProvider bool

	issued  time.Time    // only inside the Verifier; zero if the token does not say
	only    *restriction // nil if the token does not restrict what its role allows
	rules   *Rules       // nil if no rules apply
	visitor audience     // guests or anonymous; 0 for a caller with an account
}

// IsVisitor reports whether the caller is a guest, or IsAnonymous holds.
func (p Principal) IsVisitor() bool { return p.visitor != 0 }

// IsAnonymous reports whether the caller has no token, and gets only what rules allow to anyone.
func (p Principal) IsAnonymous() bool { return p.visitor == anonymous }

// Check returns counter.Forbidden if the caller may not perform the action, else nil. Here and in the
// other checks, the error is counter.Unauthenticated if IsAnonymous holds.
func (p Principal) Check(action Action) *counter.Error {
	if p.IsAnonymous() && action != ReadCounters && action != WatchCounters {
		return errNoToken()
	}
	roles := Roles()
	for i := range permissions {
		permission := &permissions[i]
		if permission.Action != action {
			continue
		}
		allowed := roles[slices.Index(roles[:], permission.Least):]
		switch {
		case !slices.Contains(allowed, p.Role):
			return forbidden(p.Role, action, allowed)
		case p.only != nil && !permission.OnGroups:
			return insufficient(`a token with the claim "groups" or "may" may not %s; use one without them`, action)
		}
		return nil
	}
	return forbidden(p.Role, action, nil)
}

func forbidden(role Role, action Action, allowed []Role) *counter.Error {
	words := make([]string, len(allowed))
	for i, role := range allowed {
		words[i] = string(role)
	}
	return counter.Errorf(counter.Forbidden, "role %s may not %s; use a token with role %s", role, action, strings.Join(words, " or "))
}

// UserHeader is the header with the user name for None.
const UserHeader = "X-Tally-User"

// None accepts every caller without proof. X-Tally-User has the user name; without it the caller is
// anonymous. Every caller is an admin, because anybody could claim to be one. The call limit
// applies to named callers, so that applications can test how they handle the limit.
func None(header http.Header) (Principal, error) {
	names := header.Values(UserHeader)
	if len(names) == 0 {
		return Principal{Role: RoleAdmin}, nil
	}
	if len(names) > 1 {
		return Principal{}, counter.Errorf(counter.InvalidRequest, "%s is present %d times; send it once", UserHeader, len(names)).WithParam(UserHeader)
	}
	if err := counter.CheckUser(names[0]); err != nil {
		return Principal{}, err.WithParam(UserHeader)
	}
	return Principal{User: names[0], Role: RoleAdmin, Limited: names[0] != ""}, nil
}

// Challenge returns the WWW-Authenticate header for a request that a Verifier has refused (RFC
// 6750, section 3). It mentions an error only if the request had credentials.
func Challenge(header http.Header) string {
	const realm = `Bearer realm="tally"`
	if len(header.Values("Authorization")) == 0 {
		return realm
	}
	return realm + `, error="invalid_token"`
}
