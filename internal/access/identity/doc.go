// Package identity authenticates requests and decides what callers may do.
//
// There are two ways to authenticate. None accepts every caller with the name in X-Tally-User. Use
// it on one machine or in a trusted network. A Verifier requires a bearer token (RFC 6750): a JSON
// Web Token (RFC 7519) signed with a known key. Its claims are:
//
//	sub       the user, required; see counter.CheckUser
//	role      "user" (the default), "service" or "admin"
//	groups    optional: the groups that the token is for, as patterns
//	may       optional: the verbs that the token allows
//	exp       required; the token is refused from then on
//	nbf, iat  not in the future by more than Leeway
//	iss, aud  as configured
//
// A Verifier can also have a Provider, whose keys are fetched over HTTPS. The claim iss decides
// which of the two verifies a token.
//
// With a GuestSecret, a Verifier also signs and verifies the tokens of guests (guest.go). With a rule
// for anyone, it accepts requests without a token.
//
// A UserSigVerifier verifies the credentials of the API compatible with Tencent Cloud Chat, which
// comments call the original. With Config.UserSigs, a Verifier accepts them as bearer tokens of users.
//
// Permissions (principal.go) lists what each role may do. Principal.CheckGroup (restriction.go)
// decides whether a caller may do something with a group. The role and the claims must allow it,
// and for RoleUser also the Rules (rules.go). On a node without rules, a user may do nothing.
// agreement.go and conflicts.go refuse a file in which one rule defeats another, and suggestions.go
// writes the rules that errors suggest.
//
// A key verifies only one algorithm: a secret HS256, an RSA key RS256 or PS256, an EC key that of
// its curve, an Ed25519 key EdDSA. The algorithm in a token can only select among the keys. So
// "none" is refused, and so is a token that uses a public key as a secret (RFC 8725, sections 3.1
// and 3.2).
//
// The package does not log, and its errors and String methods never contain a token or key. The
// keys in Config never change: to use new keys, a node creates new verifiers (Node.Reload in
// package server). The same holds for the Revocations, which refuse a user's older tokens.
package identity
