package identity

import (
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"regexp"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// GuestLifetime is how long the token of a guest is valid. The cluster stores nothing for a guest,
// so a guest whose token has expired is gone.
const GuestLifetime = 365 * 24 * time.Hour

const guestPrefix = "guest:"

// guestName matches exactly the names that SignGuest makes. Other names that begin with "guest:"
// stay free, because applications use them.
var guestName = regexp.MustCompile(`^` + guestPrefix + `[A-Z2-7]{26}$`)

// IsGuestName reports whether a guest can have this name. Where there are guests, no other caller can.
func IsGuestName(user string) bool { return guestName.MatchString(user) }

// newGuestKeyring derives the key of guests' tokens from a secret. So even if the secret also
// verifies other tokens, neither sort of token passes as the other.
func newGuestKeyring(secret Key) *keyring {
	var keys []Key // the first one signs
	for _, material := range secret.verifiers() {
		mac := hmac.New(sha256.New, material.([]byte))
		mac.Write([]byte("tally guests")) // never fails
		derived := mac.Sum(nil)
		keys = append(keys, newKey("", jwt.SigningMethodHS256, derived, derived))
	}
	return newKeyring(keys)
}

// SignGuest returns a new token for a guest. If name is "", the guest is new, and has a random name.
func (v *Verifier) SignGuest(name string) (user, token string, err error) {
	if v.guests == nil {
		return "", "", errors.New("identity: there is no secret for guests")
	}
	user, now := cmp.Or(name, guestPrefix+rand.Text()[:26]), v.config.Now()
	// The guest can use its token at once, also on a node whose clock is behind.
	token, err = Mint(v.guests.keys[0], Claims{User: user, Issued: now.Add(-time.Hour), Expires: now.Add(GuestLifetime)})
	return user, token, err
}

// verifyGuest returns the guest with this token. ours is false if the key of guests has not signed
// it. Only the name and the times are read, so no claim can give a guest a role. The result is not
// cached, because anyone can get such tokens, and could displace those of users.
func (v *Verifier) verifyGuest(token string, now time.Time) (_ Principal, ours bool, _ error) {
	var c claims
	if v.guests == nil || v.guests.parse(token, &c) != nil || !IsGuestName(c.Subject) {
		return Principal{}, false, nil
	}
	if err := checkRegistered(&c.RegisteredClaims, "", "", now); err != nil {
		return Principal{}, true, err
	}
	return Principal{User: c.Subject, Role: RoleUser, Limited: true, Expires: c.ExpiresAt.Time, issued: timeOf(c.IssuedAt), visitor: guests}, true, nil
}
