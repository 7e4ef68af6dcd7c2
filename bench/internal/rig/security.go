package rig

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"time"

	"tally/internal/access/identity"
	"tally/internal/launch"
	"tally/internal/system/certs"
)

// secure creates the secret and the certificates that config asks for.
func (t *Tally) secure(config TallyConfig) (err error) {
	if config.Tokens {
		err = t.makeSecret()
	}
	if config.TLS {
		err = errors.Join(err, t.makeCertificates())
	}
	return err
}

func (t *Tally) makeSecret() error {
	secret := []byte(rand.Text() + rand.Text())
	key, err := identity.NewSecret(secret)
	if err != nil {
		return err
	}
	t.SecretFile = filepath.Join(t.Dir(), "secret")
	t.Token, err = identity.Mint(key, identity.Claims{
		User: "bench", Role: identity.RoleService, Issued: time.Now(), Expires: time.Now().Add(24 * time.Hour),
	})
	return errors.Join(err, os.WriteFile(t.SecretFile, secret, 0o600))
}

func (t *Tally) makeCertificates() error {
	if err := certs.Make(t.Dir(), []string{"n1", "n2", "n3"}, []string{"127.0.0.1"}); err != nil {
		return err
	}
	t.CAFile = certs.CAFile(t.Dir())
	ca, err := os.ReadFile(t.CAFile)
	t.transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	t.transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca)
	return err
}

func (t *Tally) securityFlags(n *launch.Node) (flags []string) {
	if t.SecretFile != "" {
		flags = append(flags, "--identity", "jwt", "--jwt-secret-file", t.SecretFile)
	}
	if t.CAFile != "" {
		cert, key := certs.CertFile(t.Dir(), n.ID), certs.KeyFile(t.Dir(), n.ID)
		flags = append(flags, "--http-tls-cert", cert, "--http-tls-key", key,
			"--peer-tls-ca", t.CAFile, "--peer-tls-cert", cert, "--peer-tls-key", key)
	}
	return flags
}
