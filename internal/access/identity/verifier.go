package identity

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"tally/counter"
)

const (
	// TokenBytesMax is the longest token that is accepted, unless there is a Provider.
	TokenBytesMax = 8 << 10
	// ProviderTokenBytesMax replaces it with a Provider. Entra ID lists up to 200 groups in a token,
	// which alone take over 10 KiB.
	ProviderTokenBytesMax = 16 << 10
	// Leeway is how far in the future nbf and iat may be, because clocks differ. exp has no leeway.
	Leeway = 5 * time.Second
)

// Config configures a Verifier.
type Config struct {
	// Keys verify Tally's own tokens; at least one, unless there is a Provider, a GuestSecret or UserSigs.
	Keys []Key
	// Issuer is the required iss. "" accepts any.
	Issuer string
	// Audience must be in aud. If it is "", tokens with an audience are refused, because they
	// are meant for another service (RFC 7519, section 4.1.3).
	Audience string
	// Provider, unless nil, verifies the tokens that name it as their issuer.
	Provider *Provider
	// Rules say what callers with RoleUser may do. Nil allows them nothing.
	Rules *Rules
	// GuestSecret, unless nil, signs and verifies the tokens of guests.
	GuestSecret *Key
	// UserSigs, unless nil, makes each valid UserSig a token with RoleUser, even an administrator's.
	UserSigs *UserSigVerifier
	// Revoked applies to every kind of token.
	Revoked Revocations
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

// Verifier authenticates callers by bearer tokens. It is safe for concurrent use.
type Verifier struct {
	config Config
	*keyring
	guests *keyring // nil without Config.GuestSecret
}

// NewVerifier returns a verifier or an error if it could verify no token.
func NewVerifier(config Config) (*Verifier, error) {
	if config.Now == nil {
		config.Now = time.Now
	}
	if slices.ContainsFunc(config.Keys, func(key Key) bool { return key.material == nil }) {
		return nil, errors.New("identity: an empty key")
	}
	if len(config.Keys) == 0 && config.Provider == nil && config.GuestSecret == nil && config.UserSigs == nil {
		return nil, errors.New("identity: there is no key; configure a secret file, files with public keys or a provider")
	}
	if config.Provider != nil && config.Rules != nil {
		if err := config.Rules.checkUserPrefix(config.Provider.config.UserPrefix); err != nil {
			return nil, err
		}
	}
	v := &Verifier{config: config, keyring: newKeyring(config.Keys)}
	if config.GuestSecret != nil {
		if config.GuestSecret.method != jwt.SigningMethodHS256 {
			return nil, errors.New("identity: the key of guests must be a secret")
		}
		v.guests = newGuestKeyring(*config.GuestSecret)
	}
	return v, nil
}

// Rules returns the rules for users, which can be nil. So can v.
func (v *Verifier) Rules() *Rules {
	if v == nil {
		return nil
	}
	return v.config.Rules
}

// Authenticate identifies the caller from the bearer token in header. It ignores X-Tally-User.
// Errors are *counter.Error with counter.Unauthenticated; the response must then set
// WWW-Authenticate to the result of Challenge. While the node has no keys of a provider, its
// tokens get counter.Overloaded. A token with an unknown key can wait for FetchTimeout.
//
// If a rule is for anyone, a request without an Authorization header is anonymous. A bad token never is.
func (v *Verifier) Authenticate(header http.Header) (Principal, error) {
	if len(header.Values("Authorization")) == 0 {
		switch {
		case v.config.Rules.public():
			return Principal{Role: RoleUser, rules: v.config.Rules, visitor: anonymous}, nil
		case v.guests != nil: // pages read before they have a guest
			return Principal{}, refuse("send a token: Authorization: Bearer ...; reading without one needs a rule with who: [anyone] in --user-rules-file")
		}
	}
	token, err := bearer(header)
	if err != nil {
		return Principal{}, err
	}
	return v.Verify(token)
}

// Verify returns the caller with this token. It has the same errors as Authenticate.
func (v *Verifier) Verify(token string) (Principal, error) {
	p, err := v.verify(token)
	if v.guests != nil && !p.IsVisitor() && IsGuestName(p.User) {
		return Principal{}, refuse("the token's user (sub) has the name of a guest; give the user another name")
	}
	if refusal := v.config.Revoked.check(p.User, p.issued); refusal != nil {
		return Principal{}, refusal
	}
	p.issued = time.Time{} // so that equal callers stay equal
	if p.Role == RoleUser {
		p.rules = cmp.Or(v.config.Rules, noRules)
	}
	return p, err
}

func (v *Verifier) verify(token string) (Principal, error) {
	if isUserSig(token) {
		return v.verifyUserSig(token)
	}
	bytesMax := TokenBytesMax
	if v.config.Provider != nil {
		bytesMax = ProviderTokenBytesMax
	}
	if err := checkSyntax(token, bytesMax); err != nil {
		return Principal{}, err
	}
	now := v.config.Now()
	sum := sha256.Sum256([]byte(token))
	if p, ok := v.verified.get(sum); ok && now.Before(p.Expires) {
		return p, nil
	}
	if v.config.Provider != nil {
		// A token that names the provider never gets the trust of Tally's own, whatever its key is.
		if p, ours, err := v.config.Provider.verify(token, sum, now); ours {
			return p, err
		}
	}
	if p, ours, err := v.verifyGuest(token, now); ours {
		return p, err
	}
	if len(v.keys) == 0 && v.config.Provider == nil {
		if v.guests == nil {
			return Principal{}, refuse("the token is not a UserSig; start the nodes with --jwt-secret-file for other tokens")
		}
		return Principal{}, refuse("the token is not that of a guest of this cluster; get a new guest, or start the nodes with --jwt-secret-file for other tokens")
	}
	var c claims
	if err := v.parse(token, &c); err != nil {
		if refusal := v.wrongType(token, err); refusal != nil {
			return Principal{}, refusal
		}
		if v.config.Provider != nil {
			return Principal{}, refuse("the token is not from the issuer %s (iss), and not valid with a key of this cluster; get a new one", v.config.Provider.config.Issuer)
		}
		return Principal{}, v.refusal(err)
	}
	if err := checkRegistered(&c.RegisteredClaims, v.config.Issuer, v.config.Audience, now); err != nil {
		return Principal{}, err
	}
	p, err := c.principal()
	if err != nil {
		return Principal{}, err
	}
	v.verified.put(sum, p)
	return p, nil
}

// bearer returns the token in the Authorization header (RFC 6750, section 2.1). Tokens in the query
// are not accepted, because queries are logged.
func bearer(header http.Header) (string, error) {
	fields := header.Values("Authorization")
	if len(fields) == 0 {
		return "", errNoToken()
	}
	if len(fields) > 1 {
		return "", refuse("there is more than one Authorization header; send one")
	}
	scheme, token, _ := strings.Cut(fields[0], " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return "", refuse("the authorization scheme is not Bearer; send a token: Authorization: Bearer ...")
	}
	return strings.Trim(token, " "), nil
}

// checkSyntax refuses malformed tokens before they are decoded. The base64 decoder would accept
// newlines.
func checkSyntax(token string, bytesMax int) error {
	if len(token) > bytesMax {
		return refuse("the token has %d bytes; at most %d are accepted", len(token), bytesMax)
	}
	dots := 0
	for _, c := range []byte(token) {
		switch {
		case c == '.':
			dots++
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '-', c == '_':
		default:
			return errMalformed()
		}
	}
	if dots != 2 {
		return errMalformed()
	}
	return nil
}

func refuse(format string, arguments ...any) *counter.Error {
	return counter.Errorf(counter.Unauthenticated, format, arguments...)
}

func errNoToken() *counter.Error { return refuse("send a token: Authorization: Bearer ...") }

func errMalformed() *counter.Error {
	return refuse("the token is not a valid signed JSON Web Token; get a new one")
}

// claims are the claims of a token. Names must match exactly and occur once: encoding/json would
// accept "ROLE" for "role".
type claims struct {
	jwt.RegisteredClaims
	Role   *string        `json:"role"`
	Groups jsontext.Value `json:"groups"`
	May    jsontext.Value `json:"may"`
}

// UnmarshalJSON decodes strictly.
func (c *claims) UnmarshalJSON(data []byte) error {
	type plain claims
	return decodeClaims(data, (*plain)(c))
}

var _ json.Unmarshaler = (*claims)(nil)

// checkRegistered validates the times, the issuer and the audience.
func checkRegistered(c *jwt.RegisteredClaims, issuer, audience string, now time.Time) error {
	for _, date := range []*jwt.NumericDate{c.ExpiresAt, c.NotBefore, c.IssuedAt} {
		// A number that overflows int64 decodes to a wrong date, so check the range.
		if date != nil && (date.Unix() < 0 || date.Year() > 9999) {
			return refuse("a time in the token is not a number of seconds since 1970; get a new one")
		}
	}
	future := func(date *jwt.NumericDate) bool { return date != nil && now.Add(Leeway).Before(date.Time) }
	switch {
	case c.ExpiresAt == nil:
		return refuse("the token has no expiry time (exp); get one that has")
	case !now.Before(c.ExpiresAt.Time):
		return refuse("the token expired at %s; get a new one", c.ExpiresAt.UTC().Format(time.RFC3339))
	case future(c.NotBefore), future(c.IssuedAt):
		return refuse("the token is not valid yet: the server's time is %s; wait, or correct the clocks", now.UTC().Format(time.RFC3339))
	case issuer != "" && c.Issuer != issuer:
		return refuse("the token is from another issuer (iss); get one from the issuer that this cluster accepts")
	case audience == "" && len(c.Audience) > 0:
		return refuse("the token has an audience (aud), but none is configured here (--jwt-audience)")
	case audience != "" && !slices.Contains(c.Audience, audience):
		return refuse("the token is not meant for this audience (aud)")
	}
	return nil
}

// principal returns the caller with these claims.
func (c *claims) principal() (Principal, error) {
	role := RoleUser
	if c.Role != nil {
		role = Role(*c.Role)
	}
	if err := checkClaims(c.Subject, role); err != nil {
		return Principal{}, err
	}
	groups, groupsErr := parseList[string]("groups", c.Groups)
	may, mayErr := parseList[Verb]("may", c.May)
	if err := cmp.Or(groupsErr, mayErr); err != nil {
		return Principal{}, err
	}
	only, err := newRestriction(groups, may)
	if err != nil {
		return Principal{}, err
	}
	return Principal{User: c.Subject, Role: role, Limited: role == RoleUser, Expires: c.ExpiresAt.Time, issued: timeOf(c.IssuedAt), only: only}, nil
}

func timeOf(date *jwt.NumericDate) time.Time {
	if date == nil {
		return time.Time{}
	}
	return date.Time
}

func checkClaims(user string, role Role) error {
	if user == "" {
		return refuse("the token has no user (sub)")
	}
	if err := counter.CheckUser(user); err != nil {
		return refuse("the token's user (sub): %s", err.Detail)
	}
	if roles := Roles(); !slices.Contains(roles[:], role) {
		return refuse("the token has an unknown role; use user, service or admin")
	}
	return nil
}
