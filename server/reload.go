package server

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"sync/atomic"

	"tally/internal/access/identity"
	"tally/internal/system/stall"
	"tally/internal/system/tlsfiles"
)

// callers authenticate clients. They use the files of keys and rules, so
// Reload replaces them together.
type callers struct {
	tokens   *identity.Verifier        // nil for IdentityNone
	userSigs *identity.UserSigVerifier // nil without UserSigs
	revoked  identity.Revocations
}

func (c *Config) readCallers(provider *identity.Provider) (*callers, error) {
	tokens, err := c.verifier(provider)
	if err != nil {
		return nil, err
	}
	userSigs, err := c.userSigVerifier()
	if err != nil {
		return nil, err
	}
	revoked, err := c.readRevocations()
	return &callers{tokens, userSigs, revoked}, err
}

// useCallers puts new keys, rules and revocations in force.
func (n *Node) useCallers(c *callers) {
	n.callers.Store(c)
	n.shared.use("user-rules-file", c.tokens.Rules().String())
	n.shared.use("revoked-tokens-file", c.revoked.String())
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

// reloads knows whether the node uses what its files say. Other members ask while the node opens.
type reloads struct {
	guard       stall.Guard
	lastFailed  atomic.Bool
	certificate atomic.Pointer[tlsfiles.Keyring] // for clients; it also reloads by itself
}

func (r *reloads) failed() bool { return r.lastFailed.Load() || r.certificate.Load().Broken() }

// MarkReloadFailed is for a caller that cannot read its own configuration file again. As after an
// error of Reload, the status and the metrics show a failure until a Reload succeeds.
func (n *Node) MarkReloadFailed() { n.reloads.lastFailed.Store(true) }

// Reload reads the files with certificates, keys, rules and revocations again. It ends watches and
// connections that are no longer allowed.
// If a file cannot be used, or reading it hangs, Reload returns an error and changes nothing.
func (n *Node) Reload() error {
	err := n.reload()
	n.reloads.lastFailed.Store(err != nil)
	return err
}

// readFiles checks all files of a reload. It changes nothing, so it can be abandoned.
func (n *Node) readFiles() (*callers, error) {
	if err := cmp.Or(n.config.validatePeerTLS(), n.config.validateHTTPTLS()); err != nil {
		return nil, err
	}
	return n.config.readCallers(n.provider)
}

func (n *Node) reload() error {
	callers, err := stall.Call(context.Background(), &n.reloads.guard, "certificates, keys, rules or revoked tokens", stall.ReloadTimeout, n.readFiles)
	if err != nil {
		return err
	}
	n.useCallers(callers)
	if n.config.RevokedTokensFile != "" {
		n.logger.Info("loaded the list of revoked tokens", "users", len(callers.revoked))
	}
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
