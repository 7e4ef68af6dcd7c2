package server

import (
	"cmp"
	"net/http"
	"net/url"

	"tally/identity"
)

// callers authenticate clients. They use the files of keys and rules, so
// Reload replaces them together.
type callers struct {
	tokens   *identity.Verifier        // nil for IdentityNone
	userSigs *identity.UserSigVerifier // nil without UserSigs
}

func (c *Config) readCallers(provider *identity.Provider) (*callers, error) {
	tokens, err := c.verifier(provider)
	if err != nil {
		return nil, err
	}
	userSigs, err := c.userSigVerifier()
	return &callers{tokens, userSigs}, err
}

// authenticate returns a function that always uses the current keys. It is nil for IdentityNone.
func (n *Node) authenticate() func(http.Header) (identity.Principal, error) {
	if n.callers.Load().tokens == nil {
		return nil
	}
	return func(header http.Header) (identity.Principal, error) {
		return n.callers.Load().tokens.Authenticate(header)
	}
}

// authenticateOriginal is like authenticate, but for the API compatible with Tencent Cloud Chat.
func (n *Node) authenticateOriginal() func(url.Values) (identity.Principal, error) {
	if n.callers.Load().userSigs == nil {
		return nil
	}
	return func(query url.Values) (identity.Principal, error) {
		return n.callers.Load().userSigs.Authenticate(query)
	}
}

// signGuest is like authenticate, for new tokens of guests. It is nil if there are no guests.
func (n *Node) signGuest() func(string) (string, string, error) {
	if n.config.GuestSecretFile == "" {
		return nil
	}
	return func(name string) (string, string, error) { return n.callers.Load().tokens.SignGuest(name) }
}

// Reload reads the files with certificates, keys, rules and revocations again. It ends watches and
// connections that are no longer allowed.
// If a file cannot be used, Reload returns an error and changes nothing.
func (n *Node) Reload() error {
	if err := cmp.Or(n.config.validatePeerTLS(), n.config.validateHTTPTLS()); err != nil {
		return err
	}
	callers, err := n.config.readCallers(n.provider)
	if err != nil {
		return err
	}
	n.callers.Store(callers)
	n.service.KeysChanged()
	if n.redis != nil {
		n.redis.KeysChanged()
	}
	if n.provider != nil {
		n.provider.Refresh()
	}
	n.server.ReloadTLS()
	n.cluster.ReloadTLS()
	return nil
}
