package identity

import (
	"cmp"
	"crypto/sha256"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"tally/counter"
)

// ProviderConfig configures a Provider.
type ProviderConfig struct {
	// Issuer is the iss of the provider's tokens, and Audience must be in their aud. Both are
	// required.
	Issuer, Audience string
	// AudienceClaim names the claim that has the audience. "" means aud.
	AudienceClaim string
	// Require has texts of the form CLAIM=VALUE. A token needs each of these claims, with one of
	// the values that are given for it. An empty value also allows tokens that lack the claim.
	Require []string
	// KeysURL is the URL of the JSON Web Key Set. "" means that OpenID Connect Discovery finds it.
	KeysURL string
	// UserPrefix is put before the sub of a token, to form the name of the user.
	UserPrefix string
	// RoleClaim, GroupsClaim and MayClaim name the claims that replace role, groups and may. ""
	// means none. A dot selects a member of an object, unless it is part of a name.
	RoleClaim, GroupsClaim, MayClaim string
	// Fetched, unless nil, is called after each attempt to fetch the keys. changed means that the
	// tokens of open watches must be verified again. It can be true together with an error.
	Fetched func(changed bool, err error)
	// Transport sends the requests; nil means http.DefaultTransport.
	Transport http.RoundTripper
}

// Provider is the identity provider of an application, such as Keycloak or Auth0. Its claims were
// not written for Tally, so only those that the configuration names have an effect. Give it to a
// Verifier, and call Run. It is safe for concurrent use.
type Provider struct {
	config   ProviderConfig
	required []requirement
	keys     *remoteKeys
}

// NewProvider returns a provider or an error if the configuration is invalid. It sends no request.
func NewProvider(config ProviderConfig) (*Provider, error) {
	if config.Issuer == "" || config.Audience == "" {
		return nil, errors.New("a provider needs both oidc-issuer and oidc-audience; without an audience, its tokens for other services would be valid here")
	}
	if err := counter.CheckUser(config.UserPrefix + "x"); err != nil {
		return nil, fmt.Errorf("oidc-user-prefix: %s", err.Detail)
	}
	required, err := parseRequirements(config.Require)
	if err != nil {
		return nil, err
	}
	keys, err := newRemoteKeys(&config)
	if err != nil {
		return nil, err
	}
	return &Provider{config: config, required: required, keys: keys}, nil
}

// verify returns the caller with this token. ours is false if the token names another issuer.
func (p *Provider) verify(token string, sum [sha256.Size]byte, now time.Time) (_ Principal, ours bool, _ error) {
	ring := p.keys.current.Load()
	if principal, ok := ring.verified.get(sum); ok && now.Before(principal.Expires) {
		return principal, true, nil
	}
	// The claims are not verified yet. They only choose the keys, and spare the provider a request
	// for a token that would be refused anyway.
	var c providerClaims
	unverified, _, err := ring.parser.ParseUnverified(token, &c)
	// Decoding ends at a claim of the wrong type, which can come before iss.
	if refusal := ring.wrongType(token, err); refusal != nil {
		return Principal{}, true, refusal
	}
	if c.Issuer != p.config.Issuer {
		return Principal{}, false, nil
	}
	if err != nil {
		return Principal{}, true, errMalformed()
	}
	if err := p.checkClaims(c, now); err != nil {
		return Principal{}, true, err
	}
	err = ring.parse(token, &c)
	if id, _ := unverified.Header["kid"].(string); err != nil && (id == "" || !slices.ContainsFunc(ring.keys, func(k Key) bool { return k.id == id })) {
		ring = p.keys.await(ring)
		err = ring.parse(token, &c)
	}
	if len(ring.keys) == 0 {
		// The token may be valid, so the client should try another node and not sign in again.
		refusal := counter.Errorf(counter.Overloaded, "this node has no keys of the identity provider, and its log says why; try again later, or try another node")
		refusal.RetryAfter = time.Second
		return Principal{}, true, refusal
	}
	if err != nil {
		return Principal{}, true, ring.refusal(err)
	}
	principal, err := p.principal(&c)
	if err != nil {
		return Principal{}, true, err
	}
	ring.verified.put(sum, principal)
	return principal, true, nil
}

// checkClaims checks the times, the audience and the required claims.
func (p *Provider) checkClaims(c providerClaims, now time.Time) error {
	if name := p.config.AudienceClaim; name != "" {
		c.Audience, _ = c.list(name, whole)
		if !slices.Contains(c.Audience, p.config.Audience) {
			return refuse("the token is not meant for this audience (%s)", name)
		}
	}
	if err := checkRegistered(&c.RegisteredClaims, p.config.Issuer, p.config.Audience, now); err != nil {
		return err
	}
	for _, r := range p.required {
		if !r.metBy(c.all) {
			return refuse("%s in the token lacks the value that this cluster requires (oidc-require); complete the sign-in, and get a new token", r.claim)
		}
	}
	return nil
}

// providerClaims are the claims of a provider's token.
type providerClaims struct {
	jwt.RegisteredClaims
	all jsontext.Value
}

// UnmarshalJSON decodes strictly.
func (c *providerClaims) UnmarshalJSON(data []byte) error {
	c.all = slices.Clone(data)
	return decodeClaims(data, &c.RegisteredClaims)
}

// principal returns the caller with these claims. A named claim that is missing allows nothing,
// because providers drop claims without notice.
func (p *Provider) principal(c *providerClaims) (Principal, error) {
	user, role := p.config.UserPrefix+c.Subject, RoleUser
	if c.Subject == "" {
		user = ""
	}
	if err := checkClaims(user, role); err != nil {
		return Principal{}, err
	}
	// One role or a list. The roles of other applications are ignored.
	roles, _ := c.list(p.config.RoleClaim, whole)
	for _, known := range Roles() {
		if slices.Contains(roles, string(known)) {
			role = known
		}
	}
	groups, groupsErr := c.list(p.config.GroupsClaim, whole)
	words, mayErr := c.list(p.config.MayClaim, strings.Fields) // the form of an OAuth scope
	if err := cmp.Or(groupsErr, mayErr); err != nil {
		return Principal{}, err
	}
	var may []Verb
	if words != nil {
		may = slices.DeleteFunc(Verbs(), func(verb Verb) bool { return !slices.Contains(words, string(verb)) })
	}
	only, err := newRestriction(groups, may)
	if err != nil {
		return Principal{}, err
	}
	return Principal{User: user, Role: role, Limited: role == RoleUser, Expires: c.ExpiresAt.Time, issued: timeOf(c.IssuedAt), OfProvider: true, only: only}, nil
}

// findClaim returns the member of an object with this name, or nil. If there is none, it looks for
// the rest of the name in the member that is named by the part before a dot, the longest first.
func findClaim(object jsontext.Value, name string) jsontext.Value {
	var members map[string]jsontext.Value
	if jsonv2.Unmarshal(object, &members) != nil {
		return nil
	}
	if value, ok := members[name]; ok {
		return value
	}
	for i := strings.LastIndexByte(name, '.'); i >= 0; i = strings.LastIndexByte(name[:i], '.') {
		if inner, ok := members[name[:i]]; ok {
			return findClaim(inner, name[i+1:])
		}
	}
	return nil
}

// list decodes a claim that is a list of strings, or one string with split. A missing claim is an
// empty list. The list is nil only if name is "", or with an error.
func (c *providerClaims) list(name string, split func(string) []string) ([]string, error) {
	if name == "" {
		return nil, nil
	}
	var text string
	var list []string
	switch value := findClaim(c.all, name); {
	case value == nil:
	case value.Kind() == '"' && jsonv2.Unmarshal(value, &text) == nil:
		list = split(text)
	case jsonv2.Unmarshal(value, &list) != nil:
		return nil, refuse("%s in the token is not a list of text; get a new token", name)
	}
	return append([]string{}, list...), nil
}

// whole is the split for a string that is one element.
func whole(text string) []string { return []string{text} }
