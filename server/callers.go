package server

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tally/counter"
	"tally/httpapi"
	"tally/internal/access/identity"
	"tally/internal/access/service"
	"tally/internal/system/tlsfiles"
)

// The values of Config.Identity.
const (
	// IdentityNone trusts the name that a client claims, see identity.None.
	IdentityNone = "none"
	// IdentityJWT requires a bearer token, see identity.Verifier.
	IdentityJWT = "jwt"
)

// The values of Config.MetricsFor.
const (
	MetricsForAnyone = "anyone" // no credentials needed
	MetricsForAdmins = "admin"  // clients that may read /v1/cluster
	MetricsForNobody = "nobody" // the path does not exist
)

// validateCallers returns an error if the node could not authenticate its clients as
// configured.
func (c *Config) validateCallers() error {
	var problems []error
	switch c.MetricsFor {
	case MetricsForAnyone, MetricsForAdmins, MetricsForNobody:
	default:
		problems = append(problems, fmt.Errorf("metrics for %q is unknown; use anyone, admin or nobody", c.MetricsFor))
	}
	if open := c.openAddr(); c.Identity == IdentityNone && !c.Insecure && open != "" {
		problems = append(problems, fmt.Errorf("with identity none, everyone who can reach %s is an admin; require tokens with identity jwt, listen on 127.0.0.1, or set insecure", open))
	}
	if err := httpapi.CheckOriginsAndHosts(c.CORSOrigins, c.AllowedHosts); err != nil {
		problems = append(problems, err)
	}
	return errors.Join(append(problems, c.validateVerifier())...)
}

func (c *Config) validateVerifier() error {
	provider, err := c.provider(nil)
	if err != nil {
		_, invalid := c.readRules()
		return errors.Join(err, invalid)
	}
	_, err = c.verifier(provider)
	return err
}

// validatePublished returns an error if strangers could reach a node that needs no tokens through a
// proxy or a tunnel, although the node itself listens only on loopback.
func (c *Config) validatePublished() error {
	if setting := c.publishingSetting(); c.Identity == IdentityNone && !c.Insecure && setting != "" {
		return fmt.Errorf("%s means that other machines call this node, and with identity none, each caller is an admin who can download or delete all data; require tokens with identity jwt, or set insecure if only trusted callers can reach the node", setting)
	}
	return nil
}

// publishingSetting returns the name of a setting that is only needed for clients on other machines,
// or "" if there is none.
func (c *Config) publishingSetting() string {
	advertised, invalid := url.Parse(c.AdvertiseHTTPURL) // validateNames reports the error
	redisHost, _, _ := net.SplitHostPort(c.AdvertiseRedisAddr)
	switch {
	case c.TLSTerminated:
		return "tls-terminated"
	case len(c.TrustedProxies) > 0:
		return "trusted-proxy"
	case slices.ContainsFunc(c.AllowedHosts, func(host string) bool { return !isLoopback(host) }):
		return "allowed-host"
	case invalid == nil && advertised.Host != "" && !isLoopback(advertised.Hostname()):
		return "advertise-http-url"
	case c.AdvertiseRedisAddr != "" && !isLoopback(redisHost):
		return "advertise-redis-addr"
	case c.UserSigKeyFile != "":
		return "usersig-key-file"
	}
	return ""
}

func (c *Config) validateBans() error {
	shortest := c.BanPrefix + "a"
	switch {
	case c.BanPrefix == "":
		return nil
	case c.Identity == IdentityNone:
		return errors.New("ban-prefix has no effect with identity none, where every caller is an admin; set identity jwt")
	case counter.CheckGroup(shortest) != nil || strings.Contains(c.BanPrefix, "*") || strings.Contains(c.BanPrefix, "{sub}"):
		return fmt.Errorf(`ban-prefix %q is not valid; use the plain text that precedes a user's name in a group ID, such as "ban:"`, c.BanPrefix)
	case service.RefuseGroups(c.RefuseGroups)(shortest) != nil:
		return fmt.Errorf("refuse-groups matches the groups of ban-prefix %q, so nobody could be banned; change one of them", c.BanPrefix)
	}
	return nil
}

func (c *Config) validateVisitors() error {
	switch {
	case c.GuestSecretFile != "" && c.UserRulesFile == "":
		return errors.New("without rules, guests may do nothing; set identity jwt, and user-rules-file with a rule that has who: [guests]")
	case c.GuestSecretFile != "" && slices.ContainsFunc(c.UserSigAdmins, identity.IsGuestName):
		return errors.New("usersig-admins has the name of a guest; remove it")
	case min(c.AddressRequestsMax, c.AddressStreamsMax, c.AddressGuestsMax) < 0:
		return errors.New("address-requests-max, address-streams-max and address-guests-max must not be negative; use 0 for no limit")
	case c.PublicMaxAge < 0 || c.PublicMaxAge%time.Second != 0:
		return fmt.Errorf("public-max-age %v is not valid; use whole seconds, or 0s to forbid caching", c.PublicMaxAge)
	}
	return httpapi.CheckProxies(c.TrustedProxies)
}

// validateHTTPTLS returns an error if others on the network could read the tokens of clients.
func (c *Config) validateHTTPTLS() error {
	f := c.httpTLS()
	if f.Enabled() {
		if f.Cert == "" || f.Key == "" {
			return errors.New("TLS for clients needs both http-tls-cert and http-tls-key")
		}
		if _, err := f.Load(); err != nil {
			return fmt.Errorf("TLS for clients: %w", err)
		}
	}
	open := c.openAddr()
	switch encrypted := f.Enabled() || c.TLSTerminated; {
	case !encrypted && c.Identity == IdentityJWT && !c.Insecure && open != "":
		return fmt.Errorf("without TLS, others on the network can read the tokens that clients send to %s; set http-tls-cert and http-tls-key, set tls-terminated if a proxy does TLS, listen on 127.0.0.1, or set insecure", open)
	case encrypted && strings.HasPrefix(c.AdvertiseHTTPURL, "http:"):
		return fmt.Errorf("advertised HTTP URL %s: clients use TLS; begin it with https://", c.AdvertiseHTTPURL)
	case c.TLSTerminated && c.AdvertiseHTTPURL == "":
		return errors.New("tls-terminated needs advertise-http-url, with the URL of the proxy")
	}
	return nil
}

// openAddr returns the HTTP or Redis listen address if it is not a loopback address, and ""
// otherwise.
func (c *Config) openAddr() string {
	for _, addr := range []string{c.HTTPAddr, c.RedisAddr} {
		if host, _, _ := net.SplitHostPort(addr); isHostPort(addr) && !isLoopback(host) {
			return addr
		}
	}
	return ""
}

func (c *Config) httpTLS() tlsfiles.Files {
	return tlsfiles.Files{Cert: c.HTTPTLSCert, Key: c.HTTPTLSKey}
}

// validatePeerTLS returns an error if the peer TLS files are unusable, or if the peer port is
// exposed to the network without TLS.
func (c *Config) validatePeerTLS() error {
	f := c.peerTLS()
	if host, _, _ := net.SplitHostPort(c.PeerAddr); !f.Enabled() && !c.Insecure && isHostPort(c.PeerAddr) && !isLoopback(host) {
		return fmt.Errorf("without TLS, everyone who can reach the peer address %s can write to the Raft log, and so change any data; set peer-tls-ca, peer-tls-cert and peer-tls-key (\"tally certs\" creates the files), listen on 127.0.0.1, or set insecure", c.PeerAddr)
	}
	if f.Enabled() && (f.CA == "" || f.Cert == "" || f.Key == "") {
		return errors.New("peer TLS needs all of peer-tls-ca, peer-tls-cert and peer-tls-key")
	}
	if err := c.peerAlias().CheckTLS(f, c.NodeID); err != nil {
		return fmt.Errorf("peer TLS: %w", err)
	}
	return nil
}

func (c *Config) peerTLS() tlsfiles.Files {
	return tlsfiles.Files{CA: c.PeerTLSCA, Cert: c.PeerTLSCert, Key: c.PeerTLSKey}
}

// verifier reads the keys and rules, and returns the verifier of tokens, or nil for IdentityNone.
func (c *Config) verifier(provider *identity.Provider) (*identity.Verifier, error) {
	switch c.Identity {
	case IdentityNone:
		if c.JWTSecretFile != "" || len(c.JWTKeyFiles) > 0 || c.JWTIssuer != "" || c.JWTAudience != "" {
			return nil, errors.New("the jwt settings have no effect with identity none; set identity jwt, or remove them")
		}
		if c.UserRulesFile != "" {
			return nil, errors.New("user-rules-file has no effect with identity none, where every caller is an admin; set identity jwt")
		}
		if c.UserSigUsers {
			return nil, errors.New("usersig-users has no effect with identity none, where every caller is an admin; set identity jwt")
		}
		if c.RevokedTokensFile != "" && c.UserSigKeyFile == "" {
			return nil, errors.New("revoked-tokens-file has no effect with identity none, where callers need no token; set identity jwt")
		}
		return nil, nil
	case IdentityJWT:
		config := identity.Config{Issuer: c.JWTIssuer, Audience: c.JWTAudience, Provider: provider, Now: c.Clock}
		var errs [5]error
		config.Keys, errs[0] = c.readKeys()
		config.Revoked, errs[1] = c.readRevocations()
		if c.GuestSecretFile != "" {
			config.GuestSecret = new(identity.Key)
			*config.GuestSecret, errs[2] = readSecrets("guest secret", c.GuestSecretFile, c.GuestSecondSecretFile)
		}
		if c.UserSigUsers {
			config.UserSigs, errs[3] = c.userSigVerifier()
		}
		config.Rules, errs[4] = c.readRules()
		if err := errors.Join(errs[:]...); err != nil {
			return nil, err
		}
		return identity.NewVerifier(config)
	}
	return nil, fmt.Errorf("identity %q is unknown; use none or jwt", c.Identity)
}

func (c *Config) readKeys() ([]identity.Key, error) {
	if c.JWTSecretFile == "" && len(c.JWTKeyFiles) == 0 && c.OIDCIssuer == "" && c.GuestSecretFile == "" && !c.UserSigUsers {
		return nil, errors.New("identity jwt needs a key to verify tokens; set jwt-secret-file or jwt-key-file, or oidc-issuer, or guest-secret-file, or usersig-users")
	}
	var keys []identity.Key
	if c.JWTSecretFile != "" {
		key, err := readSecrets("JWT secret", c.JWTSecretFile, c.JWTSecondSecretFile)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	for _, path := range c.JWTKeyFiles {
		more, err := identity.ReadPublicKeys(path)
		if err != nil {
			return nil, fmt.Errorf("JWT key: %w", err)
		}
		keys = append(keys, more...)
	}
	return keys, nil
}

func (c *Config) readRules() (*identity.Rules, error) {
	if c.UserRulesFile == "" {
		return nil, nil
	}
	rules, err := identity.ReadRules(c.UserRulesFile)
	if err != nil {
		return nil, fmt.Errorf("user-rules-file: %w", err)
	}
	return rules, nil
}

func (c *Config) readRevocations() (identity.Revocations, error) {
	if c.RevokedTokensFile == "" {
		return nil, nil
	}
	revoked, err := identity.ReadRevocations(c.RevokedTokensFile)
	if err != nil {
		return nil, fmt.Errorf("revoked-tokens-file: %w", err)
	}
	return revoked, nil
}

func (c *Config) validateSecondSecrets() error {
	const advice = "%s is only for a rotation; also set %s"
	switch {
	case c.JWTSecondSecretFile != "" && c.JWTSecretFile == "":
		return fmt.Errorf(advice, "jwt-second-secret-file", "jwt-secret-file")
	case c.GuestSecondSecretFile != "" && c.GuestSecretFile == "":
		return fmt.Errorf(advice, "guest-second-secret-file", "guest-secret-file")
	case c.UserSigSecondKeyFile != "" && c.UserSigKeyFile == "":
		return fmt.Errorf(advice, "usersig-second-key-file", "usersig-key-file")
	}
	return nil
}

// readSecrets returns the secret at path. Unless secondPath is "", it also accepts the secret there.
func readSecrets(what, path, secondPath string) (identity.Key, error) {
	first, err := readSecret(what, path)
	if err != nil || secondPath == "" {
		return first, err
	}
	second, err := readSecret("second "+what, secondPath)
	if err != nil {
		return identity.Key{}, err
	}
	return first.WithSecondSecret(second)
}

func readSecret(what, path string) (identity.Key, error) {
	key, err := identity.ReadSecret(path)
	if errors.Is(err, os.ErrNotExist) {
		err = fmt.Errorf("%w; if the cluster already has this secret, copy it there, because a new secret invalidates all tokens; otherwise create it with: (umask 077; openssl rand -base64 48 >%s)", err, path)
	}
	if err != nil {
		return key, fmt.Errorf("%s: %w", what, err)
	}
	return key, nil
}

// gatherer returns the metrics for /metrics, or nil to disable the path.
func (c *Config) gatherer() prometheus.Gatherer {
	if c.MetricsFor == MetricsForNobody {
		return nil
	}
	return c.Metrics
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || (ip != nil && ip.IsLoopback())
}
