package identity

import (
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"

	"tally/counter"
)

// ed25519Name is the name of EdDSA on that curve in RFC 9864.
const ed25519Name = "Ed25519"

// keyring verifies signatures with keys that never change. The cache of verified tokens belongs to
// it, so that no token outlives its key.
type keyring struct {
	keys       []Key
	parser     *jwt.Parser
	algorithms string // for error messages
	verified   cache
}

func newKeyring(keys []Key) *keyring {
	jwt.RegisterSigningMethod(ed25519Name, func() jwt.SigningMethod { return jwt.SigningMethodEdDSA })
	algorithms := []string{} // nil would let the parser accept all
	for _, key := range keys {
		algorithms = append(algorithms, key.Algorithm())
	}
	slices.Sort(algorithms)
	algorithms = slices.Compact(algorithms)
	return &keyring{
		keys:       keys,
		parser:     jwt.NewParser(jwt.WithValidMethods(algorithms), jwt.WithStrictDecoding(), jwt.WithoutClaimsValidation()),
		algorithms: strings.Join(algorithms, ", "),
	}
}

// parse verifies the signature of a token and decodes its claims. The error may quote the token, so
// callers must replace it with the result of wrongType or refusal.
func (k *keyring) parse(token string, claims jwt.Claims) (err error) {
	onOwnStack(func() { _, err = k.parser.ParseWithClaims(token, claims, k.candidates) })
	return err
}

// decodeClaims decodes strictly. It wraps the error, because encoding/json would replace a bare
// SemanticError, which wrongType needs.
func decodeClaims(data []byte, claims any) error {
	if err := jsonv2.Unmarshal(data, claims); err != nil {
		return fmt.Errorf("claims: %w", err)
	}
	return nil
}

// wrongType names the claim whose type has caused err, an error of the parser. It returns nil if err
// has another cause, or if none of the keys has signed the token.
func (k *keyring) wrongType(token string, err error) *counter.Error {
	mismatch, ok := errors.AsType[*jsonv2.SemanticError](err)
	// The parser decodes the claims first, so it has not checked the signature yet.
	if !ok || mismatch.JSONPointer == "" || k.parse(token, jwt.MapClaims{}) != nil {
		return nil
	}
	claim, want := mismatch.JSONPointer.LastToken(), "a string"
	switch claim {
	case "exp", "nbf", "iat":
		want = "a number of seconds since 1970"
	case "aud":
		want = "a string or a list of strings"
	}
	return refuse("a claim of the token (%s) has the wrong type; its issuer must write it as %s", claim, want)
}

// refusal returns what a caller may learn about an error of parse.
func (k *keyring) refusal(err error) *counter.Error {
	if errors.Is(err, jwt.ErrTokenMalformed) {
		return errMalformed()
	}
	return refuse("the token is not signed with an accepted key (%s); get a new one from the right issuer", k.algorithms)
}

// onOwnStack calls f in a coroutine, which passes a panic on. Parsing a token would otherwise double the
// stack of its connection, from 8 to 16 KiB.
func onOwnStack(f func()) {
	run, stop := iter.Pull(func(func(struct{}) bool) { f() })
	defer stop()
	run()
}

// candidates returns the keys that may have signed the token. The algorithms must match, and so
// must the key IDs if both the key and the token have an ID.
func (k *keyring) candidates(token *jwt.Token) (any, error) {
	// The token requires an extension, and none is supported (RFC 7515, section 4.1.11).
	if _, critical := token.Header["crit"]; critical {
		return nil, errors.New("critical header")
	}
	id, _ := token.Header["kid"].(string)
	var set jwt.VerificationKeySet
	for _, key := range k.keys {
		if key.method == token.Method && (key.id == "" || id == "" || key.id == id) {
			set.Keys = append(set.Keys, key.verifiers()...)
		}
	}
	return set, nil // an empty set verifies nothing
}
