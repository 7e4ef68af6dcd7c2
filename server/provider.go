package server

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"tally/internal/access/identity"
	"tally/internal/monitoring/metric"
)

// provider returns the identity provider, or nil if none is configured. It sends no request.
func (c *Config) provider(fetched func(changed bool, err error)) (*identity.Provider, error) {
	switch {
	case c.OIDCIssuer+c.OIDCAudience+c.OIDCAudienceClaim+c.OIDCKeysURL+c.OIDCUserPrefix+c.OIDCRoleClaim+c.OIDCGroupsClaim+c.OIDCMayClaim == "" && len(c.OIDCRequire) == 0:
		return nil, nil
	case c.Identity == IdentityNone:
		return nil, errors.New("the oidc settings have no effect with identity none; set identity jwt, or remove them")
	case c.OIDCIssuer != "" && c.OIDCIssuer == c.JWTIssuer:
		return nil, errors.New("jwt-issuer and oidc-issuer are the same, so the jwt keys would verify no token; give your own tokens another issuer")
	}
	return identity.NewProvider(identity.ProviderConfig{
		Issuer: c.OIDCIssuer, Audience: c.OIDCAudience, KeysURL: c.OIDCKeysURL, UserPrefix: c.OIDCUserPrefix,
		RoleClaim: c.OIDCRoleClaim, GroupsClaim: c.OIDCGroupsClaim, MayClaim: c.OIDCMayClaim, Fetched: fetched,
		AudienceClaim: c.OIDCAudienceClaim, Require: c.OIDCRequire,
	})
}

// openProvider creates the identity provider, if one is configured. runBackground starts it.
func (n *Node) openProvider() (err error) {
	failing := prometheus.NewGauge(prometheus.GaugeOpts{Name: "tally_identity_provider_failing", Help: "1 while the keys of the identity provider cannot be fetched, or it has none."})
	if err := n.config.Metrics.Register(failing); err != nil {
		return err
	}
	logger := n.logger.Named("identity")
	n.provider, err = n.config.provider(func(changed bool, err error) {
		failing.Set(metric.OneIf(err != nil))
		switch {
		case err != nil && changed:
			logger.Warn("the identity provider publishes no usable signing key any more, so its tokens are refused; check the provider", "issuer", n.config.OIDCIssuer, "error", err)
		case err != nil:
			logger.Warn("cannot fetch the keys of the identity provider; the node keeps its current keys; check --oidc-issuer and the network", "issuer", n.config.OIDCIssuer, "error", err)
		case changed:
			logger.Info("loaded new signing keys from the identity provider", "issuer", n.config.OIDCIssuer)
		}
		if changed {
			n.service.KeysChanged()
		}
	})
	return err
}
