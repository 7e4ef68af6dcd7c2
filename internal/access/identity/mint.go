package identity

import (
	"cmp"
	"errors"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// Claims are the contents of a new token.
type Claims struct {
	User string
	// Role defaults to RoleUser.
	Role Role
	// Issued and Expires are rounded down to whole seconds.
	Issued, Expires time.Time
	// Issuer and Audience are optional.
	Issuer, Audience string
	// Groups and May narrow what the role allows. Nil means everything, and an empty list
	// nothing. Groups are patterns, in which * is any text and {sub} the user.
	Groups []string
	May    []Verb
}

// Mint returns a token that a Verifier with the same key or its public key accepts. It is for
// development and tests. In production, an identity provider issues the tokens.
func Mint(key Key, c Claims) (string, error) {
	if key.material == nil {
		return "", errors.New("an empty key")
	}
	_, sign := key.material()
	if sign == nil {
		return "", errors.New("the key cannot sign; use the secret or the private key")
	}
	c.Role = cmp.Or(c.Role, RoleUser)
	if err := checkClaims(c.User, c.Role); err != nil {
		return "", err
	}
	if _, err := newRestriction(c.Groups, c.May); err != nil {
		return "", err
	}
	if !c.Issued.Before(c.Expires) {
		return "", errors.New("the token would expire before it is issued")
	}
	content := jwt.MapClaims{"sub": c.User, "role": string(c.Role), "iat": c.Issued.Unix(), "exp": c.Expires.Unix()}
	if c.Issuer != "" {
		content["iss"] = c.Issuer
	}
	if c.Audience != "" {
		content["aud"] = c.Audience
	}
	if c.Groups != nil {
		content["groups"] = c.Groups
	}
	if c.May != nil {
		content["may"] = c.May
	}
	token := jwt.NewWithClaims(key.method, content)
	if key.id != "" {
		token.Header["kid"] = key.id
	}
	return token.SignedString(sign)
}
