package identity

import (
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"
)

var errNoKeys = errors.New("the set has no key for signatures with ES256, ES384, ES512, RS256, PS256 or EdDSA")

// parseKeySet parses a JSON Web Key Set. It ignores keys for other uses and algorithms, because
// providers publish all keys in one set (RFC 7517, section 5).
//
// A bad key in a file is an error. In the set of a provider it is ignored, because the operator
// cannot correct it. An RSA key of a provider that names no algorithm verifies RS256 and PS256.
func parseKeySet(data []byte, ofProvider bool) ([]Key, error) {
	var set struct {
		Keys []map[string]any `json:"keys"`
	}
	if err := jsonv2.Unmarshal(data, &set, jsontext.AllowDuplicateNames(true), jsonv2.MatchCaseInsensitiveNames(true)); err != nil {
		return nil, errors.New("it is not a valid JSON Web Key Set")
	}
	var keys []Key
	for i, members := range set.Keys {
		more, err := parseWebKey(members, ofProvider)
		if err != nil && !ofProvider {
			return nil, fmt.Errorf("key %d of the set: %w", i, err)
		}
		keys = append(keys, more...)
	}
	if len(keys) == 0 {
		return nil, errNoKeys
	}
	return keys, nil
}

// parseWebKey returns one Key for each algorithm that a JSON Web Key verifies.
func parseWebKey(members map[string]any, ofProvider bool) ([]Key, error) {
	named, _ := members["alg"].(string)
	switch use, _ := members["use"].(string); {
	case members["d"] != nil || members["k"] != nil:
		return nil, errors.New("it is private, which nodes must not have; use the set of public keys")
	case use != "" && use != "sig", !slices.Contains([]string{"", "RS256", "PS256", "ES256", "ES384", "ES512", "EdDSA", ed25519Name}, named):
		return nil, nil
	}
	// The certificates of a key are not needed, and Go cannot parse all that are in use.
	maps.DeleteFunc(members, func(name string, _ any) bool { return strings.HasPrefix(name, "x5") })
	var web jose.JSONWebKey
	text, err := jsonv2.Marshal(members)
	if err == nil {
		err = web.UnmarshalJSON(text)
	}
	if err != nil && (members["kty"] == "RSA" || members["crv"] == ed25519Name) {
		return nil, err
	}
	if err != nil { // another type or curve
		return nil, nil
	}
	key, err := keyOf(web.KeyID, web.Key, nil)
	if err != nil {
		return nil, err
	}
	isRSA, pss := key.method == jwt.SigningMethodRS256, newKey(web.KeyID, jwt.SigningMethodPS256, web.Key, nil)
	switch {
	case isRSA && named == "" && ofProvider:
		return []Key{key, pss}, nil
	case isRSA && named == pss.Algorithm():
		return []Key{pss}, nil
	case named == "", named == key.Algorithm(), named == ed25519Name && key.method == jwt.SigningMethodEdDSA:
		return []Key{key}, nil
	}
	return nil, nil
}
