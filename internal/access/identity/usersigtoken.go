package identity

import (
	"crypto/sha256"
	"strings"
	"time"
)

// isUserSig tells a UserSig from a JSON Web Token without decoding it. It begins with the base64 of
// a zlib header, which depends on the compression level.
func isUserSig(token string) bool {
	switch token[:min(len(token), 2)] {
	case "eA", "eF", "eJ", "eN":
		return !strings.Contains(token, ".")
	}
	return false
}

// verifyUserSig returns the caller whose bearer token is a UserSig. The role is always RoleUser,
// because pages hold these signatures.
func (v *Verifier) verifyUserSig(token string) (Principal, error) {
	if v.config.UserSigs == nil {
		return Principal{}, refuse("the token looks like a UserSig; to accept these from users, start the nodes with --usersig-users")
	}
	sum := sha256.Sum256([]byte(token))
	if p, ok := v.verified.get(sum); ok && v.config.Now().Before(p.Expires) {
		return p, nil
	}
	document, err := v.config.UserSigs.verify(token)
	if err != nil {
		return Principal{}, err.WithParam("") // only the server API has these parameters
	}
	p := Principal{
		User:       document.Identifier,
		Role:       RoleUser,
		Limited:    true,
		Expires:    document.expires(),
		OfProvider: true,
		issued:     time.Unix(document.Time, 0),
	}
	v.verified.put(sum, p)
	return p, nil
}
